import { useQuery } from "@tanstack/react-query";
import { lazy, Suspense, useState, type ReactNode } from "react";
import { api, body, byId, isLive, type Detail } from "../api/client";
import { SLOW } from "../api/queries";
import { CloseButton, Dialog } from "../components/Action";
import { Card, contains, Search } from "../components/layout";
import { Empty, Loaded, Loading } from "../components/states";
import { More } from "../components/Table";
import { dataUrl } from "./dataUrl";
import { readOutput, useOutputs, type Output } from "./Files";
import { Summary, useSummaries } from "./Summaries";

// Plotly is several times the size of everything else.
const Plot = lazy(() => import("./Plot"));
const PAGE = 24;
const MAX_IMAGE_BYTES = 32 * 2 ** 20;

function Image({ id, file }: { id: string; file: Output }): ReactNode {
  const [isLarge, setLarge] = useState(false);
  const source = useQuery({
    queryKey: ["image", file.hash],
    queryFn: async () => dataUrl(await readOutput(id, file), file.path),
    staleTime: Infinity,
  });
  const image = <Loaded query={source}>{(url) => <img src={url} alt={file.caption || file.path} />}</Loaded>;
  return (
    <figure className="card image">
      <button title="Enlarge" onClick={() => setLarge(true)}>
        {image}
      </button>
      <figcaption className="muted">
        {file.path}
        {typeof file.step === "number" && `, step ${file.step}`} {file.caption}
      </figcaption>
      {isLarge && (
        <Dialog title={file.path} onClose={() => setLarge(false)}>
          {image}
          <div className="buttons">
            <CloseButton label="Close" />
          </div>
        </Dialog>
      )}
    </figure>
  );
}

export function Media({ detail }: { detail: Detail }): ReactNode {
  const { id, state } = detail.summary;
  const [text, setText] = useState("");
  const [limit, setLimit] = useState(PAGE);
  const outputs = useOutputs(detail);
  const plots = useQuery({
    queryKey: ["plots", id, state],
    queryFn: () => body(api.GET("/api/v1/experiments/{id}/plots", byId(id))),
    refetchInterval: isLive(state) && SLOW,
  });
  const summaries = useSummaries(detail);
  const series = (summaries.data ?? []).filter(({ name, series }) => contains(`${name} ${series}`, text));
  const images = (outputs.data?.entries ?? []).filter(
    (file) => file.holds === "image" && file.bytes <= MAX_IMAGE_BYTES && contains(file.path, text),
  );
  const figures = (plots.data ?? []).filter((plot) => contains(`${plot.title} ${plot.series}`, text));
  return (
    <Loaded
      query={{
        data: outputs.data && plots.data && summaries.data,
        error: outputs.error ?? plots.error ?? summaries.error,
      }}
    >
      {() => (
        <>
          <div className="toolbar">
            <Search label="Filter images and plots" value={text} onChange={setText} />
          </div>
          {images.length + figures.length + series.length === 0 && (
            <Empty title="No images or plots">
              Image files that the job writes, TensorBoard summaries and ClearML plots appear here.
            </Empty>
          )}
          <div className="charts">
            {figures.slice(0, limit).map(({ title, series, step, figure }) => (
              <Card
                key={`${title}/${series}`}
                title={`${title} / ${series}`}
                badge={<span className="muted">step {step}</span>}
              >
                <Suspense fallback={<Loading />}>
                  <Plot figure={figure} />
                </Suspense>
              </Card>
            ))}
            {series.slice(0, limit).map(({ key, items }) => (
              <Summary key={key} items={items} />
            ))}
          </div>
          <div className="images">
            {images.slice(0, limit).map((file) => (
              <Image key={`${file.rank}/${file.path}`} id={id} file={file} />
            ))}
          </div>
          <More
            shown={limit}
            total={Math.max(images.length, figures.length, series.length)}
            onClick={() => setLimit(limit + PAGE)}
          />
        </>
      )}
    </Loaded>
  );
}
