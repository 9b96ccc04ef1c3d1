import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { lazy, Suspense, useState, type ReactNode } from "react";
import { api, authorizedFetch, body, byId, isLive, type Detail, type Schemas } from "../api/client";
import { SLOW } from "../api/queries";
import { Card } from "../components/layout";
import { Loaded, Loading } from "../components/states";
import { number } from "../format";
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

/** Buckets differ in width by many orders of magnitude, so each count is spread over the equal bars that its bucket covers. */
function figureOf({ min, max, limits, counts }: Histogram): string {
  const width = (max - min) / BARS || Math.abs(max) / 100 || 0.01;
  const bars = Array.from({ length: max > min ? BARS : 1 }, (_, index) => {
    const [from, to] = [min + index * width, min + (index + 1) * width];
    const shares = counts.map((count, bucket) => {
      const [low, high] = [Math.max(limits[bucket - 1] ?? min, min), Math.min(limits[bucket] ?? max, max)];
      if (high <= low) return Math.max(0, Math.min(Math.floor((low - min) / width), BARS - 1)) === index ? count : 0;
      return (count * Math.max(0, Math.min(high, to) - Math.max(low, from))) / (high - low);
    });
    return { from, to, count: shares.reduce((sum, share) => sum + share, 0) };
  });
  const trace = {
    type: "bar",
    x: bars.map(({ from, to }) => (from + to) / 2),
    y: bars.map(({ count }) => count),
    width,
    hovertext: bars.map(({ from, to, count }) => `about ${number(count)} from ${number(from)} to ${number(to)}`),
    hoverinfo: "text",
  };
  return JSON.stringify({ data: [trace], layout: { yaxis: { title: { text: "count" } } } });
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
