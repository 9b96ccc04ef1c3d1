// Small building blocks of the pages.

import { useEffect, type ReactNode } from "react";
import { Link } from "wouter";
import { ago, date } from "../format";

export function PageHeader(props: { title: string; badge?: ReactNode; children?: ReactNode }): ReactNode {
  const { title } = props;
  useEffect(() => {
    document.title = `${title} · muster`;
  }, [title]);
  return (
    <div className="page-header">
      <h1>{title}</h1>
      {props.badge}
      <div className="buttons">{props.children}</div>
    </div>
  );
}

export function Card(props: { title: string; badge?: ReactNode; actions?: ReactNode; children: ReactNode }): ReactNode {
  return (
    <section className="card">
      <div className="card-header">
        <h2>{props.title}</h2>
        {props.badge}
        <div className="buttons">{props.actions}</div>
      </div>
      {props.children}
    </section>
  );
}

const TONES: Record<string, string[]> = {
  good: ["finished", "live", "joined", "leader"],
  info: ["running", "placed", "launching", "booted", "requested"],
  warn: ["queued", "stopping", "suspect", "draining", "paused", "terminating"],
  bad: ["failed", "lost", "unknown"],
};

export function Badge({ word }: { word: string }): ReactNode {
  const tone = Object.keys(TONES).find((name) => TONES[name]?.includes(word)) ?? "";
  return <span className={`badge ${tone}`}>{word}</span>;
}

export function Tags({ tags }: { tags?: Record<string, string> }): ReactNode {
  const own = Object.entries(tags ?? {}).filter(([name]) => !name.startsWith("mlflow."));
  return own.map(([name, value]) => (
    <span key={name} className="tag">
      {value ? `${name}=${value}` : name}
    </span>
  ));
}

/** Rows whose value is empty are left out. */
export function Facts({ rows }: { rows: readonly (readonly [string, ReactNode])[] }): ReactNode {
  return (
    <dl className="facts">
      {rows.map(
        ([name, value]) =>
          (value || value === 0) && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

export function Stat({ label, value, children }: { label: string; value: ReactNode; children?: ReactNode }): ReactNode {
  return (
    <div className="card stat">
      <span className="muted">{label}</span>
      <strong>{value}</strong>
      {children}
    </div>
  );
}

export function Meter(props: { label: string; value: number; max: number; text: string }): ReactNode {
  const percent = Math.min(100, (100 * props.value) / (props.max || 1));
  return (
    <div className="meter">
      <span>{props.label}</span>
      <span className="muted">{props.text}</span>
      <div>
        <i style={{ width: `${percent}%` }} />
      </div>
    </div>
  );
}

export function Ago({ at }: { at: number }): ReactNode {
  return <time title={date(at)}>{ago(at)}</time>;
}

export function ExperimentLink({ id, name }: { id: string; name?: string }): ReactNode {
  return (
    <Link href={`/experiments/${id}`} className={name ? undefined : "mono"}>
      {name ?? id}
    </Link>
  );
}

export function Select(props: {
  label: string;
  value: string;
  options: readonly (readonly [string, string])[];
  onChange: (value: string) => void;
}): ReactNode {
  const isListed = props.options.some(([value]) => value === props.value);
  return (
    <select aria-label={props.label} value={props.value} onChange={(event) => props.onChange(event.target.value)}>
      {[...props.options, ...(isListed ? [] : [[props.value, props.value]])].map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  );
}

export function Search(props: { label: string; value: string; onChange: (text: string) => void }): ReactNode {
  const { label, value, onChange } = props;
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value}
      onChange={(e) => onChange(e.target.value)}
    />
  );
}

export function Toggle(props: { label: string; checked: boolean; onChange: (checked: boolean) => void }): ReactNode {
  return (
    <label className="inline">
      <input type="checkbox" checked={props.checked} onChange={(event) => props.onChange(event.target.checked)} />
      <span>{props.label}</span>
    </label>
  );
}

export function contains(text: string, part: string): boolean {
  return text.toLowerCase().includes(part.toLowerCase());
}
