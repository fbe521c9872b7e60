// Balances now and over time, and what was paid for what.

import { answer, api } from "../api";
import { useChain } from "../chain";
import { ago, bytes, count, credits, nano, number, signed } from "../format";
import { SELDOM_MS, usePoll } from "../hooks";
import type { Account, PaymentSum, ServiceTurnover, Wallet } from "../schema";
import { Card, Empty, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { JobName, PeerName } from "../ui/text";
import { BalanceChart } from "./credit/BalanceChart";

export function Credit() {
  const wallet = usePoll(() => answer(api.GET("/v1/wallet")), SELDOM_MS);
  const worth = useChain().about
    ? "Peers in your vault can cash what you owe them from your deposit: one token pays one credit."
    : "It is not money.";
  return (
    <Page title="Credit" about={`What peers owe each other for work, in nano-credits. ${worth}`}>
      <Loaded from={wallet}>{(wallet) => <Balances wallet={wallet} />}</Loaded>
    </Page>
  );
}

function Balances({ wallet }: { wallet: Wallet }) {
  const { owed_to_us, owed_by_us, accounts, services = [] } = wallet;
  // The daemon reads its journal for this, so we ask only when a balance has changed.
  const recent = usePoll(() => answer(api.GET("/v1/wallet/recent")), Infinity, [
    owed_to_us,
    owed_by_us,
  ]);
  if (accounts.length === 0) {
    return (
      <div class="card">
        <Empty title="No debts, in either direction">
          You earn credit when <a href="#/device">this device</a> works for others, and spend it on{" "}
          <a href="#/submit">your jobs</a>. You need none to begin.
        </Empty>
      </div>
    );
  }
  const peers = (side: "owes_us" | "owed_by_us") =>
    count(accounts.filter((account) => account[side] !== "0").length, "peer");
  return (
    <>
      <dl class="figures">
        <Figure
          label="Balance"
          value={signed(nano(owed_to_us) - nano(owed_by_us))}
          note="with all peers together"
        />
        <Figure label="Owed to you" value={credits(owed_to_us)} note={`by ${peers("owes_us")}`} />
        <Figure label="You owe" value={credits(owed_by_us)} note={`to ${peers("owed_by_us")}`} />
      </dl>
      <Loaded from={recent}>
        {({ balances, items }) =>
          items.length > 0 && (
            <>
              <Card title="Balance over time">
                <BalanceChart balances={balances} />
              </Card>
              <Payments items={items} />
            </>
          )
        }
      </Loaded>
      <Services services={services.filter(({ sold, bought }) => sold + bought > 0)} />
      <Accounts accounts={accounts} />
    </>
  );
}

function Payments({ items }: { items: PaymentSum[] }) {
  const jobs = usePoll(() => answer(api.GET("/v1/jobs")), Infinity, [items]).data;
  return (
    <Card
      title="Recent payments"
      about={
        <>
          <code>pocketmesh wallet export</code> lists every receipt.
        </>
      }
    >
      <Table
        rows={items}
        columns={[
          {
            title: "For",
            cell: ({ job, tasks, service }) =>
              job ? (
                <>
                  {count(tasks, "task")} of <JobName id={job} jobs={jobs} />
                </>
              ) : (
                service
              ),
          },
          { title: "With", cell: ({ peer }) => <PeerName peer={peer} /> },
          { title: "Last paid", kind: "number", cell: ({ time }) => ago(time) },
          {
            title: "Amount",
            kind: "number",
            cell: ({ earned, amount }) => <Amount value={earned ? nano(amount) : -nano(amount)} />,
          },
        ]}
      />
    </Card>
  );
}

const UNITS: Record<ServiceTurnover["unit"], (units: number) => string> = {
  bytes,
  byte_hours: (units) => `${bytes(units)}-hours`,
  rounds: (units) => count(units, "round"),
  tokens: (units) => count(units, "token"),
  milliseconds: (units) => `${number(units / 3.6e6)} hours`,
};

function Services({ services }: { services: ServiceTurnover[] }) {
  if (services.length === 0) return null;
  return (
    <Card title="Services" about="What was paid since the daemon started.">
      <Table
        rows={services}
        columns={[
          { title: "Service", cell: ({ service }) => service },
          { title: "Sold", kind: "number", cell: ({ unit, sold }) => UNITS[unit](sold) },
          { title: "Earned", kind: "number", cell: ({ earned }) => credits(earned) },
          { title: "Bought", kind: "number", cell: ({ unit, bought }) => UNITS[unit](bought) },
          { title: "Spent", kind: "number", cell: ({ spent }) => credits(spent) },
        ]}
      />
    </Card>
  );
}

function Accounts({ accounts }: { accounts: Account[] }) {
  return (
    <Card title="Accounts" about="Work in one direction pays off work in the other.">
      <Table
        rows={accounts}
        columns={[
          { title: "Peer", cell: ({ peer }) => <PeerName peer={peer} /> },
          { title: "Your work", kind: "number", cell: ({ done_by_us }) => credits(done_by_us) },
          { title: "Its work", kind: "number", cell: ({ done_for_us }) => credits(done_for_us) },
          {
            title: "Balance",
            kind: "number",
            cell: ({ owes_us, owed_by_us }) => <Amount value={nano(owes_us) - nano(owed_by_us)} />,
          },
        ]}
      />
    </Card>
  );
}

function Amount({ value }: { value: number }) {
  return <b class={value > 0 ? "gain" : ""}>{signed(value)}</b>;
}
