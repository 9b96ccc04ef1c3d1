import { keepPreviousData, useQuery, type UseQueryResult } from "@tanstack/react-query";
import { useState, type ReactNode } from "react";
import { api, ApiError, body, byId, isLive, type Detail, type Schemas } from "../api/client";
import { SLOW } from "../api/queries";
import { Action, CloseButton, Dialog } from "../components/Action";
import { Card, contains, Search } from "../components/layout";
import { Loaded, Warnings } from "../components/states";
import { Table } from "../components/Table";
import { bytes } from "../format";
import { droppedFiles } from "./Diagnosis";

export type Output = Schemas["OutputView"];
const PREVIEW_BYTES = 256 * 1024;

export function useOutputs({
  summary: { id, state },
}: Detail): UseQueryResult<Pick<Schemas["OutputsView"], "entries" | "left_out">> {
  return useQuery({
    queryKey: ["outputs", id, state],
    queryFn: () =>
      body(api.GET("/api/v1/experiments/{id}/outputs", byId(id))).catch((error: unknown) => {
        if (error instanceof ApiError && [404, 409].includes(error.status)) return { entries: [], left_out: [] };
        throw error;
      }),
    placeholderData: keepPreviousData,
    refetchInterval: isLive(state) && SLOW / 2,
  });
}

/** The content is only ever shown as text or as an image, never as a document. */
export async function readOutput(id: string, { path, rank }: Output, limit?: number): Promise<Blob> {
  const headers = limit ? { Range: `bytes=0-${limit - 1}` } : undefined;
  const params = { path: { id }, query: { path, rank } };
  return body(api.GET("/api/v1/experiments/{id}/outputs/file", { params, headers, parseAs: "blob" }));
}

/** The browser streams the file to disk, through a link that needs no header. */
async function download(id: string, { path, rank }: Output): Promise<void> {
  const link = await body(api.POST("/api/v1/experiments/{id}/outputs/link", { ...byId(id), body: { path, rank } }));
  Object.assign(document.createElement("a"), { href: link.path, download: path.split("/").at(-1) }).click();
}

function Preview({ id, file, onClose }: { id: string; file: Output; onClose: () => void }): ReactNode {
  const text = useQuery({
    queryKey: ["preview", file.hash],
    queryFn: async () => (await readOutput(id, file, PREVIEW_BYTES)).text(),
  });
  return (
    <Dialog title={file.path} onClose={onClose}>
      <Loaded query={text}>
        {(content) => (
          <pre className="code preview" tabIndex={0}>
            {content}
          </pre>
        )}
      </Loaded>
      {file.bytes > PREVIEW_BYTES && <p className="muted">These are the first {bytes(PREVIEW_BYTES)}.</p>}
      <div className="buttons">
        <CloseButton label="Close" />
      </div>
    </Dialog>
  );
}

function describe(file: Output): string {
  const type = file.target ? `link to ${file.target}` : file.holds;
  return file.earlier_attempt ? `${type}, from attempt ${file.earlier_attempt}` : type;
}

export function Files({ detail }: { detail: Detail }): ReactNode {
  const { id } = detail.summary;
  const [text, setText] = useState("");
  const [previewed, setPreviewed] = useState<Output>();
  const named = droppedFiles(detail);
  const actions = (file: Output) =>
    file.kind === "file" && (
      <div className="buttons">
        {["text", "table"].includes(file.holds) && file.bytes > 0 && (
          <button onClick={() => setPreviewed(file)}>View</button>
        )}
        <Action label="Download" run={() => download(id, file)} />
      </div>
    );
  return (
    <Loaded query={useOutputs(detail)}>
      {({ entries, left_out }) => (
        <>
          <Warnings texts={left_out.filter((text) => !named.includes(text)).map((text) => `Not kept: ${text}`)} />
          <Card title="Outputs" actions={<Search label="Filter files" value={text} onChange={setText} />}>
            <Table
              label="Outputs"
              rows={entries.filter((file) => file.kind !== "directory" && contains(file.path, text))}
              rowKey={(file) => `${file.rank}/${file.path}`}
              empty={isLive(detail.summary.state) ? "No files yet" : "No files"}
              columns={[
                ["Path", (file) => (file.rank > 0 ? `${file.path} (rank ${file.rank})` : file.path), "mono wrap"],
                ["Type", describe],
                ["Size", (file) => bytes(file.bytes), "number"],
                ["Actions", actions, "number"],
              ]}
            />
          </Card>
          {previewed && <Preview id={id} file={previewed} onClose={() => setPreviewed(undefined)} />}
        </>
      )}
    </Loaded>
  );
}
