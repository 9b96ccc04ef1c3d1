import type { Data, Layout } from "plotly.js";
import Plotly from "plotly.js-cartesian-dist-min";
import { useEffect, useMemo, useRef, type ReactNode } from "react";
import { Empty } from "../components/states";
import { Table } from "../components/Table";
import { number } from "../format";
import { useTheme } from "../shell/theme";

/** The trace types in this build of Plotly. */
const DRAWN = /^(scatter|bar|box|violin|pie|heatmap|contour|image|histogram(2d(contour)?)?|scatterternary)$/;

interface Trace {
  type?: string;
  header?: { values?: unknown[] };
  cells?: { values?: unknown[][] };
}

interface Figure {
  data?: Trace[];
  layout?: Partial<Layout>;
}

/** Plotly reads some markup in its labels; without `<` they stay text. */
function parse(text: string): Figure {
  const plain = (_: string, value: unknown) => (typeof value === "string" ? value.replaceAll("<", "‹") : value);
  try {
    return (JSON.parse(text, plain) as Figure | null) ?? {};
  } catch {
    return {};
  }
}

function Graph({ figure }: { figure: Figure }): ReactNode {
  const element = useRef<HTMLDivElement>(null);
  const theme = useTheme();
  useEffect(() => {
    const target = element.current as HTMLDivElement;
    const style = getComputedStyle(target);
    const gridcolor = style.getPropertyValue("--line");
    const layout: Partial<Layout> = {
      ...figure.layout,
      ...{ title: undefined, template: undefined, images: [], width: undefined, height: 300, autosize: true },
      ...{ paper_bgcolor: "transparent", plot_bgcolor: "transparent", margin: { t: 10, r: 10, b: 40, l: 50 } },
      font: { color: style.color },
      xaxis: { ...figure.layout?.xaxis, gridcolor },
      yaxis: { ...figure.layout?.yaxis, gridcolor },
    };
    void Plotly.newPlot(target, figure.data as Data[], layout, { responsive: true, displayModeBar: false });
    return () => Plotly.purge(target);
  }, [figure, theme]);
  return <div ref={element} />;
}

/** A figure that a ClearML client reported. */
export default function Plot({ figure: text }: { figure: string }): ReactNode {
  const figure = useMemo(() => parse(text), [text]);
  const first = figure.data?.[0];
  if (first?.type === "table") {
    const cells = first.cells?.values ?? [];
    return (
      <Table
        label="Reported"
        rows={(cells[0] ?? []).map((_, row) => row)}
        empty="The table is empty"
        columns={cells.map((column, index) => [
          number(first.header?.values?.[index]),
          (row: number) => number(column[row]),
        ])}
      />
    );
  }
  if (!first) return <Empty title="This plot is an image">It is among the images below.</Empty>;
  return DRAWN.test(first.type ?? "scatter") ? (
    <Graph figure={figure} />
  ) : (
    <Empty title={`A ${first.type} plot cannot be shown`} />
  );
}
