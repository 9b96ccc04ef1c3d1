import type { ReactNode } from "react";
import type { Schemas } from "../api/client";
import { color } from "../charts/series";
import { money, wait } from "./amounts";

const [WIDTH, HEIGHT, LEFT, BOTTOM] = [560, 260, 70, 234];
const WAIT_TICKS = [0, 10, 60, 600, 3600, 86_400, 30 * 86_400];

/** Yearly cost against the 95th percentile wait, which is on a logarithmic axis. */
export function Tradeoff(props: { options: Schemas["PlanOption"][]; chosen: string; target: number }): ReactNode {
  const { options, target } = props;
  const longest = Math.max(target, 60, ...options.map((option) => option.wait_p95_seconds));
  const dearest = Math.max(4, ...options.map((option) => option.cost_per_year_dollars));
  const step = 10 ** Math.floor(Math.log10(dearest / 4));
  const tick = Math.ceil(dearest / 4 / step) * step;
  const x = (seconds: number) => LEFT + 8 + ((WIDTH - LEFT - 36) * Math.log1p(seconds)) / Math.log1p(longest);
  const y = (dollars: number) => BOTTOM - ((BOTTOM - 20) * dollars) / (4 * tick);
  const frontier = options
    .filter((option) => option.on_frontier)
    .toSorted((a, b) => a.wait_p95_seconds - b.wait_p95_seconds)
    .map((option) => `${x(option.wait_p95_seconds)},${y(option.cost_per_year_dollars)}`);
  return (
    <figure className="card chart">
      <figcaption>
        <strong>Cost per year against 95th percentile wait</strong>
        <span className="muted key">
          <i style={{ background: color(1) }} /> recommended
        </span>
      </figcaption>
      <svg className="tradeoff" viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label="Cost against wait">
        {[0, 1, 2, 3, 4].map((index) => (
          <g key={index} transform={`translate(0 ${y(index * tick)})`}>
            <line x1={LEFT} x2={WIDTH} />
            <text x={LEFT - 6} dy={4} textAnchor="end">
              {money(index * tick)}
            </text>
          </g>
        ))}
        {WAIT_TICKS.filter((seconds) => seconds <= longest).map((seconds) => (
          <text key={seconds} x={x(seconds)} y={HEIGHT - 8} textAnchor="middle">
            {wait(seconds)}
          </text>
        ))}
        <line className="target" x1={x(target)} x2={x(target)} y1={16} y2={BOTTOM} />
        <text x={x(target)} y={11} textAnchor="middle">
          target
        </text>
        <polyline points={frontier.join(" ")} stroke={color(0)} />
        {options.map((option, index) => (
          <circle
            key={index}
            cx={x(option.wait_p95_seconds)}
            cy={y(option.cost_per_year_dollars)}
            r={option.name === props.chosen ? 6 : 4}
            fill={option.name === props.chosen ? color(1) : option.on_frontier ? color(0) : "var(--edge)"}
          >
            <title>{`${option.name}: ${money(option.cost_per_year_dollars)}, ${wait(option.wait_p95_seconds)}`}</title>
          </circle>
        ))}
      </svg>
    </figure>
  );
}
