// Work that left no debt: what this device gave to others, and who gave to it. specs/protocol/support.md §4.

import { coreHours, credits } from "../../format";
import type { Gift, LentTime } from "../../schema";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { PeerName } from "../../ui/text";

export function Given({ gifts }: { gifts: Gift[] }) {
  if (gifts.length === 0) return null;
  return (
    <Card title="Given to others" about="They owe you nothing for it.">
      <Rows party="To" gifts={gifts} />
    </Card>
  );
}

export function Received({ gifts }: { gifts: Gift[] }) {
  if (gifts.length === 0) return null;
  return (
    <Card title="Given to you" about="You owe nothing for it. Each device states its own time.">
      <Rows party="From" gifts={gifts} />
    </Card>
  );
}

export function Lent({ lent }: { lent: LentTime[] }) {
  if (lent.length === 0) return null;
  return (
    <Card title="Lent to others" about="Their own programs have run here, for free.">
      <Table
        rows={lent}
        columns={[
          { title: "To", cell: ({ peer }) => <PeerName peer={peer} /> },
          { title: "Time", kind: "number", cell: ({ core_hours }) => coreHours(core_hours) },
        ]}
      />
    </Card>
  );
}

function Rows({ party, gifts }: { party: string; gifts: Gift[] }) {
  return (
    <Table
      rows={gifts}
      columns={[
        { title: party, cell: ({ peer }) => <PeerName peer={peer} /> },
        { title: "Time", kind: "number", cell: ({ core_hours }) => coreHours(core_hours) },
        { title: "Nano-credits", kind: "price", cell: ({ amount }) => credits(amount) },
      ]}
    />
  );
}
