// Actions that the list and the page of one experiment share.

import type { ReactNode } from "react";
import { join, split } from "shlex";
import { navigate } from "wouter/use-browser-location";
import { api, body, byId, type Detail, type Schemas, type Summary } from "../api/client";
import { useDenial, useQueues } from "../api/queries";
import { Action, type Form } from "../components/Action";
import { count } from "../format";

const GIB = 2 ** 30;

function pair(text: string): [string, string] {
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

function requestOf({ text }: Form, original?: Detail): Schemas["SubmitRequest"] {
  const before = original?.resources;
  // Unchanged amounts are left out, so that they keep their exact value and their defaults.
  const amount = (name: string, unit: number, was?: number | null) =>
    text(name) === "" || Number(text(name)) === (was ?? NaN) / unit ? undefined : Math.round(Number(text(name)) * unit);
  const edited = original?.options?.parameters?.map(([name], index) => [name, text(`parameter-${index}`)]);
  return {
    name: text("name"),
    queue: text("queue"),
    command: split(text("command")),
    parameters: edited as [string, string][] | undefined,
    resources: {
      gpu_milli: amount("gpus", 1000, before?.gpu_milli),
      cpu_milli: amount("cpus", 1000, before?.cpu_milli),
      memory_bytes: amount("memory", GIB, before?.memory_bytes),
    },
  };
}

function Amount(props: { label: string; name: string; value?: number | null; unit: number }): ReactNode {
  const { value, unit } = props;
  return (
    <label>
      {props.label}
      <input name={props.name} type="number" min={0} step="any" defaultValue={value ? value / unit : undefined} />
    </label>
  );
}

function SubmitFields({ original }: { original?: Detail }): ReactNode {
  const queue = original?.summary.queue || "default";
  const queues = new Set([queue, ...(useQueues().data ?? []).map((one) => one.name)]);
  return (
    <>
      <label>
        Name
        <input name="name" defaultValue={original?.summary.name} />
      </label>
      <label>
        Command
        <textarea name="command" className="mono" required defaultValue={original && join(original.command)} />
      </label>
      {original?.options?.parameters?.map(([name, value], index) => (
        <label key={name}>
          Parameter {name}
          <input name={`parameter-${index}`} className="mono" defaultValue={value} />
        </label>
      ))}
      <div className="fields">
        <Amount label="GPUs" name="gpus" value={original?.resources.gpu_milli} unit={1000} />
        <Amount label="CPUs" name="cpus" value={original?.resources.cpu_milli} unit={1000} />
        <Amount label="Memory, GiB" name="memory" value={original?.resources.memory_bytes} unit={GIB} />
        <label>
          Queue
          <select name="queue">
            {[...queues].map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      </div>
    </>
  );
}

/** Submits a command, or a copy of `original` with its code and packages. */
export function SubmitAction({ original }: { original?: Detail }): ReactNode {
  const run = async (form: Form) => {
    const request = { body: requestOf(form, original), headers: form.headers };
    const { id } = await body(
      original
        ? api.POST("/api/v1/experiments/{id}/clone", { ...byId(original.summary.id), ...request })
        : api.POST("/api/v1/experiments", request),
    );
    navigate(`/experiments/${id}`);
  };
  return (
    <Action
      label={original ? "Clone" : "Submit"}
      title={original ? "Clone with changes" : "Submit a command"}
      className={original ? undefined : "primary"}
      denial={useDenial()("member")}
      run={run}
    >
      {!original && (
        <p className="muted">
          The command starts in an empty directory. To run your code, use <code>muster run</code> or clone an
          experiment.
        </p>
      )}
      <SubmitFields original={original} />
    </Action>
  );
}
