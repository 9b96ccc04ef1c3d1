import { useQuery } from "@tanstack/react-query";
import { Component, useEffect, type ReactNode } from "react";
import { Link, Redirect, Route, Switch, useLocation } from "wouter";
import { api, body, setReadsStale } from "../api/client";
import { LIVE, queryClient, useMe, useProjects } from "../api/queries";
import { setToken, useToken } from "../api/session";
import { AuditPage } from "../catalog/AuditPage";
import { DataPage } from "../catalog/DataPage";
import { ModelsPage } from "../catalog/ModelsPage";
import { CloudPage } from "../cluster/CloudPage";
import { PlanPage } from "../plan/PlanPage";
import { ClusterPage } from "../cluster/ClusterPage";
import { QueuesPage } from "../cluster/QueuesPage";
import { ComparePage } from "../compare/ComparePage";
import { Empty, ErrorNote, Loaded, Note } from "../components/states";
import { ExperimentPage } from "../experiment/ExperimentPage";
import { ListPage } from "../experiments/ListPage";
import { capitalized, count } from "../format";
import logo from "./logo.svg";
import { SignIn } from "./SignIn";
import { toggleTheme, useTheme } from "./theme";

const PAGES = [
  ["/", "Experiments"],
  ["/queues", "Queues"],
  ["/cluster", "Cluster"],
  ["/cloud", "Cloud and cost"],
  ["/plan", "Plan"],
  ["/data", "Data sets"],
  ["/models", "Models"],
  ["/audit", "Audit log"],
] as const;

export function App({ linkError }: { linkError?: Error }): ReactNode {
  const token = useToken();
  return token ? <Shell /> : <SignIn linkError={linkError} />;
}

function Shell(): ReactNode {
  const [path] = useLocation();
  const section = PAGES.find(([href]) => href === path)?.[0] ?? "/";
  const me = useMe().data;
  const theme = useTheme();
  const cluster = useQuery({
    queryKey: ["cluster"],
    queryFn: () => body(api.GET("/api/v1/cluster")),
    refetchInterval: LIVE,
  });
  const problem = cluster.data?.problem;
  const hasQuorum = !cluster.data || (Boolean(cluster.data.leader) && !problem);
  useEffect(() => {
    setReadsStale(!hasQuorum);
    void queryClient.refetchQueries({ type: "active", predicate: (query) => query.state.status === "error" });
  }, [hasQuorum, cluster.isError]);
  return (
    <div className="shell">
      <a className="skip" href="#content">
        Skip to content
      </a>
      <header>
        <Link href="/" className="brand">
          <img src={logo} alt="" width={24} height={24} /> muster
        </Link>
        <nav aria-label="Main">
          {PAGES.map(([href, title]) => (
            <Link key={href} href={href} aria-current={href === section ? "page" : undefined}>
              {title}
            </Link>
          ))}
        </nav>
        <div className="account">
          {cluster.data && (
            <span className="muted wide-only">
              {count(cluster.data.members, "node")} · {cluster.data.active} running · {cluster.data.waiting} queued
            </span>
          )}
          <button className="quiet" onClick={toggleTheme}>
            {theme === "dark" ? "Light" : "Dark"} theme
          </button>
          <button className="quiet" onClick={() => setToken(null)} title={me && `${me.user} (${me.role})`}>
            Sign out {me?.user}
          </button>
        </div>
      </header>
      <main id="content" tabIndex={-1}>
        {cluster.isError && <Note tone="bad" title="This node does not answer. The page shows what it last read." />}
        {!hasQuorum && !cluster.isError && (
          <Note tone="warn" title="The cluster has no quorum. This page may be out of date, and changes will fail.">
            {problem && <p>{capitalized(problem)}</p>}
          </Note>
        )}
        <Boundary key={path.split("/", 3).join("/")}>
          <Routes />
        </Boundary>
      </main>
    </div>
  );
}

function Routes(): ReactNode {
  return (
    <Switch>
      <Route path="/" component={ListPage} />
      <Route path="/experiments/:id/:tab?">{({ id, tab }) => <ExperimentPage id={id} tab={tab} />}</Route>
      <Route path="/compare" component={ComparePage} />
      <Route path="/queues" component={QueuesPage} />
      <Route path="/cluster" component={ClusterPage} />
      <Route path="/cloud" component={CloudPage} />
      <Route path="/plan" component={PlanPage} />
      <Route path="/data" component={DataPage} />
      <Route path="/models" component={ModelsPage} />
      <Route path="/audit" component={AuditPage} />
      <Route path="/projects/:id/*?">{({ id }) => <ProjectRedirect id={id} />}</Route>
      <Route>
        <Empty title="There is no such page">
          <Link href="/">Go to the experiments</Link>
        </Empty>
      </Route>
    </Switch>
  );
}

function ProjectRedirect({ id }: { id: string }): ReactNode {
  return (
    <Loaded query={useProjects()}>
      {(projects) => {
        const project = projects.find((one) => one.id === id)?.name;
        return <Redirect replace to={project ? `/?${new URLSearchParams({ project })}` : "/"} />;
      }}
    </Loaded>
  );
}

/** Keeps the navigation usable when a page fails to render. */
class Boundary extends Component<{ children: ReactNode }, { error?: Error }> {
  state: { error?: Error } = {};

  static getDerivedStateFromError(error: Error): { error: Error } {
    return { error };
  }

  render(): ReactNode {
    return this.state.error ? <ErrorNote error={this.state.error} /> : this.props.children;
  }
}
