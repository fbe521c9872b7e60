// The owner's sites, and how each of their edges stands.

import { answer, api } from "../api";
import { ago, bytes, count, optional } from "../format";
import { OFTEN_MS, usePoll } from "../hooks";
import type { EdgeState, Site } from "../schema";
import { Action } from "../ui/buttons";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Badge, Foreign, Outside, PeerName, Priced, Reasons, type Tone } from "../ui/text";

const TONES: Record<EdgeState, Tone> = {
  unasked: "plain",
  fetching: "busy",
  serving: "good",
  failing: "bad",
};

export function Sites() {
  const sites = usePoll(() => answer(api.GET("/v1/sites")), OFTEN_MS);
  return (
    <Page title="Sites" about="Your public folders, and the peers that serve them.">
      <Loaded from={sites}>
        {({ own }) =>
          own.length === 0 ? (
            <div class="card">
              <Empty title="No sites yet">
                Publish a folder with <code>pocketmesh site publish DIR --as LABEL</code>.
              </Empty>
            </div>
          ) : (
            <>
              {own.map((site) => (
                <OwnSite key={site.name} site={site} />
              ))}
            </>
          )
        }
      </Loaded>
    </Page>
  );
}

function OwnSite({ site }: { site: Site }) {
  const entrance = site.edges.find(({ state }) => state === "serving");
  const what = site.is_removed
    ? "Removed"
    : `${count(site.files, "file")}, ${bytes(site.bytes)}, published`;
  return (
    <Card
      title={site.label}
      about={
        <>
          {what} {ago(site.published)}.{" "}
          <Priced>Fees are nano-credits an hour, and rents the same for each GiB.</Priced>
        </>
      }
    >
      <p class="id site-name">{site.name}</p>
      {site.findings.length > 0 && <Reasons findings={site.findings} />}
      <Table
        rows={site.edges}
        empty={<Empty title="No edge serves it">Only this device has the files.</Empty>}
        columns={[
          {
            title: "Edge",
            cell: ({ peer, state, reason, left }) => (
              <>
                <PeerName peer={peer} /> <Badge tone={TONES[state]}>{state}</Badge>
                {left > 0 && <small>{bytes(left)} left</small>}
                {reason && (
                  <small>
                    <Foreign text={reason} />
                  </small>
                )}
              </>
            ),
          },
          { title: "Link", cell: ({ url }) => <Outside url={url}>Open</Outside> },
          { title: "Fee", kind: "price", cell: ({ prices }) => optional(prices?.fee) },
          { title: "Rent", kind: "price", cell: ({ prices }) => optional(prices?.rent) },
        ]}
      />
      <div class="site-actions">
        <Action action={() => answer(api.POST("/v1/sites/check", { body: site.name }))}>
          Check now
        </Action>
        {entrance && <Outside url={entrance.near_url}>Open at the nearest edge</Outside>}
      </div>
    </Card>
  );
}
