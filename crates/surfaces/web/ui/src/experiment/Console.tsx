import { useVirtualizer } from "@tanstack/react-virtual";
import { useLayoutEffect, useMemo, useRef, useState, type ReactNode } from "react";
import { isLive, type Detail } from "../api/client";
import { contains, Search, Select, Toggle } from "../components/layout";
import { Empty, Loaded } from "../components/states";
import { count } from "../format";
import { useView } from "../shell/url";
import { MAX_LINES, useLog, type LogLine } from "./log";

export function Console({ detail }: { detail: Detail }): ReactNode {
  const [params, change] = useView();
  const [text, attempt] = [params.get("find") ?? "", params.get("attempt") ?? ""];
  const [showsTimes, setShowsTimes] = useState(false);
  const log = useLog(detail.summary.id, attempt);
  const lines = useMemo(
    () => (text ? log.data?.filter((line) => contains(line.text, text)) : log.data) ?? [],
    [log.data, text],
  );
  return (
    <>
      <div className="toolbar">
        <Search label="Search the console" value={text} onChange={(find) => change({ find })} />
        {detail.attempts.length > 1 && (
          <Select
            label="Attempt"
            value={attempt}
            options={[
              ["", "Latest attempt"],
              ...detail.attempts.map(({ number: n }) => [`${n}`, `Attempt ${n}`] as const),
            ]}
            onChange={(value) => change({ attempt: value })}
          />
        )}
        <Toggle label="Timestamps" checked={showsTimes} onChange={setShowsTimes} />
        <span className="muted">
          {count(lines.length, "line")}
          {log.data?.length === MAX_LINES && "; use `muster logs` for earlier ones"}
        </span>
      </div>
      <Loaded query={log}>
        {() =>
          lines.length > 0 ? (
            <LineList lines={lines} showsTimes={showsTimes} />
          ) : (
            <Empty title={text ? "No lines match" : isLive(detail.summary.state) ? "No output yet" : "No output"} />
          )
        }
      </Loaded>
    </>
  );
}

/** Stays at the end unless the user has scrolled up. */
function LineList({ lines, showsTimes }: { lines: LogLine[]; showsTimes: boolean }): ReactNode {
  const scroller = useRef<HTMLDivElement>(null);
  const follows = useRef(true);
  const virtual = useVirtualizer({
    count: lines.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => 20,
    overscan: 40,
  });
  useLayoutEffect(() => {
    if (follows.current) scroller.current?.scrollTo({ top: scroller.current.scrollHeight });
  }, [lines]);
  return (
    <div
      className="console"
      ref={scroller}
      role="log"
      aria-label="Console output"
      aria-live="off"
      tabIndex={0}
      onScroll={({ currentTarget: box }) => {
        follows.current = box.scrollTop + box.clientHeight > box.scrollHeight - 30;
      }}
    >
      <div style={{ height: virtual.getTotalSize() }}>
        {virtual.getVirtualItems().map(({ index, start }) => {
          const { at, text, stream, rank } = lines[index] as LogLine;
          return (
            <div key={index} className={stream === "stderr" ? "stderr" : undefined} style={{ top: start }}>
              {showsTimes && <time>{new Date(at).toLocaleTimeString()} </time>}
              {typeof rank === "number" && <time>[{rank}] </time>}
              {text}
            </div>
          );
        })}
      </div>
    </div>
  );
}
