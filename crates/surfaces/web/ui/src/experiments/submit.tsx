// Submits a command or a copy of an experiment.

import type { ReactNode } from "react";
import { join, split } from "shlex";
import { navigate, useHistoryState } from "wouter/use-browser-location";
import { api, body, byId, type Detail, type Schemas } from "../api/client";
import { useDenial, useQueues } from "../api/queries";
import { Action, type Form } from "../components/Action";
import { pair } from "./actions";

const GIB = 2 ** 30;

/** Puts a new experiment into `project`, and opens its page with the warnings of the submission. */
export async function openSubmitted(reply: Schemas["SubmitReply"], project?: string, tab = ""): Promise<void> {
  const { id, warnings } = reply;
  if (project) await api.POST("/api/v1/experiments/{id}/edit", { ...byId(id), body: { project } });
  navigate(`/experiments/${id}/${tab}`, { state: { warnings } });
}

export function useSubmissionWarnings(): string[] | undefined {
  return useHistoryState<{ warnings?: string[] } | null>()?.warnings;
}

/** Only the changed ones, because a given parameter overrides the value in the command. */
function editedParameters({ exact }: Form, original?: Detail): [string, string][] | undefined {
  return original?.options?.parameters?.flatMap(([name, was], index): [string, string][] => {
    const value = exact(`parameter-${index}`);
    // An input drops line breaks.
    return value === String(was).replace(/[\r\n]/g, "") ? [] : [[String(name), value]];
  });
}

function requestOf(form: Form, original?: Detail): Schemas["SubmitRequest"] {
  const { text } = form;
  const before = original?.resources;
  // Unchanged amounts are left out, so that they keep their exact value and their defaults.
  const amount = (name: string, unit: number, was?: number | null) =>
    text(name) === "" || Number(text(name)) === (was ?? NaN) / unit ? undefined : Math.round(Number(text(name)) * unit);
  // A text area changes line endings, so a word that differs only in those is the original's.
  const plain = (word: string) => word.replace(/\r\n?/g, "\n");
  const words = split(text("command")).map(
    (word) => original?.command.find((was) => plain(was) === plain(word)) ?? word,
  );
  const program = Math.max(
    0,
    words.findIndex((word) => !/^\w+=/.test(word)),
  );
  return {
    name: text("name"),
    queue: text("queue"),
    command: words.slice(program),
    variables: words.slice(0, program).map(pair),
    parameters: editedParameters(form, original),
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
        Project
        <input name="project" defaultValue={original?.summary.project} />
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
    const reply = await body(
      original
        ? api.POST("/api/v1/experiments/{id}/clone", { ...byId(original.summary.id), ...request })
        : api.POST("/api/v1/experiments", request),
    );
    await openSubmitted(reply, form.text("project"));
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
