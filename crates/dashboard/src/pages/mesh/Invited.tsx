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
    cell: ({ owner }) => (
      <Action
        key={owner}
        question={`Withdraw the open invitations of ${owner}? The members stay.`}
        action={() => api.POST("/v1/mesh", { body: { withdraw: owner } }).then(onChanged)}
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
