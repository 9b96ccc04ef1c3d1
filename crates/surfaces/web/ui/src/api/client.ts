import createClient from "openapi-fetch";
import type { components, paths } from "../../generated/schema";
import { setToken, token } from "./session";

export type Schemas = components["schemas"];
export type Summary = Schemas["ExperimentSummary"];
export type Detail = Schemas["ExperimentDetail"];

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly hint = "",
  ) {
    super(message);
  }
}

/** Reads that take no `consistency` parameter. */
const ALWAYS_LOCAL = /^\/api\/v1\/(cluster|me)$|\/verification$/;
let readsStale = false;

/** Without a quorum, reads come from this node's own copy instead of failing. */
export function setReadsStale(stale: boolean): void {
  readsStale = stale;
}

export async function authorizedFetch(request: Request): Promise<Response> {
  const url = new URL(request.url);
  if (request.method === "GET" && readsStale && !ALWAYS_LOCAL.test(url.pathname)) {
    url.searchParams.set("consistency", "stale");
    request = new Request(url, request);
  }
  const used = token();
  if (used) request.headers.set("Authorization", `Bearer ${used}`);
  const response = await fetch(request).catch((error: unknown) => {
    throw request.signal.aborted ? error : new ApiError(0, "This node does not answer.", "Check that it is running.");
  });
  if (response.ok) return response;
  if (response.status === 401 && used && url.pathname === "/api/v1/cluster") setToken(null);
  const body = (await response.json().catch(() => ({}))) as Partial<Schemas["ErrorView"]>;
  throw new ApiError(response.status, body.message ?? response.statusText, body.hint);
}

export const api = createClient<paths>({ fetch: authorizedFetch });

/**
 * The body of a response. Errors are thrown before it arrives here.
 * openapi-fetch types tuples as arrays, so callers cast a body with tuples back to its schema.
 */
export async function body<T>(response: Promise<{ data?: T }>): Promise<T> {
  return (await response).data as T;
}

/** Path parameters of a route that takes an id. */
export function byId(id: string): { params: { path: { id: string } } } {
  return { params: { path: { id } } };
}

export function isLive(state: string): boolean {
  return ["queued", "placed", "running", "stopping"].includes(state);
}
