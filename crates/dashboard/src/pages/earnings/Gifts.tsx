// Work that left no debt: what this device gave to projects, and who gave to it. specs/protocol/support.md §4.

import { coreHours, credits } from "../../format";
import type { Gift } from "../../schema";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { PeerName } from "../../ui/text";

export function Given({ gifts }: { gifts: Gift[] }) {
  if (gifts.length === 0) return null;
  return (
    <Card title="Given to projects" about="They owe you nothing for it.">
      <Rows party="Project" gifts={gifts} />
    </Card>
  );
}

export function Received({ gifts }: { gifts: Gift[] }) {
  if (gifts.length === 0) return null;
  return (
    <Card title="Given to you" about="You owe nothing for it. Each volunteer states its own time.">
      <Rows party="Volunteer" gifts={gifts} />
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
        { title: "Nano-credits", kind: "number", cell: ({ amount }) => credits(amount) },
      ]}
    />
  );
}
