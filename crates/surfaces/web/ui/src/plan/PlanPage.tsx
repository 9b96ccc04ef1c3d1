import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body, type Schemas } from "../api/client";
import { PageHeader } from "../components/layout";
import { Empty, ErrorNote, Loading } from "../components/states";
import { useView } from "../shell/url";
import { PlanResult } from "./PlanResult";

/** The name in the URL, the label and the placeholder of each text field. */
const FIELDS = [
  ["since", "History", "30d"],
  ["growth", "Growth factor", "1"],
  ["add", "Add machines", "such as 2x8xH100"],
  ["max_per_day", "Cloud budget per day, $", "as today"],
  ["wait_p95", "95% start within", "15m"],
  ["buy", "The search may buy", "such as 8xL40S"],
] as const;

function requestOf(params: URLSearchParams): Schemas["PlanRequest"] {
  const text = (name: string) => params.get(name) ?? undefined;
  const list = (name: string) => (text(name) ?? "").split(/[\s,]+/).filter(Boolean);
  const search = params.get("run") === "search";
  return {
    since: text("since"),
    growth: params.has("growth") ? Number(text("growth")) : undefined,
    add: list("add"),
    max_per_day: text("max_per_day"),
    wait_p95: text("wait_p95"),
    buy: search ? list("buy") : [],
    search,
  };
}

export function PlanPage(): ReactNode {
  const [params, change] = useView();
  const request = requestOf(params);
  const plan = useQuery({
    queryKey: ["plan", request],
    queryFn: ({ signal }) =>
      body(api.POST("/api/v1/what-if", { body: request, signal })) as Promise<Schemas["PlanView"]>,
    enabled: params.has("run"),
    // A simulation is expensive, so it runs only when asked for.
    staleTime: Infinity,
    gcTime: 0,
    retry: false,
  });
  return (
    <>
      <PageHeader title="Plan" />
      <form
        className="card plan-form"
        onSubmit={(event) => {
          event.preventDefault();
          const data = new FormData(event.currentTarget, (event.nativeEvent as SubmitEvent).submitter);
          const values = [...data].map(([name, value]) => [name, String(value).trim()] as const);
          if (values.every(([name, value]) => (params.get(name) ?? "") === value)) void plan.refetch();
          else change(Object.fromEntries(values));
        }}
      >
        <div className="fields">
          {FIELDS.map(([name, label, placeholder]) => (
            <label key={name}>
              {label}
              <input
                name={name}
                placeholder={placeholder}
                defaultValue={params.get(name) ?? ""}
                {...(name === "growth" && { type: "number", min: 0.01, max: 100, step: "any" })}
              />
            </label>
          ))}
        </div>
        <div className="buttons">
          <button className="primary" name="run" value="replay">
            Simulate
          </button>
          <button name="run" value="search">
            Find the cheapest mix
          </button>
        </div>
      </form>
      {plan.isFetching ? (
        <Loading />
      ) : plan.error ? (
        <ErrorNote error={plan.error} />
      ) : plan.data ? (
        <PlanResult plan={plan.data} />
      ) : (
        <Empty title="Buy more machines, or rent?">
          Replay this cluster&apos;s history with other machines, budgets or load, and compare cost and waits.
        </Empty>
      )}
    </>
  );
}
