import { useQuery } from "@tanstack/react-query";
import { useState, type ReactNode } from "react";
import { api, body, type Schemas } from "../api/client";
import { Card, contains, ExperimentLink, Search, Toggle } from "../components/layout";
import { ErrorNote } from "../components/states";
import { Table } from "../components/Table";
import { FileDiffs } from "../experiment/Code";
import { commandLine, distinctly, runTime } from "../format";
import type { Compared } from "./ComparePage";

/** The API compares the code and setup of this many experiments. */
const MAX_DETAILED = 8;

function setupOf(one: Schemas["ComparedView"]): Record<string, unknown> {
  const prefixed = (prefix: string, pairs: string[][] = []) => pairs.map(([name, value]) => [prefix + name, value]);
  return {
    command: commandLine(one.filled_command ?? one.command),
    commit: one.source?.revision,
    resources: one.resources,
    GPUs: one.facts?.gpus.map((gpu) => gpu.model).join(", "),
    driver: one.facts?.driver,
    Python: one.facts?.python,
    ...Object.fromEntries([
      ...prefixed("$", one.filled_variables),
      ...prefixed("data set ", one.data),
      ...prefixed("", one.inputs),
      ...prefixed("package ", one.installed),
      ...prefixed("tracked ", one.tracked),
    ]),
  };
}

export function Differences({ runs }: Compared): ReactNode {
  const [showsAll, setShowsAll] = useState(false);
  const [text, setText] = useState("");
  const ids = runs.map((run) => run.id).join(",");
  const detailed = useQuery({
    queryKey: ["compare", ids],
    queryFn: () => body(api.GET("/api/v1/compare", { params: { query: { ids } } })) as Promise<Schemas["CompareView"]>,
    enabled: runs.length > 1 && runs.length <= MAX_DETAILED,
  });
  const records = runs.map((run, index): Record<string, unknown> => {
    const setup = detailed.data?.experiments[index];
    const nodes = run.nodes.map((node) => node.name).join(", ");
    return {
      ...run.columns,
      state: run.state,
      "run time": runTime(run),
      user: run.user,
      nodes,
      ...(setup && setupOf(setup)),
    };
  });
  const rank = (name: string) => (name.startsWith("params.") ? 0 : name.startsWith("metrics.") ? 1 : 2);
  const names = [...new Set(records.flatMap(Object.keys))]
    .filter((name) => contains(name, text) && (showsAll || new Set(records.map((one) => one[name])).size > 1))
    .sort((one, other) => rank(one) - rank(other));
  const formats = new Map(names.map((name) => [name, distinctly(records.map((one) => one[name]))]));
  const cell = (index: number, name: string) => formats.get(name)?.(records[index]?.[name]);
  const nameOf = (id: string) => runs.find((run) => run.id === id)?.name ?? id;
  return (
    <>
      <div className="toolbar">
        <Search label="Filter fields" value={text} onChange={setText} />
        <Toggle label="Show equal values" checked={showsAll} onChange={setShowsAll} />
        {runs.length > MAX_DETAILED && (
          <span className="muted">Select up to {MAX_DETAILED} to compare code and packages.</span>
        )}
      </div>
      {detailed.error && <ErrorNote error={detailed.error} />}
      <div className="card">
        {runs.length > MAX_DETAILED ? (
          <Table
            label="Differences"
            rows={[...runs.entries()]}
            empty="No differences"
            columns={[
              ["Experiment", ([, run]) => <ExperimentLink id={run.id} name={run.name} />],
              ...names.slice(0, 50).map((name) => [name, ([index]: [number, unknown]) => cell(index, name)] as const),
            ]}
          />
        ) : (
          <Table
            label="Differences"
            rows={names}
            empty="No differences"
            columns={[
              ["Field", (name) => name, "mono"],
              ...runs.map((run, index) => [run.name, (name: string) => cell(index, name), "wrap"] as const),
            ]}
          />
        )}
      </div>
      {detailed.data?.sources
        .filter((source) => source.files.length > 0)
        .map(({ experiment, files, more }) => (
          <Card key={experiment} title={`Code of ${nameOf(experiment)}, compared with ${runs[0]?.name}`}>
            <FileDiffs files={files} more={more} />
          </Card>
        ))}
    </>
  );
}
