// Actions that the list and the page of one experiment share.

import type { ReactNode } from "react";
import { api, byId, type Summary } from "../api/client";
import { useDenial } from "../api/queries";
import { Action, type Form } from "../components/Action";
import { count } from "../format";

export function pair(text: string): [string, string] {
  const [name = "", ...rest] = text.split("=");
  return [name.trim(), rest.join("=")];
}

function named(targets: Summary[]): string {
  return targets.length === 1 ? (targets[0] as Summary).name : count(targets.length, "experiment");
}

function useOwnerDenial(targets: Summary[]): string | undefined {
  const denial = useDenial();
  return targets.map((one) => denial("member", one.user)).find(Boolean);
}

export function StopAction({ targets }: { targets: Summary[] }): ReactNode {
  const run = async () => {
    for (const { id } of targets) await api.POST("/api/v1/experiments/{id}/stop", byId(id));
  };
  return (
    <Action
      label="Stop"
      title={`Stop ${named(targets)}?`}
      className="danger"
      denial={useOwnerDenial(targets)}
      run={run}
    >
      <p>A running job gets SIGTERM, and is killed after its grace period. Its logs and outputs are kept.</p>
    </Action>
  );
}

export function TagAction({ targets }: { targets: Summary[] }): ReactNode {
  const run = async ({ text }: Form) => {
    const items = (name: string) =>
      text(name)
        .split(",")
        .filter((item) => item.trim())
        .map(pair);
    const tags = Object.fromEntries([...items("add"), ...items("remove").map(([name]) => [name, null] as const)]);
    for (const { id } of targets) await api.POST("/api/v1/experiments/{id}/edit", { ...byId(id), body: { tags } });
  };
  return (
    <Action label="Tag" title={`Tag ${named(targets)}`} denial={useOwnerDenial(targets)} run={run}>
      <label>
        Tags to add
        <input name="add" placeholder="baseline, site=b" />
      </label>
      <label>
        Tags to remove
        <input name="remove" />
      </label>
    </Action>
  );
}
