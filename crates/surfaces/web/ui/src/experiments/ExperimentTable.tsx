import {
  columnSizingFeature,
  flexRender,
  rowSelectionFeature,
  rowSortingFeature,
  tableFeatures,
  useTable,
  type ColumnDef,
  type RowSelectionState,
} from "@tanstack/react-table";
import { useVirtualizer } from "@tanstack/react-virtual";
import { useEffect, useMemo, useRef, type Dispatch, type ReactNode, type SetStateAction } from "react";
import type { Summary } from "../api/client";
import { field, shortName } from "../api/fields";
import { Ago, Badge, ExperimentLink, Tags } from "../components/layout";
import { number, runTime } from "../format";

const ROW_HEIGHT = 40;
export type Selection = RowSelectionState;

const features = tableFeatures({ columnSizingFeature, rowSelectionFeature, rowSortingFeature });
type Column = ColumnDef<typeof features, Summary>;

const SELECT: Column = {
  id: "select",
  size: 40,
  enableSorting: false,
  header: ({ table }) => (
    <input
      type="checkbox"
      aria-label="Select all loaded experiments"
      checked={table.getIsAllRowsSelected()}
      onChange={table.getToggleAllRowsSelectedHandler()}
    />
  ),
  cell: ({ row }) => (
    <input
      type="checkbox"
      aria-label={`Select ${row.original.name}`}
      checked={row.getIsSelected()}
      onChange={row.getToggleSelectedHandler()}
    />
  ),
};

/** `id` is the field by which the server sorts. */
function column(id: string, header: string, size: number, cell: (row: Summary) => ReactNode): Column {
  const enableSorting = !["time", "details"].includes(id);
  return { id, header, size, enableSorting, accessorFn: () => id, cell: ({ row }) => cell(row.original) };
}

function columnsOf(chosen: string[]): Column[] {
  return [
    SELECT,
    column("name", "Name", 210, (row) => <ExperimentLink id={row.id} name={row.name} />),
    column("state", "State", 104, (row) => <Badge word={row.state} />),
    ...chosen.map((name) => ({
      ...column(name, shortName(name), 104, (row) => number(row.columns?.[field(name)])),
      meta: "number",
    })),
    column("project", "Project", 110, (row) => row.project),
    column("user", "User", 104, (row) => row.user),
    column("created", "Created", 100, (row) => <Ago at={row.submitted_at} />),
    column("time", "Run time", 84, runTime),
    column("details", "Details", 180, (row) => (
      <span className="muted" title={row.reason}>
        <Tags tags={row.tags} /> {row.reason === row.state ? row.nodes.map((node) => node.name).join(", ") : row.reason}
      </span>
    )),
  ];
}

/** Only the rows in view are in the document. */
export function ExperimentTable(props: {
  rows: Summary[];
  total: number;
  loadMore?: () => void;
  columns: string[];
  sort: string;
  onSort: (sort: string) => void;
  selection: Selection;
  onSelect: Dispatch<SetStateAction<Selection>>;
}): ReactNode {
  const { rows, loadMore, sort } = props;
  const chosen = JSON.stringify(props.columns);
  const sorting = sort ? [{ id: sort.replace(/^-/, ""), desc: sort.startsWith("-") }] : [];
  const table = useTable({
    features,
    data: rows,
    columns: useMemo(() => columnsOf(JSON.parse(chosen) as string[]), [chosen]),
    state: { sorting, rowSelection: props.selection },
    manualSorting: true,
    enableMultiSort: false,
    sortDescFirst: false,
    onSortingChange: (update) => {
      const [next] = typeof update === "function" ? update(sorting) : update;
      props.onSort(next ? (next.desc ? "-" : "") + next.id : "");
    },
    onRowSelectionChange: props.onSelect,
    getRowId: (row) => row.id,
  });
  const scroller = useRef<HTMLDivElement>(null);
  const virtual = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => ROW_HEIGHT,
    overscan: 10,
  });
  const visible = virtual.getVirtualItems();
  const isNearEnd = (visible.at(-1)?.index ?? 0) > rows.length - 30;
  useEffect(() => {
    if (isNearEnd) loadMore?.();
  }, [isNearEnd, loadMore]);

  return (
    <div className="card table experiments" ref={scroller}>
      <table aria-label="Experiments" aria-rowcount={props.total + 1} style={{ minWidth: table.getTotalSize() }}>
        <thead>
          <tr>
            {table.getFlatHeaders().map((header) => {
              const { id, column: one } = header;
              const [direction, content] = [one.getIsSorted(), flexRender(one.columnDef.header, header.getContext())];
              return (
                <th
                  key={id}
                  className={one.columnDef.meta as string | undefined}
                  style={{ width: id === "details" ? undefined : one.getSize() }}
                  aria-sort={direction ? `${direction}ending` : undefined}
                >
                  {one.getCanSort() ? (
                    <button title={`Sort by ${id}`} onClick={one.getToggleSortingHandler()}>
                      {direction && <span aria-hidden>{direction === "asc" ? "↑ " : "↓ "}</span>}
                      {content}
                    </button>
                  ) : (
                    content
                  )}
                </th>
              );
            })}
          </tr>
        </thead>
        <tbody>
          <tr aria-hidden style={{ height: visible[0]?.start ?? 0 }} />
          {visible.map(({ index }) => {
            const row = table.getRowModel().rows[index];
            return (
              <tr key={row?.id} aria-rowindex={index + 2} style={{ height: ROW_HEIGHT }}>
                {row?.getAllCells().map((cell) => (
                  <td key={cell.id} className={cell.column.columnDef.meta as string | undefined}>
                    {flexRender(cell.column.columnDef.cell, cell.getContext())}
                  </td>
                ))}
              </tr>
            );
          })}
          <tr aria-hidden style={{ height: virtual.getTotalSize() - (visible.at(-1)?.end ?? 0) }} />
        </tbody>
      </table>
    </div>
  );
}
