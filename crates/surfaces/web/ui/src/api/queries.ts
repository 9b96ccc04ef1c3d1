import { QueryClient, useQuery, type UseQueryResult } from "@tanstack/react-query";
import { api, ApiError, body, type Schemas } from "./client";

/** How often live data is read again, in milliseconds. */
export const LIVE = 2000;
export const SLOW = 10_000;

export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      // The node may be on loopback, so the browser's idea of being offline does not matter.
      networkMode: "always",
      staleTime: 1000,
      // An election takes about a second.
      retry: (count, error) => count < 4 && error instanceof ApiError && [0, 503].includes(error.status),
      retryDelay: 500,
    },
    mutations: { networkMode: "always" },
  },
});

export function useMe(): UseQueryResult<Schemas["CallerView"]> {
  return useQuery({ queryKey: ["me"], queryFn: () => body(api.GET("/api/v1/me")), staleTime: Infinity });
}

/** Why the user may not do something that needs this role, or this owner; undefined if they may. */
export function useDenial(): (needs: "member" | "admin", owner?: string) => string | undefined {
  const me = useMe().data;
  return (needs, owner) => {
    if (me?.role === "admin") return undefined;
    if (needs === "admin") return "Only an administrator can do this";
    if (me?.role !== "member") return "A viewer cannot make changes";
    return owner === undefined || owner === me.user ? undefined : `Only ${owner} or an administrator can do this`;
  };
}

export function useQueues(): UseQueryResult<Schemas["QueueView"][]> {
  return useQuery({ queryKey: ["queues"], queryFn: () => body(api.GET("/api/v1/queues")), refetchInterval: LIVE });
}

export function useProjects(): UseQueryResult<Schemas["ProjectView"][]> {
  return useQuery({ queryKey: ["projects"], queryFn: () => body(api.GET("/api/v1/projects")) });
}

export function whyOf(id: string): {
  queryKey: string[];
  queryFn: () => Promise<Schemas["WhyView"]>;
  refetchInterval: number;
} {
  const queryFn = () => body(api.GET("/api/v1/experiments/{id}/why", { params: { path: { id } } }));
  return { queryKey: ["why", id], queryFn, refetchInterval: 2 * LIVE };
}
