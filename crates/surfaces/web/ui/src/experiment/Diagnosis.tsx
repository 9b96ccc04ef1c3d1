import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { isLive, type Detail, type Schemas } from "../api/client";
import { whyOf } from "../api/queries";
import { Note, Warnings } from "../components/states";
import { capitalized } from "../format";

/** Evidence that the state and the charts already show. */
const SHOWN_ELSEWHERE = /^the (command ended|log has warnings)/;

/** The files that the last attempt did not keep, which every tab of an ended experiment names. */
export function droppedFiles({ attempts, summary }: Detail): string[] {
  return isLive(summary.state) ? [] : (attempts.at(-1)?.outputs.flatMap((kept) => kept.left_out) ?? []);
}

/** Why the experiment failed or waits, and what is wrong while it runs. */
export function Diagnosis({ detail }: { detail: Detail }): ReactNode {
  const { id, state, reason } = detail.summary;
  const isWatched = isLive(state) && detail.command.length > 0;
  const why = useQuery({ ...whyOf(id), enabled: isWatched }).data;
  const { cause } = detail;
  if (isWatched) {
    return (
      <>
        {state === "queued" && <Waiting reason={reason} why={why} />}
        <Findings findings={why?.findings} />
        <Warnings texts={why?.warnings} />
      </>
    );
  }
  const evidence = state === "finished" ? (cause?.evidence ?? []) : [];
  const notices = [
    ...evidence.filter((text) => !SHOWN_ELSEWHERE.test(text)),
    ...droppedFiles(detail).map((text) => `Not kept: ${text}`),
  ];
  return (
    <>
      {cause && state !== "finished" && (
        <Note tone={state === "stopped" ? "info" : "bad"} title={capitalized(cause.text)}>
          {cause.evidence.length > 0 && <pre className="evidence">{cause.evidence.join("\n")}</pre>}
          {cause.advice.map((text) => (
            <p key={text}>{capitalized(text)}</p>
          ))}
        </Note>
      )}
      {notices.length > 0 && (
        <Note tone="warn" title="Check these results">
          {notices.map((text) => (
            <p key={text}>{capitalized(text)}</p>
          ))}
        </Note>
      )}
      <Findings findings={cause?.findings} />
    </>
  );
}

function Waiting({ reason, why }: { reason: string; why?: Schemas["WhyView"] }): ReactNode {
  return (
    <Note tone="warn" title={capitalized(why?.summary ?? reason)}>
      {why?.estimate && <p>Estimated start: {why.estimate}</p>}
      {why?.renting && <p>{capitalized(why.renting)}</p>}
      {why?.nodes.slice(0, 8).map(({ node, verdict, reasons }) => (
        <p key={node.id}>
          <b>{node.name}:</b> {reasons.join("; ") || verdict}
        </p>
      ))}
    </Note>
  );
}

function Findings({ findings }: { findings?: Schemas["FindingView"][] }): ReactNode {
  return findings?.map(({ text, evidence, advice }) => (
    <Note key={text} tone="warn" title={capitalized(text)}>
      <p>{capitalized(evidence)}</p>
      <p>{capitalized(advice)}</p>
    </Note>
  ));
}
