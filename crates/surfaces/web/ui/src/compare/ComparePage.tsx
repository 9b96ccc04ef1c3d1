import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { Link } from "wouter";
import { api, body, isLive, type Summary } from "../api/client";
import { quote } from "../api/fields";
import { LIVE } from "../api/queries";
import { PageHeader } from "../components/layout";
import { Empty, Loaded, Note } from "../components/states";
import { natural } from "../format";
import { useView } from "../shell/url";
import { Differences } from "./Differences";
import { Overlay } from "./Overlay";
import { Parallel } from "./Parallel";

const MAX_RUNS = 500;
const TABS = [
  ["", "Curves", Overlay],
  ["differences", "Differences", Differences],
  ["parallel", "Parallel coordinates", Parallel],
] as const;

/** Each run has its parameters and last metrics in `columns`. */
export interface Compared {
  runs: Summary[];
  columns: string[];
}

/** Oldest first. Runs with the same name are told apart by their ids. */
function withUniqueNames(runs: Summary[]): Summary[] {
  const isShared = (run: Summary) => runs.some((other) => other !== run && other.name === run.name);
  return runs
    .toSorted((one, other) => one.submitted_at - other.submitted_at || natural(one.name, other.name))
    .map((run) => (isShared(run) ? { ...run, name: `${run.name} ${run.id}` } : run));
}

function EditedNote({ runs }: { runs: Summary[] }): ReactNode {
  const names = runs.filter((run) => run.edited).map((run) => run.name);
  return names.length > 0 && <Note tone="warn" title={`Edited after the end: ${names.join(", ")}`} />;
}

export function ComparePage(): ReactNode {
  const [params, change] = useView();
  const group = params.get("sweep") ?? undefined;
  const where = group ? undefined : `id in (${(params.get("ids") ?? "").split(",").map(quote).join(",")})`;
  const query = { all: true, group, where, sort: "created", columns: "params.*,metrics.*", limit: MAX_RUNS };
  const list = useQuery({
    queryKey: ["compared", query],
    queryFn: () => body(api.GET("/api/v1/experiments", { params: { query } })),
    select: (found) => ({ runs: withUniqueNames(found.experiments), columns: found.columns ?? [], more: found.more }),
    refetchInterval: ({ state }) => (state.data?.experiments.some((run) => isLive(run.state)) ? 2 * LIVE : false),
  });
  const tab = params.get("tab") ?? "";
  const Tab = TABS.find(([name]) => name === tab)?.[2] ?? Overlay;
  return (
    <>
      <PageHeader title="Compare" badge={list.data && <span className="badge">{list.data.runs.length}</span>} />
      <Loaded query={list}>
        {({ runs, columns, more }) =>
          runs.length === 0 ? (
            <Empty title="Nothing to compare">
              Select some <Link href="/">experiments</Link> first.
            </Empty>
          ) : (
            <>
              {more > 0 && <Note tone="info" title={`Only the first ${MAX_RUNS} experiments are shown.`} />}
              <EditedNote runs={runs} />
              <nav className="tabs" aria-label="Comparison">
                {TABS.map(([name, title]) => (
                  <button
                    key={name}
                    aria-current={name === tab ? "page" : undefined}
                    onClick={() => change({ tab: name })}
                  >
                    {title}
                  </button>
                ))}
              </nav>
              <Tab runs={runs} columns={columns} />
            </>
          )
        }
      </Loaded>
    </>
  );
}
