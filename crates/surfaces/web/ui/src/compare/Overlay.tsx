import { useQuery, keepPreviousData } from "@tanstack/react-query";
import { useMemo, useState, type ReactNode } from "react";
import { isLive, type Summary } from "../api/client";
import { shortName } from "../api/fields";
import { LIVE, queryClient } from "../api/queries";
import { Chart } from "../charts/Chart";
import { ChartControls, chosenMetrics, useChartView, type ChartView } from "../charts/controls";
import { color, curve, seriesOf } from "../charts/series";
import { ExperimentLink } from "../components/layout";
import { Empty, ErrorNote, Loading, Note } from "../components/states";
import { More } from "../components/Table";
import { count } from "../format";
import type { Compared } from "./ComparePage";

/** Curves that are read before the user asks for more charts. */
const CURVES_PER_PAGE = 200;

export function Overlay({ runs, columns }: Compared): ReactNode {
  const view = useChartView("step");
  const page = Math.min(8, Math.ceil(CURVES_PER_PAGE / runs.length));
  const [limit, setLimit] = useState(page);
  const [hidden, setHidden] = useState<string[]>([]);
  const names = chosenMetrics(columns.filter((name) => name.startsWith("metrics.")).map(shortName), view.filter);
  return (
    <>
      <ChartControls view={view} />
      <div className="with-legend">
        <div>
          {names.length === 0 && (
            <Empty title={view.filter ? "No metrics match" : "These experiments have no metrics"} />
          )}
          <div className="charts">
            {names.slice(0, limit).map((name) => (
              <Overlaid key={name} {...{ name, runs, hidden, view }} />
            ))}
          </div>
          <More shown={limit} total={names.length} onClick={() => setLimit(limit + page)} />
        </div>
        <ul className="card legend" aria-label="Compared experiments">
          {runs.map(({ id, name }, index) => (
            <li key={id} title={name}>
              <input
                type="checkbox"
                aria-label={`Show ${name}`}
                style={{ accentColor: color(index) }}
                checked={!hidden.includes(id)}
                onChange={(event) =>
                  setHidden(event.target.checked ? hidden.filter((one) => one !== id) : [...hidden, id])
                }
              />
              <ExperimentLink id={id} name={name} />
            </li>
          ))}
        </ul>
      </div>
    </>
  );
}

/** Draws once all curves have arrived. The curves of ended runs are read only once. */
function Overlaid({
  name,
  runs,
  hidden,
  view,
}: {
  name: string;
  runs: Summary[];
  hidden: string[];
  view: ChartView;
}): ReactNode {
  const { axis, range, smoothing } = view;
  const points = runs.length > 20 ? 150 : 400;
  const requests = runs
    .filter((run) => run.columns?.[`metrics.${name}`] !== undefined)
    .map((run) => ({ id: run.id, name, axis, range, points, origin: run.started_at ?? 0, live: isLive(run.state) }));
  const { data, error } = useQuery({
    queryKey: ["overlay", requests],
    queryFn: async () => {
      const read = requests.map(async (one) => {
        const series = await queryClient.fetchQuery({ ...seriesOf(one), staleTime: one.live ? 0 : Infinity });
        return { ...one, series };
      });
      const all = await Promise.allSettled(read);
      const found = all.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
      return { found, missing: all.length - found.length };
    },
    structuralSharing: false,
    placeholderData: keepPreviousData,
    refetchInterval: requests.some((one) => one.live) && 2 * LIVE,
  });
  const lines = useMemo(
    () =>
      runs.flatMap((run, index) => {
        const found = data?.found.find((one) => one.id === run.id && !hidden.includes(one.id));
        return found ? [{ label: run.name, color: color(index), ...curve(found.series, found.origin, smoothing) }] : [];
      }),
    [data, runs, hidden, smoothing],
  );
  if (!data) return error ? <ErrorNote error={error} /> : <Loading />;
  return (
    <div>
      <Chart title={name} {...{ lines, axis, range }} log={view.log} height={320} onZoom={view.zoom} />
      {data.missing > 0 && <Note tone="warn" title={`${count(data.missing, "curve")} could not be read.`} />}
    </div>
  );
}
