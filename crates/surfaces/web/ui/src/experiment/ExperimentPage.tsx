import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { Link } from "wouter";
import { api, body, byId, isLive, type Detail } from "../api/client";
import { LIVE, SLOW } from "../api/queries";
import { AuditTable } from "../catalog/AuditPage";
import { Ago, Badge, ExperimentLink, Facts, PageHeader, Tags } from "../components/layout";
import { Loaded, Warnings } from "../components/states";
import { useSubmissionWarnings } from "../experiments/submit";
import { dollars, runTime } from "../format";
import { Actions } from "./Actions";
import { Code } from "./Code";
import { Console } from "./Console";
import { Curves } from "./Curves";
import { Details } from "./Details";
import { Diagnosis } from "./Diagnosis";
import { Files } from "./Files";
import { Media } from "./Media";
import { Verification } from "./Verification";

const TABS: [string, string, (props: { detail: Detail }) => ReactNode][] = [
  ["", "Charts", Curves],
  ["console", "Console", Console],
  ["details", "Details", Details],
  ["code", "Code", Code],
  ["media", "Images and plots", Media],
  ["files", "Files", Files],
  ["history", "History", History],
  ["verification", "Verification", Verification],
];

export function ExperimentPage({ id, tab = "" }: { id: string; tab?: string }): ReactNode {
  const query = useQuery({
    queryKey: ["experiment", id],
    queryFn: () => body(api.GET("/api/v1/experiments/{id}", byId(id))) as Promise<Detail>,
    refetchInterval: ({ state }) => (state.data && isLive(state.data.summary.state) ? LIVE : SLOW),
  });
  const warnings = useSubmissionWarnings();
  const Tab = TABS.find(([name]) => name === tab)?.[2] ?? Curves;
  return (
    <Loaded query={query}>
      {(detail) => (
        <>
          <PageHeader
            title={detail.summary.name}
            badge={
              <>
                <Badge word={detail.summary.state} />
                {detail.summary.edited && <Badge word="edited" />}
              </>
            }
          >
            <Actions detail={detail} />
          </PageHeader>
          <Overview detail={detail} />
          <Warnings texts={warnings} />
          <Diagnosis detail={detail} />
          <nav className="tabs" aria-label="Experiment">
            {TABS.filter(([name]) => name !== "verification" || detail.origin?.how === "rerun").map(([name, title]) => (
              <Link key={name} href={`/experiments/${id}/${name}`} aria-current={name === tab ? "page" : undefined}>
                {title}
              </Link>
            ))}
          </nav>
          <Tab detail={detail} />
        </>
      )}
    </Loaded>
  );
}

function Overview({ detail }: { detail: Detail }): ReactNode {
  const { summary, origin, parent } = detail;
  const where = `parent = '${summary.id}'`;
  const children = useQuery({
    queryKey: ["children", summary.id, summary.state],
    queryFn: () => body(api.GET("/api/v1/experiments", { params: { query: { all: true, where, limit: 1 } } })),
  }).data?.experiments;
  const listed = (name: string, value?: string | null) =>
    value && <Link href={`/?${new URLSearchParams({ [name]: value })}`}>{value}</Link>;
  return (
    <div className="overview">
      <Facts
        rows={[
          ["ID", <span className="mono">{summary.id}</span>],
          ["User", summary.user],
          ["Project", listed("project", summary.project)],
          ["Sweep", listed("sweep", summary.group)],
          ["Created", <Ago at={summary.submitted_at} />],
          [summary.attempts > 1 ? "Last attempt" : "Run time", runTime(summary)],
          ["Nodes", summary.nodes.map((node) => node.name).join(", ")],
          ["Resources", summary.resources],
          ["Cost", detail.cost_microdollars > 0 && dollars(detail.cost_microdollars)],
          [origin?.how === "rerun" ? "Rerun of" : "Clone of", origin && <ExperimentLink id={origin.experiment} />],
          ["Parent", parent && <ExperimentLink id={parent} />],
          ["Child runs", !!children?.length && <Link href={`/?${new URLSearchParams({ q: where })}`}>Show all</Link>],
        ]}
      />
      <div>
        <Tags tags={summary.tags} />
      </div>
    </div>
  );
}

function History({ detail }: { detail: Detail }): ReactNode {
  return <AuditTable entries={detail.history} />;
}
