// Follows the console of an experiment.

import Anser from "anser";
import { EventSource } from "eventsource";
import { useEffect, useState } from "react";
import { ApiError, authorizedFetch, type Schemas } from "../api/client";

/** The page keeps this many of the last lines. */
export const MAX_LINES = 100_000;

export interface LogLine {
  at: number;
  text: string;
  stream: string;
  rank?: number | null;
}

type Item = Schemas["LogItem"];

/** Joins chunks into lines. A carriage return replaces the line, as it does in a terminal. */
class Lines {
  all: LogLine[] = [];
  private open = new Map<string, { line: LogLine; raw: string }>();

  add({ at, text, stream, rank, attempt }: Extract<Item, { type: "console" }>): void {
    const key = `${attempt}/${rank}/${stream}`;
    for (const piece of text.split(/(?<=\n)/)) {
      const open = this.open.get(key);
      const line = open?.line ?? { at, text: "", stream, rank };
      if (!open) this.all.push(line);
      const raw = ((open?.raw ?? "") + piece).replace(/^.*\r(?=[^\r\n])/s, "");
      line.text = Anser.ansiToText(raw.trimEnd());
      if (piece.endsWith("\n")) this.open.delete(key);
      else this.open.set(key, { line, raw });
    }
  }

  last(): LogLine[] {
    this.all.splice(0, this.all.length - MAX_LINES);
    return [...this.all];
  }
}

export function useLog(id: string, attempt: string): { data?: LogLine[]; error: Error | null } {
  const [state, setState] = useState<{ data?: LogLine[]; error: Error | null }>({ error: null });
  useEffect(() => {
    const lines = new Lines();
    let timer: number | undefined;
    const show = () => {
      timer ??= setTimeout(() => {
        timer = undefined;
        setState({ data: lines.last(), error: null });
      }, 100);
    };
    const query = new URLSearchParams({ tail: String(MAX_LINES), ...(attempt && { attempt }) });
    // The library reconnects after a failure, and continues after the last event.
    const source = new EventSource(`/api/v1/experiments/${id}/logs?${query}`, {
      fetch: (url, init) =>
        authorizedFetch(new Request(url, init as RequestInit)).catch((error: unknown) => {
          if (error instanceof ApiError) setState((before) => ({ ...before, error }));
          throw error;
        }),
    });
    source.addEventListener("open", show);
    source.addEventListener("console", (event) => {
      const item = JSON.parse(event.data as string) as Extract<Item, { type: "console" }>;
      if (!attempt || item.attempt === Number(attempt)) lines.add(item);
      show();
    });
    source.addEventListener("gap", () => {
      lines.all.push({ at: lines.all.at(-1)?.at ?? 0, text: "muster: some output was dropped here", stream: "stderr" });
    });
    source.addEventListener("end", () => source.close());
    return () => {
      source.close();
      clearTimeout(timer);
    };
  }, [id, attempt]);
  return state;
}
