import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body, isLive, type Detail } from "../api/client";
import { Card } from "../components/layout";
import { Empty, Loaded, Note } from "../components/states";
import { Table } from "../components/Table";
import { capitalized } from "../format";

/** Compares a rerun with its original. */
export function Verification({ detail }: { detail: Detail }): ReactNode {
  const { id: repeat, state } = detail.summary;
  const id = detail.origin?.experiment ?? "";
  const report = useQuery({
    queryKey: ["verification", id, repeat],
    queryFn: () =>
      body(api.GET("/api/v1/experiments/{id}/verification", { params: { path: { id }, query: { repeat } } })),
    enabled: id !== "" && !isLive(state),
    staleTime: Infinity,
  });
  if (!id) return <Empty title="This experiment is not a rerun" />;
  if (isLive(state)) return <Empty title="The rerun has not ended">The report appears here when it does.</Empty>;
  return (
    <Loaded query={report}>
      {({ verification: { verdict, summary, metrics, outputs, differences }, signature }) => (
        <>
          <Note tone={verdict === "identical" ? "good" : "warn"} title={capitalized(summary)}>
            <p>Signed by node {signature.name}.</p>
          </Note>
          <Card title="Metrics">
            <Table
              label="Metrics"
              rows={metrics}
              empty="No metrics to compare"
              columns={[
                ["Metric", (one) => one.name],
                ["Verdict", (one) => `${one.verdict} ${one.note}`],
                ["Original", (one) => one.original_last, "number"],
                ["Rerun", (one) => one.repeat_last, "number"],
                ["Largest difference", (one) => one.greatest_difference, "number"],
                ["First differs at step", (one) => one.first_different_step, "number"],
              ]}
            />
          </Card>
          <Card title="Outputs and setup">
            <Table
              label="Outputs and setup"
              rows={[
                ...outputs.map((one) => ({ ...one, what: one.path })),
                ...differences.map((one) => ({ ...one, verdict: "different" })),
              ]}
              empty="No outputs to compare, and no differences in setup"
              columns={[
                ["Item", (one) => one.what],
                ["Verdict", (one) => one.verdict],
                ["Original", (one) => one.original, "mono wrap"],
                ["Rerun", (one) => one.repeat, "mono wrap"],
              ]}
            />
          </Card>
        </>
      )}
    </Loaded>
  );
}
