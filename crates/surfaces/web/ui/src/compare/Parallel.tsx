import { useState, type ReactNode } from "react";
import { navigate } from "wouter/use-browser-location";
import { shortName } from "../api/fields";
import { chosenMetrics } from "../charts/controls";
import { Select } from "../components/layout";
import { Empty } from "../components/states";
import { distinctly, number } from "../format";
import { useView } from "../shell/url";
import type { Compared } from "./ComparePage";

const [WIDTH, HEIGHT, TOP, SIDE] = [1100, 380, 44, 90];
const MAX_PARAMETERS = 9;
/** Below each axis is a place for values that are missing or not finite, so that no line skips an axis. */
const OFF_SCALE = -0.08;

interface Scale {
  /** From 0 at the bottom to 1 at the top. */
  position: (value: unknown) => number;
  ticks: unknown[];
}

/** Numbers that span several orders of magnitude get a log scale; other values are evenly spaced. */
function scaleOf(all: unknown[]): Scale {
  const values: unknown[] = [...new Set(all)];
  const numbers = values.map(Number).sort((one, other) => one - other);
  // Versions such as 3.1 and 3.10 are the same number.
  if (values.includes("") || !numbers.every(Number.isFinite) || new Set(numbers).size < values.length) {
    const rank = (value: unknown) => (value !== "" && Number.isFinite(Number(value)) ? Number(value) : Infinity);
    values.sort().sort((one, other) => (rank(one) === rank(other) ? 0 : rank(one) - rank(other)));
    const position = (value: unknown) => (values.length > 1 ? values.indexOf(value) / (values.length - 1) : 0.5);
    return { position, ticks: values.filter((_, index) => index % Math.ceil(values.length / 12) === 0) };
  }
  const [min = 0, max = 0] = [numbers[0], numbers.at(-1)];
  const [to, from] = min > 0 && max / min >= 100 ? [Math.log, Math.exp] : [Number, Number];
  const even = [0, 1, 2, 3, 4].map((part) => from(to(min) + ((to(max) - to(min)) * part) / 4));
  const position = (value: unknown) => (max > min ? (to(Number(value)) - to(min)) / (to(max) - to(min)) : 0.5);
  const isSparse = numbers.every(
    (value, index) => index === 0 || position(value) - position(numbers[index - 1]) > 0.05,
  );
  return { position, ticks: isSparse ? numbers : even };
}

/** The scale of a column, with one more tick that names what lies off it. */
function axisOf(values: unknown[], isMetric: boolean): Scale {
  const isOnScale = (value: unknown) => (isMetric ? typeof value === "number" : value !== undefined);
  const scale = scaleOf(values.filter(isOnScale));
  const others = [...new Set(values.filter((value) => !isOnScale(value)).map((value) => number(value) || "missing"))];
  // A parameter may have the text "missing" as its value.
  const tick = { toString: () => others.sort().join(", ") };
  return {
    position: (value) => (value !== tick && isOnScale(value) ? scale.position(value) : OFF_SCALE),
    ticks: [...(values.some(isOnScale) ? scale.ticks : []), ...(others.length > 0 ? [tick] : [])],
  };
}

/** Names of one family often differ only at their end. */
function shortened(label: string): string {
  return label.length > 13 ? `${label.slice(0, 5)}…${label.slice(-7)}` : label;
}

export function Parallel({ runs, columns }: Compared): ReactNode {
  const [params, change] = useView();
  const [hovered, setHovered] = useState<string>();
  const valuesOf = (name: string) => runs.map((run) => run.columns?.[name]);
  const metrics = chosenMetrics(columns.filter((name) => name.startsWith("metrics.")).map(shortName), "");
  const metric = params.get("by") ?? metrics[0];
  const varying = columns.filter((name) => name.startsWith("params.") && new Set(valuesOf(name)).size > 1);
  if (!metric || varying.length === 0) {
    return (
      <Empty title="Nothing to plot">This view needs a metric, and parameters that differ between experiments.</Empty>
    );
  }
  const names = [...varying.slice(0, MAX_PARAMETERS), `metrics.${metric}`];
  const axes = names.map((name, index) => ({
    name,
    x: SIDE + (index * (WIDTH - 2 * SIDE)) / (names.length - 1),
    ...axisOf(valuesOf(name), name.startsWith("metrics.")),
  }));
  const y = (position: number) => TOP + (1 - position) * HEIGHT;
  const lines = runs.map((run) => {
    const points = axes.map((axis) => `${axis.x},${y(axis.position(run.columns?.[axis.name]))}`);
    const score = axes.at(-1)?.position(run.columns?.[`metrics.${metric}`]) ?? OFF_SCALE;
    return { run, points: points.join(" "), stroke: score < 0 ? "gray" : `hsl(${240 + 150 * score} 80% 58%)` };
  });
  const shown = runs.find((run) => run.id === hovered);
  return (
    <>
      <div className="toolbar">
        <Select
          label="Metric"
          value={metric}
          options={metrics.map((name) => [name, name])}
          onChange={(by) => change({ by })}
        />
        <span className="muted">
          {shown
            ? `${shown.name}: ${names.map((name) => `${shortName(name)} = ${number(shown.columns?.[name])}`).join(", ")}`
            : "Each line is an experiment. Click one to open it."}
          {varying.length > MAX_PARAMETERS && ` ${MAX_PARAMETERS} of ${varying.length} differing parameters are shown.`}
        </span>
      </div>
      <div className="card parallel" tabIndex={0} role="region" aria-label="Parallel coordinates">
        <svg viewBox={`0 0 ${WIDTH} ${y(OFF_SCALE) + 20}`} role="img" aria-label={`Parameters against ${metric}`}>
          {lines.map(({ run, points, stroke }) => (
            <polyline
              key={run.id}
              {...{ points, stroke }}
              opacity={hovered === undefined ? 0.75 : hovered === run.id ? 1 : 0.15}
              onMouseEnter={() => setHovered(run.id)}
              onMouseLeave={() => setHovered(undefined)}
              onClick={() => navigate(`/experiments/${run.id}`)}
            />
          ))}
          {axes.map(({ name, x, ticks, position }, index) => (
            <g key={name} transform={`translate(${x})`}>
              <text y={22} textAnchor="middle" className="title">
                {shortName(name).slice(0, 22)}
              </text>
              <line y1={TOP} y2={TOP + HEIGHT} />
              {ticks.map((tick, at) => (
                <text
                  key={at}
                  x={index === axes.length - 1 ? 8 : -8}
                  y={y(position(tick)) + 4}
                  textAnchor={index === axes.length - 1 ? "start" : "end"}
                >
                  <title>{String(tick)}</title>
                  {shortened(distinctly(ticks)(tick))}
                </text>
              ))}
            </g>
          ))}
        </svg>
      </div>
    </>
  );
}
