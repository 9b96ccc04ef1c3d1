import type { ReactNode } from "react";
import type { Detail } from "../api/client";
import { Card, Facts } from "../components/layout";
import { Table } from "../components/Table";
import { bytes, commandLine, date, dollars, duration, runTime } from "../format";

export function PairTable(props: {
  label: string;
  headings?: [string, string];
  pairs: readonly string[][];
}): ReactNode {
  const [name, value] = props.headings ?? ["Name", "Value"];
  return (
    <Table
      label={props.label}
      rows={props.pairs}
      empty={`No ${props.label.toLowerCase()}`}
      columns={[
        [name, (pair) => pair[0], "mono"],
        [value, (pair) => pair[1], "mono wrap"],
      ]}
    />
  );
}

export function Details({ detail }: { detail: Detail }): ReactNode {
  const { summary, attempts } = detail;
  const facts = attempts.at(-1)?.facts;
  const clientTags = Object.entries(summary.tags ?? {}).filter(([name]) => name.startsWith("mlflow."));
  return (
    <>
      {detail.notes && (
        <Card title="Notes">
          <p className="notes">{detail.notes}</p>
        </Card>
      )}
      <div className="columns">
        <Card title="Parameters">
          <PairTable label="Parameters" pairs={detail.parameters} />
        </Card>
        <Card title="Setup">
          <Facts
            rows={[
              ["Command", detail.filled_command.length > 0 && <code>{commandLine(detail.filled_command)}</code>],
              ["Directory", detail.working_directory],
              ["Submitted", `${date(summary.submitted_at)} by ${detail.submitted_by}`],
              ["Queue", summary.queue],
              ["Environment", detail.environment?.summary],
              ["Container", detail.container],
              ["Data sets", detail.data.map(({ name, version }) => `${name} version ${version}`).join(", ")],
              ["Not submitted", detail.not_submitted?.join(", ")],
              ["Checkpoints", detail.checkpoint_directory],
              ["Time limit", detail.time_limit_ms > 0 && duration(detail.time_limit_ms)],
              ["System", facts && `${facts.os}, kernel ${facts.kernel}`],
              ["Processor", facts?.cpu],
              ["GPUs", facts?.gpus.map((gpu) => gpu.model).join(", ")],
              ["Driver", facts?.driver && `${facts.driver}, CUDA ${facts.cuda}`],
              ["Python", facts?.python],
              ...detail.variables.map(([name, value]) => [`$${name}`, <code>{value}</code>] as const),
              ...clientTags,
            ]}
          />
        </Card>
      </div>
      {attempts.length > 0 && (
        <Card title="Attempts and cost">
          <Table
            label="Attempts"
            rows={attempts}
            empty="No attempts"
            columns={[
              ["Attempt", (one) => one.number],
              ["Nodes", (one) => one.nodes.map((node) => node.name).join(", ")],
              ["Placed because", (one) => one.reason, "wrap"],
              ["Result", (one) => one.cause?.text ?? "running", "wrap"],
              ["Run time", runTime, "number"],
              ["CPU time", (one) => one.cpu_ms > 0 && duration(one.cpu_ms), "number"],
              ["Peak memory", (one) => one.peak_memory_bytes > 0 && bytes(one.peak_memory_bytes), "number"],
              ["Cost", (one) => dollars(one.cost_microdollars ?? 0), "number"],
            ]}
          />
        </Card>
      )}
    </>
  );
}
