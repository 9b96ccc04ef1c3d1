import { useQuery } from "@tanstack/react-query";
import { useState, type ReactNode } from "react";
import { api, ApiError, body, byId, type Detail, type Schemas } from "../api/client";
import { Diff } from "../components/Diff";
import { Card, contains, Facts, Search } from "../components/layout";
import { Empty, Loaded } from "../components/states";
import { capitalized, count } from "../format";
import { PairTable } from "./Details";

export function FileDiffs({ files, more }: { files: Schemas["FileDifference"][]; more: number }): ReactNode {
  return (
    <>
      {files.map(({ path, change, note, diff }) => (
        <details key={path} open={files.length <= 3}>
          <summary>
            <code>{path}</code> <span className="muted">{note || change}</span>
          </summary>
          {diff && <Diff text={diff} />}
        </details>
      ))}
      {more > 0 && <p className="muted">And {count(more, "more file")}.</p>}
    </>
  );
}

/** An experiment without recorded code or packages is no failure. */
function Absent({ error, children }: { error: Error | null; children: ReactNode }): ReactNode {
  return error instanceof ApiError && [404, 409].includes(error.status) ? (
    <Empty title="Not recorded">{capitalized(error.message)}</Empty>
  ) : (
    children
  );
}

export function Code({ detail }: { detail: Detail }): ReactNode {
  const { id } = detail.summary;
  const [text, setText] = useState("");
  const changes = useQuery({
    queryKey: ["changes", id],
    queryFn: () => body(api.GET("/api/v1/experiments/{id}/changes", byId(id))),
  });
  const packages = useQuery({
    queryKey: ["packages", id, detail.summary.state],
    queryFn: () => body(api.GET("/api/v1/experiments/{id}/packages", byId(id))) as Promise<Schemas["InstalledView"]>,
  });
  return (
    <div className="columns two-to-one">
      <Card title="Commit and changes">
        <Absent error={changes.error}>
          <Loaded query={changes}>
            {({ commit, branch, remote, diff, untracked, more }) => (
              <>
                <Facts
                  rows={[
                    ["Repository", remote],
                    ["Branch", branch],
                    ["Commit", commit ? <code>{commit}</code> : "The code is from no git commit"],
                  ]}
                />
                {diff && <Diff text={diff} />}
                {commit && !diff && untracked.length === 0 && <Empty title="No uncommitted changes" />}
                <FileDiffs files={untracked} more={more} />
              </>
            )}
          </Loaded>
        </Absent>
      </Card>
      <Card
        title="Packages"
        actions={packages.data && <Search label="Filter packages" value={text} onChange={setText} />}
      >
        <Absent error={packages.error}>
          <Loaded query={packages}>
            {(found) => (
              <PairTable
                label="Packages"
                headings={["Package", "Version"]}
                pairs={found.packages.filter(([name]) => contains(name, text))}
              />
            )}
          </Loaded>
          <p className="muted">Packages that are installed from the submitted code are not listed.</p>
        </Absent>
      </Card>
    </div>
  );
}
