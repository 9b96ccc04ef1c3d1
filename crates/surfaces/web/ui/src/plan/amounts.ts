import { duration } from "../format";

export function money(dollars: number): string {
  return `$${Math.round(dollars).toLocaleString("en-US")}`;
}

export function wait(seconds: number): string {
  return duration(seconds * 1000);
}
