import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body, byId, type Schemas } from "../api/client";
import { LIVE, useDenial, useQueues } from "../api/queries";
import { Action } from "../components/Action";
import { Ago, Badge, Card, ExperimentLink, PageHeader } from "../components/layout";
import { Loaded, Warnings } from "../components/states";
import { Table } from "../components/Table";
import { count } from "../format";

type Queue = Schemas["QueueView"];
/** Each shown experiment costs a request for its place and estimate. */
const MAX_SHOWN = 50;

export function QueuesPage(): ReactNode {
  return (
    <>
      <PageHeader title="Queues" />
      <Loaded query={useQueues()}>
        {(all) => all.map((queue) => <QueueCard key={queue.name} queue={queue} all={all} />)}
      </Loaded>
    </>
  );
}

async function readWaiting(queue: string): Promise<(Schemas["ExperimentSummary"] & { why: Schemas["WhyView"] })[]> {
  const query = { state: "queued", queue, sort: "created", limit: MAX_SHOWN };
  const { experiments } = await body(api.GET("/api/v1/experiments", { params: { query } }));
  const rows = await Promise.all(
    experiments.map(async (one) => ({
      ...one,
      why: await body(api.GET("/api/v1/experiments/{id}/why", byId(one.id))),
    })),
  );
  return rows.sort((one, other) => (one.why.position || Infinity) - (other.why.position || Infinity));
}

function QueueCard({ queue, all }: { queue: Queue; all: Queue[] }): ReactNode {
  const { name, paused } = queue;
  const denial = useDenial();
  const waiting = useQuery({
    queryKey: ["waiting", name],
    queryFn: () => readWaiting(name),
    refetchInterval: 2 * LIVE,
  });
  const params = { path: { name } };
  const pause = paused ? (
    <Action label="Resume" denial={denial("admin")} run={() => api.POST("/api/v1/queues/{name}/resume", { params })} />
  ) : (
    <Action
      label="Pause"
      denial={denial("admin")}
      run={() => api.POST("/api/v1/queues/{name}/pause", { params, body: {} })}
    />
  );
  const badge = (
    <>
      {paused && <Badge word="paused" />}
      <span className="muted">
        {queue.active} running · {queue.waiting} queued · priority {queue.priority}
      </span>
    </>
  );
  const others = all.filter((other) => other !== queue);
  const order = (id: string, place: string) => () =>
    api.POST("/api/v1/experiments/{id}/order", { ...byId(id), body: { place } });
  const actions = ({ id, user }: Schemas["ExperimentSummary"]) => (
    <div className="buttons">
      <Action label="To front" denial={denial("member", user)} run={order(id, "first")} />
      <Action label="To back" denial={denial("member", user)} run={order(id, "last")} />
      <Action
        label="Move"
        title="Move to another queue"
        denial={others.length > 0 ? denial("member", user) : "There is no other queue"}
        run={({ text }) => api.POST("/api/v1/experiments/{id}/move", { ...byId(id), body: { queue: text("queue") } })}
      >
        <label>
          Queue
          <select name="queue">
            {others.map((other) => (
              <option key={other.name}>{other.name}</option>
            ))}
          </select>
        </label>
      </Action>
    </div>
  );
  return (
    <Card title={name} badge={badge} actions={pause}>
      <Warnings texts={paused ? [paused] : []} />
      <Loaded query={waiting}>
        {(rows) => (
          <Table
            label={`Queue ${name}`}
            rows={rows}
            rowKey={(one) => one.id}
            empty="Nothing is waiting"
            columns={[
              ["Place", (one) => one.why.position || ""],
              ["Experiment", (one) => <ExperimentLink id={one.id} name={one.name} />],
              ["User", (one) => one.user],
              ["Needs", (one) => one.resources, "wrap"],
              ["Submitted", (one) => <Ago at={one.submitted_at} />],
              ["Reason", (one) => one.reason, "wrap"],
              ["Estimated start", (one) => one.why.estimate, "wrap"],
              ["Actions", actions, "number"],
            ]}
          />
        )}
      </Loaded>
      {queue.waiting > MAX_SHOWN && (
        <p className="muted">And {count(queue.waiting - MAX_SHOWN, "newer experiment")}.</p>
      )}
    </Card>
  );
}
