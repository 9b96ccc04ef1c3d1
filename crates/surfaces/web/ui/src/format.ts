// Numbers, sizes and times as the pages show them.

import { join } from "shlex";

export function number(value: unknown): string {
  if (typeof value !== "number") return value === null || value === undefined ? "" : String(value);
  if (Number.isInteger(value) && Math.abs(value) < 1e9) return String(value);
  const size = Math.abs(value);
  return size < 1e-4 || size >= 1e9 ? value.toExponential(2) : rounded(value, size < 1e4 ? 4 : 9);
}

/** Formats values that are shown together, with enough digits to tell them apart. */
export function distinctly(values: unknown[]): (value: unknown) => string {
  const numbers = [...new Set(values.filter((value) => typeof value === "number"))];
  const separates = (format: (value: number) => string) => new Set(numbers.map(format)).size === numbers.length;
  if (separates(number)) return number;
  let digits = 5;
  while (digits < 17 && !separates((value) => value.toPrecision(digits))) digits++;
  return (value) => (typeof value === "number" ? String(Number(value.toPrecision(digits))) : number(value));
}

/** A notebook is shown without the program that runs it. */
export function commandLine(words: string[]): string {
  return join(words[2]?.startsWith('"""Runs the code cells of a notebook') ? words.slice(3) : words);
}

/** Adds digits until a fraction no longer looks like a whole number: 0.99996 is not 1. */
function rounded(value: number, digits: number): string {
  const shown = Number(value.toPrecision(digits));
  return Number.isInteger(shown) && digits < 17 ? rounded(value, digits + 1) : String(shown);
}

export function bytes(count: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.max(0, Math.min(5, Math.floor(Math.log2(count || 1) / 10)));
  const scaled = count / 1024 ** power;
  return `${Number(scaled.toFixed(scaled < 10 ? 1 : 0))} ${units[power]}`;
}

export function duration(ms: number): string {
  if (Math.abs(ms) < 59_500) return `${Number((ms / 1000).toFixed(ms < 10_000 ? 2 : 0))}s`;
  const seconds = Math.round(ms / 1000);
  const pair = (large: number, unit: string, small: number, smallUnit: string) =>
    `${Math.floor(large)}${unit}${Math.floor(small) ? ` ${Math.floor(small)}${smallUnit}` : ""}`;
  if (seconds < 3600) return pair(seconds / 60, "m", seconds % 60, "s");
  if (seconds < 86_400) return pair(seconds / 3600, "h", (seconds / 60) % 60, "m");
  return pair(seconds / 86_400, "d", (seconds / 3600) % 24, "h");
}

const dates = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const days = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });

export function date(at: number): string {
  return dates.format(at);
}

export function ago(at: number): string {
  const ms = Date.now() - at;
  if (ms < 60_000) return "just now";
  return ms < 7 * 86_400_000 ? `${duration(ms).split(" ")[0]} ago` : days.format(at);
}

export function runTime(run: Partial<Record<"started_at" | "exited_at" | "ended_at", number | null>>): string {
  const end = run.exited_at ?? run.ended_at ?? Date.now();
  return run.started_at ? duration(Math.max(0, end - run.started_at)) : "";
}

export function dollars(micro: number): string {
  return micro > 0 && micro < 5000
    ? "<$0.01"
    : (micro / 1e6).toLocaleString("en-US", { style: "currency", currency: "USD" });
}

export function count(amount: number, noun: string): string {
  return `${amount.toLocaleString()} ${noun}${amount === 1 ? "" : "s"}`;
}

export function capitalized(text: string): string {
  const startsWithId = /^\S*\d/.test(text);
  return startsWithId ? text : text.charAt(0).toUpperCase() + text.slice(1);
}

/** Sorts `gpu2` before `gpu10`. */
export const natural = new Intl.Collator("en", { numeric: true }).compare;
