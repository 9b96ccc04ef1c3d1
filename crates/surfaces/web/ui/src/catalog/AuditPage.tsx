import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body, type Schemas } from "../api/client";
import { SLOW } from "../api/queries";
import { ExperimentLink, PageHeader } from "../components/layout";
import { Loaded } from "../components/states";
import { Table } from "../components/Table";
import { date } from "../format";
import { useView } from "../shell/url";

const LIMIT = 1000;
const FILTERS = [
  ["by", "User or node"],
  ["experiment", "Experiment id"],
  ["action", "Action, such as experiment-submitted"],
] as const;

export function AuditTable({ entries }: { entries: Schemas["LedgerEntryView"][] }): ReactNode {
  return (
    <div className="card">
      <Table
        label="Audit log"
        rows={entries.toSorted((one, other) => other.sequence - one.sequence)}
        empty="No entries"
        columns={[
          ["Time", (one) => date(one.at)],
          ["Author", (one) => one.author],
          ["Action", (one) => <span className="badge">{one.action}</span>],
          ["Experiment", (one) => one.experiment && <ExperimentLink id={one.experiment} />],
          ["Detail", (one) => one.detail, "wrap"],
        ]}
      />
    </div>
  );
}

export function AuditPage(): ReactNode {
  const [params, change] = useView();
  const query = { limit: LIMIT, ...Object.fromEntries(FILTERS.map(([name]) => [name, params.get(name) ?? undefined])) };
  const entries = useQuery({
    queryKey: ["audit", query],
    queryFn: () => body(api.GET("/api/v1/ledger", { params: { query } })),
    placeholderData: keepPreviousData,
    refetchInterval: SLOW,
  });
  const apply = (form: FormData) =>
    change(Object.fromEntries(FILTERS.map(([name]) => [name, String(form.get(name)).trim()])));
  return (
    <>
      <PageHeader title="Audit log" />
      <form className="toolbar" action={apply} key={params.toString()}>
        {FILTERS.map(([name, label]) => (
          <input
            key={name}
            type="search"
            name={name}
            aria-label={label}
            placeholder={label}
            defaultValue={params.get(name) ?? ""}
          />
        ))}
        <button>Filter</button>
      </form>
      <Loaded query={entries}>{(found) => <AuditTable entries={found} />}</Loaded>
      <p className="muted">
        This page shows the newest {LIMIT.toLocaleString()} matches. <code>muster audit verify</code> checks the hash
        chain.
      </p>
    </>
  );
}
