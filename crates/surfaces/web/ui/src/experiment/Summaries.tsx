import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { lazy, Suspense, useState, type ReactNode } from "react";
import { api, authorizedFetch, body, byId, isLive, type Detail, type Schemas } from "../api/client";
import { SLOW } from "../api/queries";
import { Card } from "../components/layout";
import { Loaded, Loading } from "../components/states";
import { dataUrl } from "./dataUrl";

const Plot = lazy(() => import("./Plot"));

type Item = Schemas["MediaItem"];

interface Series {
  key: string;
  name: string;
  series: string;
  items: Item[];
}

interface Histogram {
  min: number;
  max: number;
  limits: number[];
  counts: number[];
}

/** The images, histograms and texts of TensorBoard files, as one list of steps for each tag and directory. */
export function useSummaries({ summary: { id, state } }: Detail): { data?: Series[]; error: Error | null } {
  return useQuery({
    queryKey: ["media", id, state],
    queryFn: async () => {
      const series = new Map<string, Series>();
      for (const item of (await body(api.GET("/api/v1/experiments/{id}/media", byId(id)))).items) {
        if (item.source !== "file" || item.kind === "audio") continue;
        const key = JSON.stringify([item.name, item.series, item.kind]);
        if (!series.has(key)) series.set(key, { key, name: item.name, series: item.series, items: [] });
        series.get(key)?.items.push(item);
      }
      return [...series.values()];
    },
    placeholderData: keepPreviousData,
    refetchInterval: isLive(state) && SLOW,
  });
}

const BARS = 40;

/** Buckets differ in width by many orders of magnitude. Narrow ones are joined, and a bar's area is its count. */
function figureOf({ min, max, limits, counts }: Histogram): string {
  const least = (max - min) / BARS || Math.abs(max) / 100 || 0.01;
  const joined: { from: number; to: number; count: number }[] = [];
  counts.forEach((count, index) => {
    const [from, to] = [limits[index - 1] ?? min, limits[index] ?? max].map((edge) =>
      Math.max(min, Math.min(edge, max)),
    );
    const last = joined.at(-1);
    if (last && last.to - last.from < least) Object.assign(last, { to, count: last.count + count });
    else joined.push({ from: from ?? min, to: to ?? max, count });
  });
  const bars = joined
    .filter(({ count }) => count > 0)
    .map((bar) => ({ ...bar, width: Math.max(bar.to - bar.from, least) }));
  const trace = {
    type: "bar",
    x: bars.map(({ from, to }) => (from + to) / 2),
    y: bars.map(({ count, width }) => count / width),
    width: bars.map(({ width }) => width),
    hovertext: bars.map(({ from, to, count }) => `${count} from ${from} to ${to}`),
    hoverinfo: "text",
  };
  return JSON.stringify({ data: [trace], layout: { yaxis: { title: { text: "count per unit" } } } });
}

function Content({ item }: { item: Item }): ReactNode {
  const content = useQuery({
    queryKey: ["summary", item.hash],
    queryFn: async () => {
      const response = await authorizedFetch(new Request(`/api/v1${item.url}`));
      if (item.kind === "image") return dataUrl(await response.blob(), "");
      return item.kind === "histogram" ? figureOf((await response.json()) as Histogram) : response.text();
    },
    staleTime: Infinity,
  });
  const show = (text: string): ReactNode => {
    if (item.kind === "image") return <img src={text} alt={`${item.name} at step ${item.step}`} />;
    if (item.kind === "text") return <pre>{text}</pre>;
    return (
      <Suspense fallback={<Loading />}>
        <Plot figure={text} />
      </Suspense>
    );
  };
  return <Loaded query={content}>{show}</Loaded>;
}

/** One series, at its last step until another is chosen. */
export function Summary({ items }: { items: Item[] }): ReactNode {
  const [chosen, setChosen] = useState(Infinity);
  const place = Math.min(chosen, items.length - 1);
  const item = items[place];
  if (!item) return null;
  return (
    <Card title={item.name} badge={<span className="muted">{`${item.series} step ${item.step}`}</span>}>
      <div className="image summary">
        <Content item={item} />
        <input
          type="range"
          aria-label={`Step of ${item.name}`}
          aria-valuetext={String(item.step)}
          max={items.length - 1}
          value={place}
          onChange={(event) => setChosen(event.target.valueAsNumber)}
        />
      </div>
    </Card>
  );
}
