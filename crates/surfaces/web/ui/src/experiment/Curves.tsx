import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useMemo, useState, type ReactNode } from "react";
import { Link } from "wouter";
import { api, body, isLive, type Detail, type Schemas } from "../api/client";
import { LIVE } from "../api/queries";
import { Chart } from "../charts/Chart";
import { ChartControls, chosenMetrics, useChartView, type ChartView } from "../charts/controls";
import { color, curve, seriesOf, type Line, type Marker, type Range } from "../charts/series";
import { Select, Stat } from "../components/layout";
import { Empty, ErrorNote, Loaded, Note } from "../components/states";
import { More } from "../components/Table";
import { bytes, capitalized, number } from "../format";
import { useView } from "../shell/url";

const PAGE = 12;
/** A shorter run has too few resource samples for a time axis to be the better default. */
const MIN_TIMED_MS = 30_000;
/** ClearML reports a single value at the least 32-bit step, to which a continued task adds its last iteration. */
const SINGLE_VALUES_BELOW = -(2 ** 30);

/** What the charts of one experiment share. Times are seconds since `origin`. */
interface Timeline {
  id: string;
  attempt?: number;
  live: boolean;
  origin: number;
  whole: Range;
  markers: Marker[];
}

/** Links to the console where a warning names the command that prints it. */
function MetricWarnings({ id, texts }: { id: string; texts: string[] }): ReactNode {
  const command = `: muster logs ${id}`;
  return texts.map((text) => (
    <Note key={text} tone="warn" title={capitalized(text.replace(command, ""))}>
      {text.includes(command) && (
        <p>
          <Link href={`/experiments/${id}/console?find=warning`}>Show them</Link>
        </p>
      )}
    </Note>
  ));
}

function timelineOf(detail: Detail, attempt: number | undefined): Timeline {
  const { id, state, started_at, submitted_at, ended_at } = detail.summary;
  const attempts = detail.attempts.filter((one) => attempt === undefined || one.number === attempt);
  const origin = attempts[0]?.started_at ?? started_at ?? submitted_at;
  const end = attempts.at(-1)?.ended_at ?? ended_at ?? Date.now();
  const events = [
    ...attempts.map((one) => [one.started_at, one.number === 1 ? "started" : `attempt ${one.number}`] as const),
    ...attempts.map((one) => [one.ended_at, one.cause?.kind.replaceAll("-", " ") ?? "ended"] as const),
    ...detail.checkpoints.map((one) => [one.at, "checkpoint"] as const),
  ];
  const markers = events.flatMap(([at, label]) => (at ? [{ x: (at - origin) / 1000, label }] : []));
  markers.sort((one, other) => one.x - other.x);
  return { id, attempt, live: isLive(state), origin, whole: [0, Math.max(1, (end - origin) / 1000)], markers };
}

export function Curves({ detail }: { detail: Detail }): ReactNode {
  const [params, change] = useView();
  const attempt = Number(params.get("attempt")) || undefined;
  const timeline = useMemo(() => timelineOf(detail, attempt), [detail, attempt]);
  const { id, live } = timeline;
  const isScheduled = detail.attempts.length > 0;
  const view = useChartView(isScheduled && (live || timeline.whole[1] * 1000 > MIN_TIMED_MS) ? "time" : "step");
  const [limit, setLimit] = useState(PAGE);
  // A trial of a Hydra multirun has no start time.
  const isTrial = detail.attempts.length === 0 && ["finished", "failed"].includes(detail.summary.state);
  const hasStarted = isTrial || Boolean(detail.summary.started_at) || detail.attempts.some((one) => one.started_at);
  const metrics = useQuery({
    queryKey: ["metrics", id, attempt, live],
    queryFn: () => body(api.GET("/api/v1/experiments/{id}/metrics", { params: { path: { id }, query: { attempt } } })),
    placeholderData: keepPreviousData,
    refetchInterval: live && LIVE,
    enabled: hasStarted,
  });
  const names = useMemo(
    () => chosenMetrics(metrics.data?.metrics.map((metric) => metric.name) ?? [], view.filter),
    [metrics.data, view.filter],
  );
  if (!hasStarted)
    return <Empty title="The experiment has not started">Its curves and resource usage appear here.</Empty>;
  return (
    <>
      <ChartControls view={view}>
        {detail.attempts.length > 1 && (
          <Select
            label="Attempt"
            value={String(attempt ?? "")}
            options={[
              ["", "Latest attempt"],
              ...detail.attempts.map(({ number: n }) => [`${n}`, `Attempt ${n}`] as const),
            ]}
            onChange={(value) => change({ attempt: value, zoom: undefined })}
          />
        )}
      </ChartControls>
      <MetricWarnings id={detail.summary.id} texts={metrics.data?.warnings ?? []} />
      <Loaded query={metrics}>
        {(all) =>
          names.length > 0 ? (
            <div className="charts">
              {names.slice(0, limit).map((name) => (
                <MetricChart key={name} name={name} timeline={timeline} view={view} />
              ))}
            </div>
          ) : (
            <Empty title={all.metrics.length > 0 ? "No metrics match" : "No metrics"}>
              muster reads TensorBoard files, CSV logs, tracking clients, and lines such as <code>step 4 loss 0.3</code>
              .
            </Empty>
          )
        }
      </Loaded>
      <More shown={limit} total={names.length} onClick={() => setLimit(limit + 2 * PAGE)} />
      {isScheduled && <Resources timeline={timeline} view={view} />}
    </>
  );
}

function MetricChart({ name, timeline, view }: { name: string; timeline: Timeline; view: ChartView }): ReactNode {
  const { axis, range, smoothing } = view;
  const { data, error } = useQuery({
    ...seriesOf({ ...timeline, name, axis, range, points: 600 }),
    placeholderData: keepPreviousData,
  });
  const { origin } = timeline;
  const lines = useMemo(
    () => (data ? [{ label: name, color: color(0), ...curve(data, origin, smoothing) }] : []),
    [data, name, origin, smoothing],
  );
  if (error && !data) return <ErrorNote error={error} />;
  const [only, ...others] = data?.points ?? [];
  if (only && others.length === 0 && only.count === 1 && only.last_step < SINGLE_VALUES_BELOW)
    return <Stat label={name} value={String(only.last)} />;
  // On a step axis, an event is at the first point after it.
  const markers = timeline.markers.flatMap(({ x, label }) => {
    const step = x > 0 ? data?.points.find((point) => point.last_at >= origin + x * 1000)?.last_step : undefined;
    return axis === "time" ? [{ x, label }] : step === undefined ? [] : [{ x: step, label }];
  });
  const isAligned = axis === "time" && timeline.markers.length > 0;
  return (
    <Chart
      {...{ lines, axis, markers }}
      title={name}
      log={view.log}
      range={range ?? (isAligned ? timeline.whole : undefined)}
      onZoom={view.zoom}
    />
  );
}

type Usage = Schemas["UsagePoint"];
const rate = (value: number) => `${bytes(value)}/s`;
const RESOURCES: [string, (value: number) => string, Record<string, (point: Usage) => number | null | undefined>][] = [
  ["GPU utilization", (value) => `${number(value)}%`, { GPU: (point) => point.gpu_utilisation_percent }],
  ["GPU memory", bytes, { VRAM: (point) => point.vram_bytes }],
  ["CPU cores", number, { CPU: (point) => point.cpu_milli / 1000 }],
  ["Memory", bytes, { RAM: (point) => point.peak_memory_bytes }],
  [
    "Network",
    rate,
    {
      received: (point) => point.network_received_bytes_per_second,
      sent: (point) => point.network_sent_bytes_per_second,
    },
  ],
  [
    "Disk",
    rate,
    { read: (point) => point.disk_read_bytes_per_second, written: (point) => point.disk_written_bytes_per_second },
  ],
];

function Resources({ timeline, view }: { timeline: Timeline; view: ChartView }): ReactNode {
  const { id, attempt, live, origin } = timeline;
  const query = { attempt, points: 1000 };
  const samples = useQuery({
    queryKey: ["samples", id, attempt, live],
    queryFn: () => body(api.GET("/api/v1/experiments/{id}/samples", { params: { path: { id }, query } })),
    placeholderData: keepPreviousData,
    refetchInterval: live && 2 * LIVE,
  });
  const points = samples.data?.points ?? [];
  const x = points.map((point) => (point.at - origin) / 1000);
  const charts = RESOURCES.flatMap(([title, unit, values]) => {
    const lines = Object.entries(values).map(([label, value], index): Line => ({
      label,
      color: color(index + 2),
      x,
      y: points.map((one) => value(one) ?? null),
    }));
    const name = title === "Network" && points[0]?.network_is_hosts ? "Network of the whole node" : title;
    return lines.some((line) => line.y.some((y) => y !== null)) ? [{ title: name, unit, lines }] : [];
  });
  if (charts.length === 0) return samples.error && <ErrorNote error={samples.error} />;
  return (
    <>
      <h2>Resource usage</h2>
      <div className={charts.length === 4 ? "charts pairs" : "charts"}>
        {charts.map((chart) => (
          <Chart
            key={chart.title}
            {...chart}
            axis="time"
            height={140}
            markers={timeline.markers}
            range={(view.axis === "time" && view.range) || timeline.whole}
            onZoom={(range) => view.change({ x: "time", zoom: range?.map((at) => at.toFixed(3)).join(",") })}
          />
        ))}
      </div>
    </>
  );
}
