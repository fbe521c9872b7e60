// The recent auctions of this peer and of others, with the reason for each outcome.

import { answer, api } from "../api";
import { ago, count, number, optional, shortId } from "../format";
import { OFTEN_MS, SELDOM_MS, usePoll } from "../hooks";
import type { BidRow, HeardAuction, HeldAuction } from "../schema";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { Table, useFirst } from "../ui/Table";
import { Badge, Foreign, PeerName, Sentence } from "../ui/text";

export function Market() {
  const market = usePoll(() => answer(api.GET("/v1/market")), OFTEN_MS);
  return (
    <Page title="Market" about="Jobs find their workers in auctions with sealed bids.">
      <Loaded from={market}>
        {({ held, heard }) => (
          <>
            <Held auctions={held} />
            <Heard auctions={heard} />
          </>
        )}
      </Loaded>
      <small>
        Prices are in nano-credits per gigafuel. A gigafuel takes a desktop core about a third of a
        second. Both lists begin when the daemon starts.
      </small>
    </Page>
  );
}

function Held({ auctions }: { auctions: HeldAuction[] }) {
  const jobs = usePoll(() => answer(api.GET("/v1/jobs")), SELDOM_MS).data;
  const { shown, more } = useFirst(auctions);
  const name = (id: string) => jobs?.find((job) => job.id === id)?.name ?? shortId(id);
  return (
    <Card
      title="Auctions you held"
      about="Of five or more bids, the dearest third loses. The others have equal chances."
    >
      <div>
        {auctions.length === 0 && (
          <Empty title="None yet">
            This device holds an auction when <a href="#/submit">a job</a> needs other peers.
          </Empty>
        )}
        {shown.map((auction) => (
          <Auction key={auction.offer} auction={auction} name={name(auction.job)} />
        ))}
      </div>
      {more}
    </Card>
  );
}

function Auction({ auction, name }: { auction: HeldAuction; name: string }) {
  const bids = auction.bids.filter((bid) => bid.price != null).length;
  const won = auction.bids.filter((bid) => bid.lease_price != null).length;
  const cheapestFirst = [...auction.bids].sort(
    (a, b) => (a.price ?? Infinity) - (b.price ?? Infinity),
  );
  return (
    <details class="auction">
      <summary>
        <span class="grow">
          <Foreign text={name} />
          <small>
            {count(auction.tasks, "task")} · price up to {number(auction.max_price)} ·{" "}
            {ago(auction.time)}
          </small>
        </span>
        {auction.open ? (
          <Badge tone="busy">open</Badge>
        ) : (
          <Badge tone={won > 0 ? "good" : "plain"}>
            {bids > 0 ? `${won} of ${count(bids, "bid")} won` : "no bids"}
          </Badge>
        )}
      </summary>
      <Table
        rows={cheapestFirst}
        empty={<p class="empty">Nobody has answered.</p>}
        columns={[
          { title: "Bidder", cell: ({ peer }) => <PeerName peer={peer} /> },
          { title: "Outcome", kind: "wide", cell: (bid) => <Outcome bid={bid} /> },
          { title: "Asked", kind: "number", cell: ({ price }) => optional(price) },
          { title: "Gets", kind: "number", cell: ({ lease_price }) => optional(lease_price) },
        ]}
      />
    </details>
  );
}

function Heard({ auctions }: { auctions: HeardAuction[] }) {
  return (
    <Card title="Auctions you heard" about="Offers of other peers, and what this device did.">
      <Table
        rows={auctions}
        empty={
          <Empty title="None yet">
            Offers appear here while <a href="#/device">this device</a> is ready for work.
          </Empty>
        }
        columns={[
          {
            title: "Requester",
            cell: ({ requester, tasks, time }) => (
              <>
                <PeerName peer={requester} />
                <small>
                  {count(tasks, "task")} · {ago(time)}
                </small>
              </>
            ),
          },
          { title: "Outcome", kind: "wide", cell: (bid) => <Outcome bid={bid} /> },
          { title: "Pays up to", kind: "number", cell: ({ max_price }) => number(max_price) },
          { title: "You asked", kind: "number", cell: ({ price }) => optional(price) },
          { title: "You get", kind: "number", cell: ({ lease_price }) => optional(lease_price) },
        ]}
      />
    </Card>
  );
}

function Outcome({ bid: { outcome } }: { bid: BidRow | HeardAuction }) {
  return (
    <>
      {outcome.code === "won" && <Badge tone="good">won</Badge>} <Sentence text={outcome.text} />
    </>
  );
}
