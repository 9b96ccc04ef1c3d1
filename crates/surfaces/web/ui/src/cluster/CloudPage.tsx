import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body, type Schemas } from "../api/client";
import { LIVE, SLOW, useDenial } from "../api/queries";
import { Action } from "../components/Action";
import { Ago, Badge, Card, Meter, PageHeader, Select, Stat } from "../components/layout";
import { Empty, Loaded, Warnings } from "../components/states";
import { Table } from "../components/Table";
import { capitalized, dollars, duration } from "../format";
import { useView } from "../shell/url";

const PERIODS = [
  ["0", "Today"],
  ["7", "Last 7 days"],
  ["30", "Last 30 days"],
  ["365", "Last year"],
] as const;

export function CloudPage(): ReactNode {
  const [params, change] = useView();
  const days = params.get("days") ?? "30";
  const read = (by: "user" | "day") =>
    body(api.GET("/api/v1/costs", { params: { query: { by, since_ms: Number(days) * 86_400_000 } } }));
  const costs = useQuery({
    queryKey: ["costs", days],
    queryFn: () => Promise.all([read("user"), read("day")]),
    placeholderData: keepPreviousData,
    refetchInterval: SLOW,
  });
  const scale = useQuery({
    queryKey: ["scale"],
    queryFn: () => body(api.GET("/api/v1/scale")) as Promise<Schemas["ScaleView"]>,
    refetchInterval: LIVE,
  });
  return (
    <>
      <PageHeader title="Cloud and cost">
        <Select label="Period" value={days} options={PERIODS} onChange={(value) => change({ days: value })} />
      </PageHeader>
      <Warnings texts={scale.data?.alerts} />
      <Loaded query={costs}>
        {([byUser, byDay]) => (
          <>
            <Totals cost={byUser} />
            <div className="columns">
              <Spend title="Spend by user" lines={byUser.lines} />
              <Spend title="Spend by day" lines={byDay.lines.toReversed()} />
            </div>
          </>
        )}
      </Loaded>
      <Loaded query={scale}>{(found) => <Autoscaling scale={found} />}</Loaded>
    </>
  );
}

function Totals({ cost }: { cost: Schemas["CostView"] }): ReactNode {
  const saved = cost.always_on_microdollars - cost.rented_microdollars;
  return (
    <div className="stats">
      <Stat label="Spend" value={dollars(cost.rented_microdollars + cost.owned_microdollars)}>
        <span className="muted">
          {dollars(cost.rented_microdollars)} cloud, {dollars(cost.owned_microdollars)} own machines
        </span>
      </Stat>
      <Stat label="Idle machines" value={dollars(cost.idle_microdollars)}>
        <span className="muted">And {dollars(cost.gpu_idle_microdollars ?? 0)} for allocated but idle GPUs</span>
      </Stat>
      <Stat label="Lost work" value={dollars(cost.wasted_microdollars)}>
        <span className="muted">Failed or lost attempts, since their last checkpoint</span>
      </Stat>
      <Stat label="Saved against always-on" value={dollars(Math.max(0, saved))}>
        <span className="muted">{capitalized(cost.always_on_reckoning)}</span>
      </Stat>
    </div>
  );
}

function Spend({ title, lines }: { title: string; lines: Schemas["CostLine"][] }): ReactNode {
  const max = Math.max(...lines.map((line) => line.microdollars));
  return (
    <Card title={title}>
      {lines.length === 0 && <Empty title="Nothing ran in this period" />}
      {lines.map(({ key, microdollars, held_ms }) => (
        <Meter
          key={key}
          label={key}
          value={microdollars}
          max={max}
          text={`${dollars(microdollars)} for ${duration(held_ms)}`}
        />
      ))}
    </Card>
  );
}

function Autoscaling({ scale }: { scale: Schemas["ScaleView"] }): ReactNode {
  const { policy, instances, paused } = scale;
  const denial = useDenial()("admin");
  const past = useQuery({
    queryKey: ["scale-history", instances.length],
    queryFn: () => body(api.GET("/api/v1/scale/history")),
  }).data?.instances.filter((one) => instances.every(({ id }) => id !== one.id));
  if (scale.providers.length === 0 && instances.length === 0 && !past?.length) {
    return (
      <Card title="Autoscaling">
        <Empty title="No cloud provider is configured">
          With one, muster starts machines when experiments wait, and stops them when they are idle.
        </Empty>
      </Card>
    );
  }
  const budget = (label: string, spent: number, limit?: number | null) => (
    <Meter
      label={label}
      value={limit ? spent : 0}
      max={limit ?? 0}
      text={limit ? `${dollars(spent)} of ${dollars(limit)}` : `${dollars(spent)}, no limit`}
    />
  );
  const hourly = instances.reduce((sum, one) => sum + one.price_microdollars_per_hour, 0);
  const toggle = () => api.POST("/api/v1/scale/pause", { body: { reason: paused ? null : "paused in the web UI" } });
  return (
    <>
      <Card
        title="Budgets"
        badge={paused ? <Badge word="paused" /> : <span className="muted">{capitalized(scale.demand)}</span>}
        actions={<Action label={paused ? "Resume autoscaling" : "Pause autoscaling"} denial={denial} run={toggle} />}
      >
        <div className="stats">
          <Meter
            label="Instances"
            value={instances.length}
            max={policy.max_instances ?? 0}
            text={`${instances.length} of ${policy.max_instances ?? 0}`}
          />
          {budget("Per hour", hourly, policy.max_microdollars_per_hour)}
          {budget("Today", scale.today_microdollars, policy.max_microdollars_per_day)}
          {budget("This month", scale.month_microdollars, policy.max_microdollars_per_month)}
        </div>
      </Card>
      <Card title="Instances">
        <Table
          label="Instances"
          rows={[...instances, ...(past ?? []).toSorted((one, other) => other.requested_at - one.requested_at)]}
          empty="No instances have been started"
          columns={[
            ["Instance", (one) => one.node || one.id],
            ["State", (one) => <Badge word={one.phase} />],
            ["Type", (one) => `${one.offer}${one.spot ? " (spot)" : ""}`],
            ["Requested", (one) => <Ago at={one.requested_at} />],
            ["Started because", (one) => one.reason, "wrap"],
            ["Status", (one) => one.why, "wrap"],
            ["Per hour", (one) => dollars(one.price_microdollars_per_hour), "number"],
            ["Cost", (one) => dollars(one.cost_microdollars), "number"],
          ]}
        />
      </Card>
    </>
  );
}
