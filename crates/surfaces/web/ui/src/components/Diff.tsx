import type { ReactNode } from "react";

const MAX_LINES = 5000;

function kind(line: string): string | undefined {
  if (/^(diff |index |--- |\+\+\+ |@@)/.test(line)) return "hunk";
  return { "+": "added", "-": "removed" }[line.charAt(0)];
}

export function Diff({ text }: { text: string }): ReactNode {
  const lines = text.trimEnd().split("\n");
  return (
    <pre className="code diff" tabIndex={0}>
      {lines.slice(0, MAX_LINES).map((line, index) => (
        <span key={index} className={kind(line)}>
          {line + "\n"}
        </span>
      ))}
      {lines.length > MAX_LINES && <span className="hunk">{lines.length - MAX_LINES} more lines are not shown</span>}
    </pre>
  );
}
