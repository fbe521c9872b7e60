// What this device keeps for others, and until when.

import { answer, api } from "../api";
import { bytes, count, day, number, shortId } from "../format";
import { SELDOM_MS, usePoll } from "../hooks";
import type { Rental } from "../schema";
import { Card, Empty, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Badge, PeerName, Priced, Reasons } from "../ui/text";

export function Keeping() {
  const keeping = usePoll(() => answer(api.GET("/v1/keep")), SELDOM_MS);
  return (
    <Page title="Keeping" about="The files of others on this disk. You cannot read them.">
      <Loaded from={keeping}>
        {({ space, used, friends, rentals, findings }) =>
          space === 0 && rentals.length === 0 ? (
            <div class="card">
              <Empty title="Keeping is off">
                Give disk space with <code>pocketmesh keep space 50GiB</code>.
              </Empty>
            </div>
          ) : (
            <>
              <dl class="figures">
                <Figure
                  label="Used"
                  value={bytes(used)}
                  note={`of ${bytes(space)}, by ${count(rentals.length, "locker")}`}
                />
                <Figure
                  label="Friends"
                  value={number(friends.length)}
                  note="may use all of the space"
                />
              </dl>
              {findings.length > 0 && (
                <Card title="Why not more?">
                  <Reasons findings={findings} />
                </Card>
              )}
              <Rentals rentals={rentals} />
            </>
          )
        }
      </Loaded>
    </Page>
  );
}

function Rentals({ rentals }: { rentals: Rental[] }) {
  return (
    <Card
      title="Lockers"
      about={
        <>
          <Priced>Prices are nano-credits for a GiB and an hour.</Priced> To stop without harm to
          others, run <code>pocketmesh keep leave</code>.
        </>
      }
    >
      <Table
        rows={rentals}
        empty={
          <Empty title="No lockers yet">
            Peers find this device by themselves. To give a friend all of the space, run{" "}
            <code>pocketmesh keep allow PEER</code>.
          </Empty>
        }
        columns={[
          {
            title: "Client",
            cell: ({ client, locker, price, is_welcome, is_released }) => (
              <>
                <PeerName peer={client} />{" "}
                <Badge tone="plain">
                  {!is_welcome ? "stranger" : price > 0 ? "friend" : "fleet"}
                </Badge>
                <small>
                  Locker <span class="id">{shortId(locker)}</span>
                  {is_released && " has another keeper; you may drop it"}
                </small>
              </>
            ),
          },
          { title: "Size", kind: "number", cell: ({ used }) => bytes(used) },
          { title: "Price", kind: "price", cell: ({ price }) => number(price) },
          {
            title: "Kept at least until",
            kind: "number",
            cell: ({ kept_until }) => (kept_until ? day(kept_until) : "no end"),
          },
        ]}
      />
    </Card>
  );
}
