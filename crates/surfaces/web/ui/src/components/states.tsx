// Loading, empty and failed content.

import type { ReactNode } from "react";
import { ApiError } from "../api/client";
import { capitalized } from "../format";

export function Note(props: {
  tone: "bad" | "warn" | "info" | "good";
  title: string;
  children?: ReactNode;
}): ReactNode {
  return (
    <div className={`note ${props.tone}`} role={props.tone === "bad" ? "alert" : "status"}>
      <strong>{props.title}</strong>
      {props.children}
    </div>
  );
}

export function Warnings({ texts }: { texts?: string[] }): ReactNode {
  return texts?.map((text) => <Note key={text} tone="warn" title={capitalized(text)} />);
}

export function ErrorNote({ error }: { error: Error }): ReactNode {
  return (
    <Note tone="bad" title={capitalized(error.message)}>
      {error instanceof ApiError && error.hint && <p>{capitalized(error.hint)}</p>}
    </Note>
  );
}

export function Empty({ title, children }: { title: string; children?: ReactNode }): ReactNode {
  return (
    <div className="empty">
      <strong>{title}</strong>
      {children && <div>{children}</div>}
    </div>
  );
}

export function Loading(): ReactNode {
  return <div className="loading" role="progressbar" aria-label="Loading" />;
}

/** Data that was read once stays on the page when a later read fails. */
export function Loaded<T>(props: {
  query: { data?: T; error: Error | null };
  children: (data: T) => ReactNode;
}): ReactNode {
  const { data, error } = props.query;
  if (data !== undefined) return props.children(data);
  return error ? <ErrorNote error={error} /> : <Loading />;
}
