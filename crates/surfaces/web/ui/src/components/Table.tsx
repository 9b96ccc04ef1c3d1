import { useState, type ReactNode } from "react";
import { Empty } from "./states";

const PAGE = 100;

/** A heading, the cell of a row, and a class for both. */
export type Column<T> = readonly [string, (row: T) => ReactNode, string?];

/** A plain table that shows long lists a page at a time. */
export function Table<T>(props: {
  label: string;
  rows: readonly T[];
  columns: readonly Column<T>[];
  rowKey?: (row: T) => string;
  empty: string;
}): ReactNode {
  const [limit, setLimit] = useState(PAGE);
  if (props.rows.length === 0) return <Empty title={props.empty} />;
  return (
    <div className="table" role="region" aria-label={`${props.label} table`} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {props.columns.map(([heading, , className], index) => (
              <th key={index} className={className}>
                {heading}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {props.rows.slice(0, limit).map((row, index) => (
            <tr key={props.rowKey?.(row) ?? index}>
              {props.columns.map(([, cell, className], column) => (
                <td key={column} className={className}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      <More shown={limit} total={props.rows.length} onClick={() => setLimit(limit * 3)} />
    </div>
  );
}

export function More({ shown, total, onClick }: { shown: number; total: number; onClick: () => void }): ReactNode {
  return (
    shown < total && (
      <button className="more" onClick={onClick}>
        Show more ({(total - shown).toLocaleString()} left)
      </button>
    )
  );
}
