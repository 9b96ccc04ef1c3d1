import { useSearchParams } from "wouter";

export type Changes = Record<string, string | string[] | undefined>;

/** The query string, and a function that changes some of it. An empty value removes its name. */
export function useView(): [URLSearchParams, (changes: Changes) => void] {
  const [params, setParams] = useSearchParams();
  const change = (changes: Changes) => {
    const next = new URLSearchParams(location.search);
    for (const [name, value] of Object.entries(changes)) {
      next.delete(name);
      for (const one of [value || []].flat()) next.append(name, one);
    }
    setParams(next, { replace: true });
  };
  return [params, change];
}

/** MLflow's experiment ids are the decimal form of project ids. */
function projectId(decimal: string): string {
  const digits = [...Number(decimal).toString(32).padStart(8, "0")];
  return digits.map((digit) => "0123456789abcdefghjkmnpqrstvwxyz"[parseInt(digit, 32)]).join("");
}

/** Our address for a link that the MLflow or ClearML client printed. */
export function fromClientLink({ pathname, hash }: Location): string | undefined {
  const run =
    /^#\/experiments\/\d+\/runs\/(\w+)/.exec(hash) ??
    /^\/(?:projects|pipelines|datasets\/simple)\/[^/]+\/(?:tasks|experiments)\/(\w+)/.exec(pathname);
  if (run) return `/experiments/${run[1]}`;
  const decimal = /^#\/experiments\/(\d+)/.exec(hash)?.[1];
  if (decimal) return decimal === "0" ? "/" : `/projects/${projectId(decimal)}`;
  return hash.startsWith("#/models") ? "/models" : undefined;
}
