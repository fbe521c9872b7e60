// The invitations with which devices can still enter a closed mesh.

import { api } from "../../api";
import { moment, number } from "../../format";
import type { Invited as Row, Mesh } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { Table, type Column } from "../../ui/Table";
import { Foreign } from "../../ui/text";

const COLUMNS: Column<Row>[] = [
  { title: "For", cell: ({ owner }) => <Foreign text={owner} /> },
  { title: "Devices left", cell: ({ devices }) => number(devices) },
  { title: "Until", cell: ({ expires }) => moment(expires) },
];

export function Invited({ mesh, onChanged }: { mesh: Mesh; onChanged: () => void }) {
  if (mesh.invited.length === 0) return null;
  const withdraw: Column<Row> = {
    title: "Change",
    kind: "actions",
    // Invitations end only with their owner, so the button would also remove an owner's members.
    cell: ({ owner }) =>
      !mesh.members.some((member) => member.owner === owner) && (
        <Action
          key={owner}
          question={`Withdraw all invitations of ${owner}? A device that has just joined with one is removed.`}
          action={() => api.POST("/v1/mesh", { body: { remove: owner } }).then(onChanged)}
        >
          Withdraw
        </Action>
      ),
  };
  return (
    <Card title="Open invitations">
      <Table
        rows={mesh.invited}
        columns={mesh.role === "member" ? COLUMNS : [...COLUMNS, withdraw]}
      />
    </Card>
  );
}
