import { useMemo, useState, type ReactNode } from "react";
import type { Schemas } from "../api/client";
import { Chart } from "../charts/Chart";
import { color, type Range } from "../charts/series";
import { Card, Toggle } from "../components/layout";
import { Note, Warnings } from "../components/states";
import { Table, type Column } from "../components/Table";
import { count, number } from "../format";
import { money, wait } from "./amounts";
import { Tradeoff } from "./Tradeoff";

type Plan = Schemas["PlanView"];
type Option = Schemas["PlanOption"];
/** The record has only some of an option's figures. */
type Row = Pick<Option, "name" | "wait_mean_seconds" | "wait_p95_seconds"> & Partial<Option>;

const MOST_ROWS = 8;
const WAITS: Column<Pick<Option, "wait_mean_seconds" | "wait_p95_seconds">>[] = [
  ["Mean wait", (row) => wait(row.wait_mean_seconds), "number"],
  ["95th percentile", (row) => wait(row.wait_p95_seconds), "number"],
];

function optional(value: number | null | undefined, format: (value: number) => string): string {
  return typeof value === "number" ? format(value) : "";
}

export function PlanResult({ plan }: { plan: Plan }): ReactNode {
  const [first = "", ...rest] = plan.recommendation;
  const rivals = plan.options.filter((option) => option.growth === plan.growth);
  const [showsAll, setShowsAll] = useState(false);
  const isLong = plan.options.length > MOST_ROWS;
  const shown = plan.options.filter(
    (option, index) => showsAll || !isLong || index === 0 || option.on_frontier || option.name === plan.name,
  );
  const actual: Row[] = plan.actual
    ? [{ ...plan.actual, name: "what happened", cost_per_year_dollars: plan.actual.cost_per_year_dollars ?? undefined }]
    : [];
  return (
    <>
      <Note tone={plan.meets_target ? "good" : "warn"} title={first}>
        {rest.map((sentence) => (
          <p key={sentence}>{sentence}</p>
        ))}
      </Note>
      <Warnings texts={plan.warnings} />
      <Card
        title={`${plan.title}: ${count(plan.jobs, "job")}`}
        actions={
          isLong && (
            <Toggle label="Include options that cost more and are slower" checked={showsAll} onChange={setShowsAll} />
          )
        }
      >
        <Table<Row>
          label="Options"
          rows={[...actual, ...shown]}
          empty="No options"
          columns={[
            ["Option", (row) => (row.name === plan.name ? <strong>{row.name}</strong> : row.name)],
            ["Cost per year", (row) => optional(row.cost_per_year_dollars, money), "number"],
            ...WAITS,
            ["Utilization", (row) => optional(row.utilization, (share) => `${Math.round(share * 100)}%`), "number"],
            [
              "Jobs not run",
              (row) => optional(row.unfit_jobs, (unfit) => number(unfit + (row.unfinished_jobs ?? 0))),
              "number",
            ],
            ["Breaks even", (row) => optional(row.break_even_month, (month) => `month ${month}`), "number"],
          ]}
        />
      </Card>
      <div className="charts">
        {rivals.length > 1 && <Tradeoff options={rivals} chosen={plan.name} target={plan.target_wait_p95_seconds} />}
        <Timeline plan={plan} />
      </div>
      <div className="columns">
        <Waits heading="Queue" rows={plan.by_queue} />
        <Waits heading="User" rows={plan.by_user} />
      </div>
      <Card title="Assumptions">
        <ul className="assumptions">
          {plan.assumptions.map((line) => (
            <li key={line}>{line}</li>
          ))}
          {plan.seeds > 1 && (
            <li>
              Figures are means of {plan.seeds} seeds. The recommended option costs{" "}
              {plan.cost_per_year_range_dollars.map(money).join(" to ")} a year across them.
            </li>
          )}
        </ul>
      </Card>
    </>
  );
}

function Timeline({ plan }: { plan: Plan }): ReactNode {
  const [range, setRange] = useState<Range>();
  const lines = useMemo(() => {
    const x = plan.timeline.map((point) => point.seconds);
    return [
      { label: "allocated", color: color(0), x, y: plan.timeline.map((point) => point.allocated) },
      { label: "paid for", color: color(1), x, y: plan.timeline.map((point) => point.capacity) },
    ];
  }, [plan]);
  const title = `${plan.unit === "GPUs" ? "GPUs" : "Cores"} of "${plan.name}"`;
  return <Chart title={title} lines={lines} axis="time" unit={number} range={range} onZoom={setRange} height={260} />;
}

function Waits({ heading, rows }: { heading: string; rows: Schemas["PlanWaits"][] }): ReactNode {
  const title = `Waits by ${heading.toLowerCase()}`;
  return (
    <Card title={title}>
      <Table<Schemas["PlanWaits"]>
        label={title}
        rows={rows}
        empty="No jobs"
        columns={[[heading, (row) => row.name], ["Jobs", (row) => number(row.jobs), "number"], ...WAITS]}
      />
    </Card>
  );
}
