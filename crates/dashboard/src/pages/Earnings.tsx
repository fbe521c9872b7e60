// What this device gave and earned, and what its credit means.

import { answer, api } from "../api";
import { credits, day, quantity } from "../format";
import { useDaemon, usePoll } from "../hooks";
import type { Earnings as Report } from "../schema";
import { Card, Empty, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Priced, Reasons } from "../ui/text";
import { Given, Lent, Received } from "./earnings/Gifts";

/** Each answer reads the journal. */
const RENEW_MS = 60_000;

function Amount({ atto }: { atto: string }) {
  return <data value={atto}>{credits(atto)}</data>;
}

export function Earnings() {
  const { is_free } = useDaemon().status;
  const earnings = usePoll(() => answer(api.GET("/v1/earnings")), RENEW_MS);
  return (
    <Page
      title={is_free ? "Hours given" : "Earnings"}
      about={
        is_free
          ? "The members give to each other, and nobody owes anything."
          : "Amounts are nano-credits. Credit is not money."
      }
    >
      <Loaded from={earnings}>
        {(earnings) => (
          <>
            <Priced>
              <Totals {...earnings} />
            </Priced>
            <Lent lent={earnings.lent ?? []} />
            <Given gifts={earnings.gifts?.given ?? []} />
            <Received gifts={earnings.gifts?.received ?? []} />
            <Priced>
              <Card title="What would raise it most">
                <Reasons findings={[earnings.advice]} />
              </Card>
              <Buys {...earnings} />
            </Priced>
            <Days {...earnings} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Totals({ earlier, total, credit, covered, donated = "0", precedence }: Report) {
  return (
    <dl class="figures">
      <Figure
        label="Earned"
        value={<Amount atto={total} />}
        note={
          earlier === "0"
            ? "in all, gifts included"
            : `${credits(earlier)} of it before the days below`
        }
      />
      <Figure
        label="Credit"
        value={credits(String(BigInt(credit) - BigInt(donated)))}
        note={
          precedence
            ? `your jobs go first at your debtors, for ${quantity(precedence)}`
            : "that peers owe you and can repay"
        }
      />
      <Figure
        label="Donation"
        value={credits(donated)}
        note="owed by peers that sell nothing, or promised too much"
      />
      <Figure label="Covered" value={credits(covered)} note="by a vault, or by what you owe" />
    </dl>
  );
}

function Buys({ buys }: Report) {
  if (buys.length === 0) return null;
  return (
    <Card
      title="What the credit buys"
      about="Any one of these, at the debtors that sell it. A core is one like yours."
    >
      <Table
        rows={buys}
        empty={null}
        columns={[
          { title: "Service", cell: ({ service }) => service ?? "computing" },
          { title: "Amount", cell: (row) => quantity(row.quantity) },
          {
            title: "At the price",
            cell: (row) => (row.is_from_receipt ? "of the last receipt" : "that you ask"),
          },
        ]}
      />
    </Card>
  );
}

function Days({ days, lent }: Report) {
  if (days.length === 0 && lent?.length) return null;
  return (
    <Card
      title="By day"
      about="The last 30 days, in UTC. Work for your fleet is free, and not listed."
    >
      <Table
        rows={days}
        empty={<Empty title="Nothing yet">This device has not worked for others.</Empty>}
        columns={[
          {
            title: "Day",
            cell: (row) => (
              <>
                {day(row.day)}
                <small>{row.service ?? "computing"}</small>
              </>
            ),
          },
          { title: "This device gave", cell: ({ gave }) => quantity(gave) },
          {
            title: "Earned",
            kind: "price",
            cell: ({ earned }) => <Amount atto={earned} />,
          },
        ]}
      />
    </Card>
  );
}
