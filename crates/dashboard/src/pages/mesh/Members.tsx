// The members of a closed mesh, and what this device's role lets it do with them.

import { useState } from "preact/hooks";
import { api } from "../../api";
import { ago, count } from "../../format";
import type { Gives, Mesh, MeshChange, MeshMember, MeshRole } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { ROWS_AT_FIRST, Table, type Column } from "../../ui/Table";
import { Badge, Foreign, Warning } from "../../ui/text";

const POWERS: Record<MeshRole, string> = {
  founder: "You are the founder. A deputy can invite and remove members while your device is off.",
  deputy: "You are a deputy, so you can invite and remove members.",
  member: "Only the founder and the deputies can invite and remove members.",
};

export function Members({ mesh, onChanged }: { mesh: Mesh; onChanged: () => void }) {
  const { members, role } = mesh;
  const [wanted, setWanted] = useState("");
  const columns: Column<MeshMember>[] = [
    { title: "Member", cell: (member) => <Name member={member} role={role} /> },
    ...SIGHTING,
  ];
  const actions: Column<MeshMember> = {
    title: "Change",
    kind: "actions",
    cell: (member) => (
      <Changes key={member.peer} member={member} role={role} onChanged={onChanged} />
    ),
  };
  const search = (members.length > ROWS_AT_FIRST || wanted) && (
    <input
      type="search"
      aria-label="Find a member"
      placeholder="Find a member"
      value={wanted}
      onInput={(event) => setWanted(event.currentTarget.value)}
    />
  );
  return (
    <Card title="Members" about={POWERS[role]} aside={search}>
      <Warning text={isolation(mesh)} />
      <Table
        rows={members.filter(({ name }) => name?.toLowerCase().includes(wanted.toLowerCase()))}
        empty={<p class="empty">No member has such a name.</p>}
        columns={role === "member" ? columns : [...columns, actions]}
      />
    </Card>
  );
}

/** The founder's device holds the office of a deputy too. Only it knows that it has the key. */
function Name({ member, role }: { member: MeshMember; role: MeshRole }) {
  const { peer, name, is_here, is_deputy } = member;
  const office = is_here && role === "founder" ? "founder" : is_deputy && "deputy";
  return (
    <span class="row" title={peer}>
      <Foreign text={name ?? ""} />
      {office && <Badge tone="busy">{office}</Badge>}
    </span>
  );
}

const SIGHTING: Column<MeshMember>[] = [
  { title: "Gives", cell: ({ gives }) => <Foreign text={gives ? given(gives) : "–"} /> },
  { title: "Version", cell: ({ version }) => <Foreign text={version ?? "–"} /> },
  { title: "Seen", cell: seen },
];

function given({ cores, services }: Gives): string {
  const all = cores > 0 ? [count(cores, "core"), ...services] : services;
  return all.join(", ") || "nothing";
}

function seen({ is_here, is_connected, last_seen }: MeshMember) {
  if (is_here) return "this device";
  if (is_connected) return <Badge tone="good">connected</Badge>;
  return last_seen ? ago(last_seen) : "not yet";
}

/** Changes spread only from peer to peer, so a device that is alone neither tells nor hears any. */
function isolation({ members, exclusion, role }: Mesh): string | undefined {
  if (members.length < 2 || members.some(({ is_connected }) => is_connected)) return;
  if (exclusion) return "the members do not let this device in: ask for a new invitation";
  return role === "member"
    ? "no member is connected, so this list may be out of date"
    : "no member is connected, so none hears of your changes yet: keep the daemon running";
}

interface ChangesProps {
  member: MeshMember;
  role: MeshRole;
  onChanged: () => void;
}

function Changes({ member, role, onChanged }: ChangesProps) {
  const { peer, name, is_here, is_deputy } = member;
  if (is_here || (is_deputy && role !== "founder")) return null;
  const change = (body: MeshChange) => api.POST("/v1/mesh", { body }).then(onChanged);
  return (
    <div class="row">
      {role === "founder" && (
        <Action
          question={
            is_deputy
              ? `Dismiss ${name}? The members that it has invited stay. Its unused invitations end.`
              : `Let ${name} invite anybody, and remove any member but a deputy?`
          }
          action={() => change(is_deputy ? { dismiss: peer } : { appoint: peer })}
        >
          {is_deputy ? "Dismiss deputy" : "Appoint deputy"}
        </Action>
      )}
      <Action
        question={`Remove ${name}? Its invitation then admits nobody, and only a new one lets it in again.`}
        action={() => change({ remove: peer })}
      >
        Remove
      </Action>
    </div>
  );
}
