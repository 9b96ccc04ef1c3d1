import type { UseQueryOptions } from "@tanstack/react-query";
import { api, body, type Schemas } from "../api/client";
import { LIVE } from "../api/queries";

export type Axis = "step" | "time";
export type Range = readonly [number, number];

export interface Marker {
  x: number;
  label: string;
}

export interface Line {
  label: string;
  color: string;
  x: number[];
  y: (number | null)[];
  /** The last recorded value, which is text if it is not finite. */
  last?: number;
  /** Where it turns into NaN or an infinity, which no line can show. */
  gaps?: Marker[];
  /** The least and greatest values behind each point. */
  band?: [(number | null)[], (number | null)[]];
}

const PALETTE = ["#6366f1", "#f97316", "#10b981", "#ec4899", "#0ea5e9", "#eab308", "#a855f7", "#ef4444", "#14b8a6"];

export function color(index: number): string {
  return PALETTE[index] ?? `hsl(${Math.round((index * 137.5) % 360)} 65% 55%)`;
}

export interface SeriesRequest {
  id: string;
  name: string;
  axis: Axis;
  /** The time that is 0 on a time axis, whose unit is the second. */
  origin: number;
  range?: Range;
  points: number;
  attempt?: number;
  live: boolean;
}

/** A zoomed chart reads its range again, in more detail. */
export function seriesOf(request: SeriesRequest): UseQueryOptions<Schemas["SeriesView"]> {
  const { id, name, axis, origin, range, points, attempt, live } = request;
  const [from, to] = range?.map((x) => (axis === "time" ? origin + x * 1000 : x)) ?? [];
  const query = { name, by: axis, points, attempt, from: from && Math.floor(from), to: to && Math.ceil(to) };
  return {
    queryKey: ["series", id, query, live],
    queryFn: ({ signal }) =>
      body(api.GET("/api/v1/experiments/{id}/metrics/series", { params: { path: { id }, query }, signal })),
    refetchInterval: live && LIVE,
  };
}

/** NaN and infinities arrive as text. */
function finite(value: number): number | null {
  return Number.isFinite(value) ? value : null;
}

/** The first value behind a point that is not finite. */
function notFinite(point: Schemas["SeriesView"]["points"][number]): string | undefined {
  const infinity = [point.min, point.max].find((value) => finite(value) === null);
  return point.nans > 0 ? "NaN" : infinity?.toString();
}

/** An exponential moving average, corrected so that it does not start at zero. */
function smooth(values: (number | null)[], weight: number): (number | null)[] {
  let [sum, total] = [0, 0];
  return values.map((value) => {
    if (value === null) return null;
    sum = sum * weight + value;
    total = total * weight + 1;
    return sum / total;
  });
}

export function curve(
  series: Schemas["SeriesView"],
  origin: number,
  smoothing: number,
): Pick<Line, "x" | "y" | "band" | "last" | "gaps"> {
  const { points } = series;
  const values = (name: "min" | "max") => points.map((point) => finite(point[name]));
  // Only recorded values are drawn. A NaN among them leaves a gap, except at the end, which shows the last value.
  const shown = points.map((point, place) => (point.nans > 0 && place < points.length - 1 ? null : finite(point.last)));
  const x = points.map((point) => (series.by === "time" ? (point.last_at - origin) / 1000 : point.last_step));
  const labels = points.map(notFinite);
  return {
    x,
    gaps: labels.flatMap((label, at) => (label && label !== labels[at - 1] ? [{ x: x[at] ?? 0, label }] : [])),
    y: smooth(shown, smoothing),
    last: points.at(-1)?.last,
    band: [values("min"), values("max")],
  };
}
