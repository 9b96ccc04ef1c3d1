import { useEffect, useRef, useState, type ReactNode } from "react";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { duration, number } from "../format";
import { useTheme } from "../shell/theme";
import type { Axis, Line, Marker, Range } from "./series";

interface Props {
  title: string;
  lines: Line[];
  axis: Axis;
  range?: Range;
  onZoom: (range?: Range) => void;
  log?: boolean;
  /** Formats a measured quantity, whose axis starts at zero. */
  unit?: (value: number) => string;
  markers?: Marker[];
  height?: number;
}

const FONT = "11px Inter, system-ui, sans-serif";
const TIME_STEPS = [
  0.01, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21_600,
].concat([0.5, 1, 2, 7, 30, 365].map((days) => days * 86_400));

const MULTIPLES = [
  [1e9, "B"],
  [1e6, "M"],
  [1e3, "k"],
] as const;

/** uPlot gives a line of zeros an axis up to 100. */
function valueRange(_: uPlot, min: number, max: number): uPlot.Range.MinMax {
  return min === 0 && max === 0 ? [0, 1] : uPlot.rangeNum(min, max, 0.1, true);
}

/** Ticks are round numbers, so a label has all their digits: 4.1525 is not 4.152. */
function tickLabel(tick: number): string {
  const exact = Number(tick.toPrecision(14));
  return Number(number(exact)) === exact ? number(exact) : String(exact);
}

function formatX(axis: Axis, x: number): string {
  if (axis === "time") return duration(x * 1000);
  const short = MULTIPLES.find(([size]) => x >= Math.max(size, 10_000) && x % (size / 10) === 0);
  return short ? `${x / short[0]}${short[1]}` : number(x);
}

/** The lines are followed by the two edges of each band. */
function dataOf({ lines, log }: Props): uPlot.AlignedData {
  const drawable = (values: (number | null)[]) => (log ? values.map((y) => (y !== null && y > 0 ? y : null)) : values);
  const tables = [
    ...lines.map(({ x, y }) => [x, drawable(y)]),
    ...lines.flatMap(({ x, band }) => (band ? [[x, ...band.map(drawable)]] : [])),
  ] as uPlot.AlignedData[];
  return tables.length > 0 ? uPlot.join(tables) : [[]];
}

/** The values that no line reaches, because NaNs surround them. They are drawn as dots. */
function isolated(plot: uPlot, series: number, showsAll: boolean): number[] | null {
  const values = Array.from(plot.data[series] ?? []);
  // Where another line has a step that this one lacks, the value is undefined.
  const own = values.flatMap((value, index) => (value === undefined ? [] : [{ value, index }]));
  const isGap = (place: number): boolean => (own[place]?.value ?? null) === null;
  const alone = own.filter((_, place) => !isGap(place) && isGap(place - 1) && isGap(place + 1));
  return showsAll || alone.length === 0 ? null : alone.map(({ index }) => index);
}

function drawMarkers(plot: uPlot, markers: Marker[], stroke: string): void {
  const { ctx, bbox } = plot;
  let free = 0;
  ctx.save();
  ctx.strokeStyle = ctx.fillStyle = stroke;
  ctx.lineWidth = devicePixelRatio;
  ctx.font = FONT.replace("11", String(10 * devicePixelRatio));
  ctx.textAlign = "left";
  ctx.textBaseline = "bottom";
  ctx.setLineDash([3, 4]);
  for (const { x, label } of markers) {
    const left = plot.valToPos(x, "x", true);
    if (left < bbox.left - 1 || left > bbox.left + bbox.width + 1) continue;
    ctx.stroke(new Path2D(`M${left} ${bbox.top}v${bbox.height}`));
    const { width } = ctx.measureText(label);
    const start = Math.min(left - width / 2, bbox.left + bbox.width - width);
    if (start < free) continue;
    ctx.fillText(label, start, bbox.top - 2);
    free = start + width + 8;
  }
  ctx.restore();
}

function markersOf({ markers = [], lines }: Props): Marker[] {
  return [...markers, ...lines.flatMap((line) => line.gaps ?? [])].sort((one, other) => one.x - other.x);
}

/** The value under the cursor, of the line that is nearest to it. */
function reading(plot: uPlot, { lines, axis, unit }: Props): string {
  const { idx, top = 0 } = plot.cursor;
  if (idx === null || idx === undefined) return "";
  const found = lines.flatMap((line, index) => {
    const values = plot.data[index + 1] ?? [];
    let at = idx;
    while (at > 0 && values[at] === undefined) at--;
    const y = values[at];
    return y === null || y === undefined ? [] : [{ line, y, distance: Math.abs(plot.valToPos(y, "y") - top) }];
  });
  const nearest = found.sort((one, other) => one.distance - other.distance)[0];
  if (!nearest) return "";
  const x = `${axis === "step" ? "step " : ""}${formatX(axis, plot.data[0][idx] ?? 0)}`;
  return `${lines.length > 1 ? `${nearest.line.label}: ` : ""}${(unit ?? number)(nearest.y)} at ${x}`;
}

function translucent(color: string, alpha: number): string {
  return `rgb(from ${color} r g b / ${alpha})`;
}

function optionsOf(element: HTMLElement, current: () => Props, show: (text: string) => void): uPlot.Options {
  const { lines, axis, log, unit, height = 190 } = current();
  const style = getComputedStyle(element);
  const [text, grid] = [style.getPropertyValue("--muted"), style.getPropertyValue("--line")];
  const look = { stroke: text, font: FONT, grid: { stroke: grid, width: 1 }, ticks: { show: false } };
  const banded = lines.filter((line) => line.band);
  // A spike may be narrower than a pixel, so the edges are stroked too.
  const edge = ({ color }: Line): uPlot.Series => ({ stroke: translucent(color, 0.35), points: { show: false } });
  const whole = (min: number, max: number): Range => (min === max ? [min - 1, max + 1] : [min, max]);
  return {
    width: element.clientWidth,
    height,
    padding: [16, 18, 0, 0],
    pxAlign: false,
    legend: { show: false },
    focus: { alpha: 0.25 },
    cursor: {
      y: false,
      drag: { setScale: false },
      points: { show: lines.length <= 8 },
      focus: { prox: lines.length > 2 ? 12 : -1 },
      sync: { key: axis, filters: { pub: (type) => type === "mousemove" || type === "mouseleave" } },
    },
    scales: {
      x: { time: false, range: (_, min, max) => [...(current().range ?? whole(min ?? 0, max ?? 1))] },
      y: log ? { distr: 3 } : unit ? { range: (_, __, max) => [0, (max || 1) * 1.1] } : { range: valueRange },
    },
    axes: [
      {
        ...look,
        size: 26,
        space: 70,
        incrs: axis === "time" ? TIME_STEPS : [...Array(15).keys()].flatMap((n) => [1, 2, 5].map((m) => m * 10 ** n)),
        values: (_, ticks) => ticks.map((x) => formatX(axis, x)),
      },
      {
        ...look,
        size: 66,
        incrs: unit?.(1).includes("B") ? [...Array(50).keys()].map((power) => 2 ** power) : undefined,
        values: (_, ticks) => ticks.map((y) => (y === null ? null : (unit ?? tickLabel)(y))),
      },
    ],
    series: [
      {},
      ...lines.map((line) => ({
        stroke: line.color,
        width: lines.length > 20 ? 1 : 1.75,
        fill: unit && `${line.color}1f`,
        points: { show: (plot: uPlot) => plot.data[0].length < 3, filter: isolated, fill: line.color },
      })),
      ...banded.flatMap((line) => [edge(line), edge(line)]),
    ],
    bands: banded.map(({ color }, place) => {
      const lower = lines.length + 1 + 2 * place;
      return { series: [lower + 1, lower], fill: translucent(color, lines.length > 1 ? 0.08 : 0.19) };
    }),
    hooks: {
      draw: [(plot) => drawMarkers(plot, markersOf(current()), text)],
      setCursor: [(plot) => show(reading(plot, current()))],
      setSelect: [
        (plot) => {
          const { left, width } = plot.select;
          if (width > 4) current().onZoom([plot.posToVal(left, "x"), plot.posToVal(left + width, "x")]);
          plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
        },
      ],
    },
  };
}

/** Dragging zooms, and a double click shows everything again. Charts with the same axis share their cursor. */
export function Chart(props: Props): ReactNode {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const latest = useRef(props);
  const [hovered, setHovered] = useState("");
  const shape = JSON.stringify([useTheme(), props.axis, props.log, props.lines.map((line) => line.color)]);
  useEffect(() => {
    latest.current = props;
  });
  useEffect(() => {
    const target = element.current as HTMLDivElement;
    const made = new uPlot(
      optionsOf(target, () => latest.current, setHovered),
      dataOf(latest.current),
      target,
    );
    const observer = new ResizeObserver(() => {
      if (target.clientWidth !== made.width) made.setSize({ width: target.clientWidth, height: made.height });
    });
    observer.observe(target);
    plot.current = made;
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, [shape]);
  useEffect(() => plot.current?.setData(dataOf(latest.current)), [props.lines, props.range, props.markers]);

  const [only, ...others] = props.lines;
  const last = others.length === 0 ? (only?.last ?? only?.y.findLast((y) => y !== null)) : undefined;
  const [gap] = props.lines.flatMap((line) => line.gaps ?? []);
  return (
    <figure className="card chart">
      <figcaption>
        <strong title={props.title}>{props.title}</strong>
        <span className="muted">
          {hovered || (last !== undefined && (props.unit ?? number)(last))}
          {!hovered &&
            props.unit &&
            others.length > 0 &&
            props.lines.map((line) => (
              <span key={line.label} className="key">
                <i style={{ background: line.color }} /> {line.label}
              </span>
            ))}
        </span>
      </figcaption>
      <div
        ref={element}
        role="img"
        aria-label={`${props.title} by ${props.axis}${gap ? `, ${gap.label} at ${formatX(props.axis, gap.x)}` : ""}`}
        style={{ height: props.height ?? 190 }}
        onDoubleClick={() => props.onZoom()}
      />
    </figure>
  );
}
