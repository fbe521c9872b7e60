// Auctions of positions in the invitation tree.

import { type Auction, type Disclosure, loadView, type Position, useView } from "../chain";
import { number } from "../format";
import { usePoll } from "../hooks";
import { Card, Loaded } from "../ui/layout";
import { Table } from "../ui/Table";
import { Act, AmountField, Choice } from "./chain/Act";
import { ChainPage, date, Off } from "./chain/parts";

const DAY_SECONDS = 86_400;
const DURATIONS: [number, string][] = [
  [3600, "1 hour"],
  [DAY_SECONDS, "1 day"],
  [3 * DAY_SECONDS, "3 days"],
  [7 * DAY_SECONDS, "7 days"],
  [30 * DAY_SECONDS, "30 days"],
];

export function Positions() {
  const auctions = useView("auctions");
  const referral = useView("referral");
  // Only for the address, which never changes.
  const funds = usePoll(() => loadView("funds"), Infinity);
  const me = funds.data?.address.toLowerCase();
  return (
    <ChainPage
      title="Positions"
      about="Sell and buy places in the invitation tree. You can also register one for the price of gas."
      views={[auctions, referral]}
    >
      <Loaded from={auctions}>
        {({ auctions, refund, may_trade, disclosure }) => (
          <>
            <Listing auctions={auctions} me={me} />
            {refund !== "0" && (
              <Card
                title="Refunds and proceeds"
                about={`You can fetch ${refund} tokens.`}
                aside={<Act label="Fetch" action={() => ({ action: "settle" })} />}
              />
            )}
            {may_trade ? (
              <>
                <Bid
                  open={auctions.filter(({ has_ended, seller }) => !has_ended && seller !== me)}
                  disclosure={disclosure}
                />
                <Loaded from={referral}>{({ positions }) => <Sell owned={positions} />}</Loaded>
              </>
            ) : (
              <Card title="Bid or sell">
                <Off what="Trading positions" />
              </Card>
            )}
          </>
        )}
      </Loaded>
    </ChainPage>
  );
}

function Listing({ auctions, me }: { auctions: Auction[]; me?: string }) {
  return (
    <Card
      title="Auctions"
      about="A position receives no more than your own work under it earns. Its income stops after 90 days without your own work. Amounts are in tokens."
    >
      <Table
        rows={auctions}
        empty={<p>No position is for sale.</p>}
        columns={[
          {
            title: "Auction",
            cell: ({ id, position, seller, bidder }) => (
              <>
                Auction {id}: position {position.id}
                {seller === me && <small>You are the seller</small>}
                {bidder === me && <small>Your bid is the highest</small>}
              </>
            ),
          },
          {
            title: "Positions below",
            cell: ({ position }) => number(position.below.reduce((sum, size) => sum + size, 0)),
          },
          { title: "Income, last 90 days", cell: ({ position }) => position.income_90_days },
          {
            title: "Lowest bid",
            cell: ({ lowest_bid, has_ended }) => (has_ended ? "–" : lowest_bid),
          },
          { title: "End", kind: "wide", cell: (auction) => <End auction={auction} me={me} /> },
        ]}
      />
    </Card>
  );
}

/** Anybody can settle an auction after its end. The seller can cancel it before the first bid. */
function End({ auction, me }: { auction: Auction; me?: string }) {
  const { id, end, has_ended, seller, bidder } = auction;
  return (
    <div class="row">
      {has_ended ? "Ended" : `Ends ${date(end)}`}
      {(has_ended || (seller === me && bidder === null)) && (
        <Act
          label={has_ended ? "Settle" : "Cancel"}
          action={() => ({ action: "settle", auction: id })}
        />
      )}
    </div>
  );
}

function Bid({ open, disclosure }: { open: Auction[]; disclosure: Disclosure }) {
  if (open.length === 0) return null;
  return (
    <Card title="Bid for a position">
      <Act
        label="Bid"
        disclosure={disclosure}
        action={(field) => ({
          action: "bid",
          auction: Number(field("auction")),
          amount: field("amount"),
          disclosure: disclosure.hash,
        })}
      >
        <Choice
          name="auction"
          label="Auction"
          options={open.map(({ id, position }) => [id, `Auction ${id}: position ${position.id}`])}
        />
        <AmountField name="amount" label="Your bid" />
      </Act>
    </Card>
  );
}

function Sell({ owned }: { owned: Position[] }) {
  if (owned.length === 0) return null;
  return (
    <Card
      title="Sell a position"
      about="You keep its unclaimed income. The auction unlinks the position, and its past work no longer counts, even if nobody buys it."
    >
      <Act
        label="Start auction"
        action={(field) => ({
          action: "sell",
          position: Number(field("position")),
          price: field("price"),
          seconds: Number(field("seconds")),
        })}
      >
        <Choice
          name="position"
          label="Position"
          options={owned.map(({ id }) => [id, `Position ${id}`])}
        />
        <AmountField name="price" label="Lowest bid" />
        <Choice name="seconds" label="Duration" options={DURATIONS} />
      </Act>
    </Card>
  );
}
