import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body, byId, isLive, type Detail } from "../api/client";
import { useDenial } from "../api/queries";
import { Action, type Form } from "../components/Action";
import { StopAction, TagAction } from "../experiments/actions";
import { openSubmitted, SubmitAction } from "../experiments/submit";

export function Actions({ detail }: { detail: Detail }): ReactNode {
  const { id, state, user } = detail.summary;
  const denial = useDenial();
  // A run that a client only tracked has nothing that muster could start.
  const isScheduled = detail.command.length > 0;
  const rerun = (tab: string) => async (form: Form) => {
    const again = await body(
      api.POST("/api/v1/experiments/{id}/rerun", { ...byId(id), body: {}, headers: form.headers }),
    );
    await openSubmitted(again, detail.summary.project, tab);
  };
  const migrate = ({ text }: Form) =>
    api.POST("/api/v1/experiments/{id}/migrate", {
      ...byId(id),
      body: { to: text("to") || undefined, restart: text("restart") === "on" },
    });
  return (
    <>
      <TagAction targets={[detail.summary]} />
      {isScheduled && <SubmitAction original={detail} />}
      {isScheduled && !isLive(state) && <Action label="Rerun" denial={denial("member")} run={rerun("")} />}
      {isScheduled && state === "finished" && (
        <Action label="Verify" title="Verify this result?" denial={denial("member")} run={rerun("verification")}>
          <p>muster runs the experiment again, and compares its metrics and outputs in a signed report.</p>
        </Action>
      )}
      {isScheduled && state === "running" && (
        <Action label="Migrate" title="Migrate to another node" denial={denial("member", user)} run={migrate}>
          <MigrateFields detail={detail} />
        </Action>
      )}
      {isLive(state) && <StopAction targets={[detail.summary]} />}
    </>
  );
}

function MigrateFields({ detail }: { detail: Detail }): ReactNode {
  const nodes = useQuery({ queryKey: ["nodes"], queryFn: () => body(api.GET("/api/v1/nodes")) }).data?.nodes ?? [];
  const others = nodes.filter((node) => node.takes_work && detail.summary.nodes.every(({ id }) => id !== node.id));
  return (
    <>
      <label>
        Node
        <select name="to">
          <option value="">Any other node</option>
          {others.map((node) => (
            <option key={node.id} value={node.id}>
              {node.name}
            </option>
          ))}
        </select>
      </label>
      {detail.checkpoint_directory ? (
        <p>The job resumes from its latest checkpoint.</p>
      ) : (
        <label className="inline">
          <input type="checkbox" name="restart" required /> It has no checkpoints: start again from the beginning
        </label>
      )}
    </>
  );
}
