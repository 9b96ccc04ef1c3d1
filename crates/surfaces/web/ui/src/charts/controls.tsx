import { useMemo, type ReactNode } from "react";
import { contains, Search, Select, Toggle } from "../components/layout";
import { natural } from "../format";
import { useView, type Changes } from "../shell/url";
import type { Axis, Range } from "./series";

export interface ChartView {
  axis: Axis;
  range?: Range;
  smoothing: number;
  log: boolean;
  filter: string;
  zoom: (range?: Range) => void;
  change: (changes: Changes) => void;
}

/** The settings of a page's charts, which are part of its address. */
export function useChartView(defaultAxis: Axis): ChartView {
  const [params, change] = useView();
  const zoomed = params.get("zoom");
  const range = useMemo(() => {
    const [from = NaN, to = NaN] = zoomed?.split(",").map(Number) ?? [];
    return from < to ? ([from, to] as const) : undefined;
  }, [zoomed]);
  return {
    axis: (["step", "time"] as const).find((axis) => axis === params.get("x")) ?? defaultAxis,
    range,
    smoothing: Math.min(0.99, Math.max(0, Number(params.get("smooth")) || 0)),
    log: params.has("log"),
    filter: params.get("metric") ?? "",
    zoom: (to) => change({ zoom: to?.map((x) => Number(x.toFixed(3))).join(",") }),
    change,
  };
}

/** Losses come first, and ClearML's machine statistics last. */
export function chosenMetrics(names: Iterable<string>, filter: string): string[] {
  const rank = (name: string) => (name.startsWith(":monitor:") ? 2 : /loss/i.test(name) ? 0 : 1);
  const matching = [...names].filter((name) => contains(name, filter));
  return matching.sort((one, other) => rank(one) - rank(other) || natural(one, other));
}

export function ChartControls({ view, children }: { view: ChartView; children?: ReactNode }): ReactNode {
  return (
    <div className="toolbar">
      <Search label="Filter metrics" value={view.filter} onChange={(metric) => view.change({ metric })} />
      <Select
        label="Horizontal axis"
        value={view.axis}
        options={[
          ["step", "By step"],
          ["time", "By time"],
        ]}
        onChange={(x) => view.change({ x, zoom: undefined })}
      />
      {children}
      <label className="inline">
        Smoothing
        <input
          type="range"
          max={0.99}
          step={0.01}
          value={view.smoothing}
          onChange={(event) => view.change({ smooth: event.target.value })}
        />
      </label>
      <Toggle label="Log scale" checked={view.log} onChange={(on) => view.change({ log: on ? "1" : undefined })} />
      {view.range ? (
        <button onClick={() => view.zoom()}>Reset zoom</button>
      ) : (
        <span className="muted">Drag to zoom</span>
      )}
    </div>
  );
}
