import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body } from "../api/client";
import { SLOW } from "../api/queries";
import { Ago, PageHeader } from "../components/layout";
import { Empty, Loaded } from "../components/states";
import { Table } from "../components/Table";
import { bytes } from "../format";

export function DataPage(): ReactNode {
  const data = useQuery({ queryKey: ["data"], queryFn: () => body(api.GET("/api/v1/data")), refetchInterval: SLOW });
  return (
    <>
      <PageHeader title="Data sets" />
      <Loaded query={data}>
        {({ versions }) =>
          versions.length === 0 ? (
            <Empty title="No data sets yet">
              <p>Upload a directory once, and read it from any job:</p>
              <pre className="code">
                {"muster data put --name frames ./frames\nmuster run --data frames -- python train.py"}
              </pre>
            </Empty>
          ) : (
            <div className="card">
              <Table
                label="Data sets"
                rows={versions}
                empty=""
                columns={[
                  ["Name", (one) => <b>{one.name}</b>],
                  ["Version", (one) => one.version],
                  ["Uploaded", (one) => <Ago at={one.at} />],
                  ["By", (one) => one.by],
                  ["Pinned by", (one) => one.pinned_by],
                  ["Hash", (one) => one.tree.slice(0, 12), "mono"],
                  ["Files", (one) => one.files.toLocaleString(), "number"],
                  ["Size", (one) => bytes(one.bytes), "number"],
                ]}
              />
            </div>
          )
        }
      </Loaded>
    </>
  );
}
