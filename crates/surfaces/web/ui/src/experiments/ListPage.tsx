import { useQuery } from "@tanstack/react-query";
import { useState, type ReactNode } from "react";
import { Link } from "wouter";
import { api, body, isLive, type Summary } from "../api/client";
import { useProjects } from "../api/queries";
import { PageHeader, Select } from "../components/layout";
import { Empty, Loaded, Warnings } from "../components/states";
import { useView } from "../shell/url";
import { StopAction, TagAction } from "./actions";
import { SubmitAction } from "./submit";
import { ColumnPicker } from "./ColumnPicker";
import { ExperimentTable, type Selection } from "./ExperimentTable";
import { filterOf, useKnownColumns, useListing } from "./list";

const STATES = ["running", "queued", "finished", "failed", "stopped", "lost", "draft"];

export function ListPage(): ReactNode {
  const [params, change] = useView();
  const [selection, setSelection] = useState<Selection>({});
  const filter = filterOf(params);
  const sort = params.get("sort") ?? "";
  const known = useKnownColumns(filter);
  // One empty `column` stands for none; without any, the suggested ones are shown.
  const suggested = known.isError ? [] : known.data?.suggested;
  const columns = params.has("column") ? params.getAll("column").filter(Boolean) : suggested;
  const listing = useListing(filter, sort, columns);
  const selected = listing.data?.rows.filter((row) => selection[row.id]) ?? [];
  const isFiltered = Boolean(filter.where ?? filter.state ?? filter.project ?? filter.group);
  return (
    <div className="fill">
      <PageHeader
        title="Experiments"
        badge={listing.data && <span className="badge">{listing.data.total.toLocaleString()}</span>}
      >
        {selected.length > 0 && <Selected rows={selected} />}
        {selected.length === 0 && filter.group && (
          <Link className="button" href={`/compare?sweep=${encodeURIComponent(filter.group)}`}>
            Compare sweep
          </Link>
        )}
        <SubmitAction />
      </PageHeader>
      <div className="toolbar">
        <Filters />
        <ColumnPicker
          known={known.data?.all ?? []}
          chosen={columns ?? []}
          onChange={(names) => change({ column: names.length > 0 ? names : [""] })}
        />
      </div>
      <Warnings texts={listing.data?.warnings} />
      <Loaded query={listing}>
        {({ rows, total }) =>
          rows.length > 0 ? (
            <ExperimentTable
              {...{ rows, total, sort, selection }}
              columns={columns ?? []}
              loadMore={listing.loadMore}
              onSort={(next) => change({ sort: next })}
              onSelect={setSelection}
            />
          ) : isFiltered ? (
            <Empty title="No experiments match">
              <Link href="/">Clear the filters</Link>
            </Empty>
          ) : (
            <Empty title="No experiments yet">
              <p>Run a script on the cluster:</p>
              <pre className="code">muster run -- python train.py</pre>
              <p>Or track one that uses ClearML or MLflow:</p>
              <pre className="code">{'eval "$(muster env)"\npython train.py'}</pre>
            </Empty>
          )
        }
      </Loaded>
    </div>
  );
}

function Selected({ rows }: { rows: Summary[] }): ReactNode {
  const live = rows.filter((row) => isLive(row.state));
  return (
    <>
      <Link className="button" href={`/compare?ids=${rows.map((row) => row.id).join(",")}`}>
        Compare {rows.length}
      </Link>
      <TagAction targets={rows} />
      {live.length > 0 && <StopAction targets={live} />}
    </>
  );
}

function Filters(): ReactNode {
  const [params, change] = useView();
  const projects = useProjects().data ?? [];
  const sweeps = useQuery({ queryKey: ["sweeps"], queryFn: () => body(api.GET("/api/v1/groups")) }).data ?? [];
  const text = params.get("q") ?? "";
  const select = (name: string, label: string, options: (readonly [string, string])[]) => (
    <Select
      label={label}
      value={params.get(name) ?? ""}
      options={[["", `All ${name}s`], ...options]}
      onChange={(value) => change({ [name]: value })}
    />
  );
  return (
    <>
      <form role="search" action={(form) => change({ q: String(form.get("q")).trim() })}>
        <input
          key={text}
          name="q"
          type="search"
          aria-label="Search"
          placeholder="Search by name, or filter: params.lr < 0.01 and metrics.accuracy > 0.9"
          defaultValue={text}
          autoFocus={text !== ""}
          onChange={(event) => event.target.value === "" && change({ q: undefined })}
        />
      </form>
      {select(
        "project",
        "Project",
        projects.map(({ name }) => [name, name]),
      )}
      {select(
        "sweep",
        "Sweep",
        sweeps.map(({ id, name }) => [id, `${name} (${id})`]),
      )}
      {select(
        "state",
        "State",
        STATES.map((state) => [state, state]),
      )}
    </>
  );
}
