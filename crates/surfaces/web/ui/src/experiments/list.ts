// Reads the list of experiments that the address describes.

import { keepPreviousData, useInfiniteQuery, useQuery, type UseQueryResult } from "@tanstack/react-query";
import { api, body, type Summary } from "../api/client";
import { condition, field } from "../api/fields";
import { LIVE } from "../api/queries";

const PAGE = 100;
/** Experiments whose parameters and metrics are offered as columns. */
const SAMPLE = 30;

interface Filter {
  all: true;
  project?: string;
  state?: string;
  group?: string;
  where?: string;
}

export function filterOf(params: URLSearchParams): Filter {
  const text = params.get("q");
  return {
    all: true,
    project: params.get("project") ?? undefined,
    state: params.get("state") ?? undefined,
    group: params.get("sweep") ?? undefined,
    where: text ? condition(text) : undefined,
  };
}

export interface KnownColumns {
  all: string[];
  /** The metrics and the varying parameters that most of the newest experiments have. */
  suggested: string[];
}

export function useKnownColumns({ project, group }: Filter): UseQueryResult<KnownColumns> {
  return useQuery({
    queryKey: ["columns", project, group],
    // Once there are some, they do not change under the reader.
    refetchInterval: ({ state }) => (state.data?.suggested.length ? false : 2 * LIVE),
    refetchOnWindowFocus: false,
    queryFn: async () => {
      const query = { all: true, project, group, limit: SAMPLE, columns: "params.*,metrics.*" };
      const { columns = [], experiments } = await body(api.GET("/api/v1/experiments", { params: { query } }));
      const values = (name: string) => experiments.flatMap((one) => one.columns?.[name] ?? []);
      const best = (prefix: string, score: (name: string) => number) =>
        columns
          .filter((name) => name.startsWith(prefix) && !name.includes(":monitor:"))
          .map((name) => ({ name, score: score(name) }))
          .filter((one) => one.score > 0)
          .sort((one, other) => other.score - one.score)
          .slice(0, 2)
          .map((one) => one.name);
      const metrics = best("metrics.", (name) => values(name).length + (/loss|acc/i.test(name) ? 0.5 : 0));
      const parameters = best("params.", (name) => (new Set(values(name)).size > 1 ? values(name).length : 0));
      return { all: columns, suggested: [...metrics, ...parameters] };
    },
  });
}

export interface Listing {
  data?: { rows: Summary[]; total: number; warnings: string[] };
  error: Error | null;
  loadMore?: () => void;
}

export function useListing(filter: Filter, sort: string, columns: string[] | undefined): Listing {
  const query = {
    ...filter,
    limit: PAGE,
    sort: sort ? sort.replace(/^(-?)(.*)$/s, (_, sign: string, name: string) => sign + field(name)) : undefined,
    columns: columns?.map(field).join(",") || undefined,
  };
  const pages = useInfiniteQuery({
    queryKey: ["experiments", query],
    enabled: columns !== undefined,
    queryFn: ({ pageParam: cursor, signal }) =>
      body(api.GET("/api/v1/experiments", { params: { query: { ...query, cursor } }, signal })),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (last) => last.cursor,
    placeholderData: keepPreviousData,
    // A refresh reads every loaded page again.
    refetchInterval: ({ state }) => LIVE * (state.data?.pages.length ?? 1) ** 2,
    select: ({ pages: loaded }) => {
      const rows = [...new Map(loaded.flatMap((page) => page.experiments).map((row) => [row.id, row])).values()];
      return { rows, total: rows.length + (loaded.at(-1)?.more ?? 0), warnings: loaded[0]?.warnings ?? [] };
    },
  });
  const canLoad = pages.hasNextPage && !pages.isFetching && !pages.isError;
  return { data: pages.data, error: pages.error, loadMore: canLoad ? () => void pages.fetchNextPage() : undefined };
}
