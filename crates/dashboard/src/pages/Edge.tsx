// What this device serves to the public.

import { answer, api } from "../api";
import { ago, bytes, count, number } from "../format";
import { SELDOM_MS, usePoll } from "../hooks";
import type { HostedSite } from "../schema";
import { Card, Empty, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Badge, Foreign, Outside, Reasons } from "../ui/text";

export function Edge() {
  const edge = usePoll(() => answer(api.GET("/v1/edge")), SELDOM_MS);
  return (
    <Page title="Edge" about="The sites of others that this device serves, from your address.">
      <Loaded from={edge}>
        {({ is_on, listens, space, used, sites, denied, findings }) =>
          is_on ? (
            <>
              <dl class="figures">
                <Figure
                  label="Public port"
                  value={listens?.split(":").pop() ?? "closed"}
                  note={listens ?? ""}
                />
                <Figure
                  label="Used"
                  value={bytes(used)}
                  note={`of ${bytes(space)}, by ${count(sites.length, "site")}`}
                />
                <Figure label="Denied" value={number(denied.length)} note="sites and files" />
              </dl>
              {findings.length > 0 && (
                <Card title="Why is nothing served?">
                  <Reasons findings={findings} />
                </Card>
              )}
              {sites.length > 0 && <Hosted sites={sites} />}
            </>
          ) : (
            <div class="card">
              <Empty title="The edge is off">
                <code>pocketmesh edge enable</code> says what you would take on, and asks.
              </Empty>
            </div>
          )
        }
      </Loaded>
    </Page>
  );
}

function State({ site }: { site: HostedSite }) {
  if (!site.is_hired) return <Badge tone="plain">not hired</Badge>;
  if (site.obstacle) return <Foreign text={site.obstacle} />;
  if (!site.published) return <Badge tone="busy">fetching</Badge>;
  return (
    <>
      <Badge tone="good">serving</Badge> <Outside url={site.url}>Open</Outside>
    </>
  );
}

function Hosted({ sites }: { sites: HostedSite[] }) {
  return (
    <Card
      title="Accepted sites"
      about={
        <>
          Hits are this edge's own account since its start, and move no credit. To drop a site at
          once, run <code>pocketmesh edge deny NAME</code>.
        </>
      }
    >
      <Table
        rows={sites}
        empty={null}
        columns={[
          {
            title: "Site",
            cell: (site) => (
              <>
                <State site={site} />
                <small class="id site-name">{site.name}</small>
              </>
            ),
          },
          { title: "Size", kind: "number", cell: (site) => bytes(site.bytes) },
          {
            title: "Hits",
            kind: "number",
            cell: ({ hits, sent }) => (
              <>
                {number(hits)}
                <small>{bytes(sent)}</small>
              </>
            ),
          },
          {
            title: "Last paid",
            kind: "number",
            cell: ({ last_paid }) => (last_paid ? ago(last_paid) : "never"),
          },
        ]}
      />
    </Card>
  );
}
