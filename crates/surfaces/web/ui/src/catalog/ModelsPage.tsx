import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body } from "../api/client";
import { SLOW } from "../api/queries";
import { Ago, Card, ExperimentLink, PageHeader, Tags } from "../components/layout";
import { Empty, Loaded } from "../components/states";
import { Table } from "../components/Table";

export function ModelsPage(): ReactNode {
  const models = useQuery({
    queryKey: ["models"],
    queryFn: () => body(api.GET("/api/v1/models")),
    refetchInterval: SLOW,
  });
  return (
    <>
      <PageHeader title="Models" />
      {models.data?.length === 0 && (
        <Empty title="No registered models yet">
          <p>Register an output of an experiment, or use MLflow's registry calls:</p>
          <pre className="code">muster model register NAME EXPERIMENT model.pt</pre>
        </Empty>
      )}
      <Loaded query={models}>
        {(all) =>
          all.map(({ name, notes, versions }) => (
            <Card key={name} title={name}>
              {notes && <p className="notes">{notes}</p>}
              <Table
                label={`Versions of ${name}`}
                rows={versions.toSorted((one, other) => other.version - one.version)}
                empty="No versions"
                columns={[
                  ["Version", (one) => one.version],
                  ["Aliases", (one) => <Tags tags={Object.fromEntries(one.aliases.map((alias) => [alias, ""]))} />],
                  ["Experiment", (one) => one.experiment && <ExperimentLink id={one.experiment} />],
                  ["Source", (one) => one.source, "mono wrap"],
                  ["Registered", (one) => <Ago at={one.created_at} />],
                  ["By", (one) => one.user],
                ]}
              />
            </Card>
          ))
        }
      </Loaded>
    </>
  );
}
