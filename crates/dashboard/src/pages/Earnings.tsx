// What this device gave and earned, and what its credit means.

import { answer, api } from "../api";
import { credits, day, quantity } from "../format";
import { usePoll } from "../hooks";
import { Card, Empty, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Reasons } from "../ui/text";
import { Given, Received } from "./earnings/Gifts";

/** Each answer reads the journal. */
const RENEW_MS = 60_000;

function Amount({ atto }: { atto: string }) {
  return <data value={atto}>{credits(atto)}</data>;
}

export function Earnings() {
  const earnings = usePoll(() => answer(api.GET("/v1/earnings")), RENEW_MS);
  return (
    <Page title="Earnings" about="Amounts are nano-credits. Credit is not money.">
      <Loaded from={earnings}>
        {({ days, earlier, total, credit, covered, buys, gifts, advice }) => (
          <>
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
                value={credits(credit)}
                note="buys only what the peers that owe it sell"
              />
              <Figure
                label="Covered"
                value={credits(covered)}
                note="by a vault, or by what you owe"
              />
            </dl>
            <Given gifts={gifts?.given ?? []} />
            <Received gifts={gifts?.received ?? []} />
            <Card title="What would raise it most">
              <Reasons findings={[advice]} />
            </Card>
            {buys.length > 0 && (
              <Card
                title="What the credit buys"
                about="Any one of these, if a peer that owes you sells it. A core is one like yours."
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
            )}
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
                    kind: "number",
                    cell: ({ earned }) => <Amount atto={earned} />,
                  },
                ]}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
