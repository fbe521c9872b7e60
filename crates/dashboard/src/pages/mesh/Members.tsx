// The members of a closed mesh, and what this device's role lets it do with them.

import { useState } from "preact/hooks";
import { api } from "../../api";
import { ago, count, number } from "../../format";
import { useDaemon } from "../../hooks";
import type { Gives, Mesh, MeshChange, MeshMember, MeshRole, Peer } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { ROWS_AT_FIRST, useFirst } from "../../ui/Table";
import { Badge, Foreign, Warning } from "../../ui/text";
import { isRelayed } from "./PeerMap";

const POWERS: Record<MeshRole, string> = {
  founder: "You are the founder. A deputy can invite and remove members while your device is off.",
  deputy: "You are a deputy, so you can invite and remove members.",
  member: "Only the founder and the deputies can invite and remove members.",
};

const LOSSES =
  "It can no longer read its backups here. Keepers delete those backups in time, " +
  "unless its owner restores them on a device that is a member.";

const AS_DEPUTY = "All whom it has invited go too, and those whom only it has removed come back. ";

interface Props {
  mesh: Mesh;
  peers: Peer[];
  onChanged: () => void;
}

export function Members({ mesh, peers, onChanged }: Props) {
  const { members, role, warnings } = mesh;
  const { status } = useDaemon();
  const [wanted, setWanted] = useState("");
  const { shown, more } = useFirst(
    members.filter(({ name }) => name?.toLowerCase().includes(wanted.toLowerCase())),
  );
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
    <Card title="Members" aside={search}>
      {mesh.exclusion && <Warning text={status.unreached ?? undefined} />}
      {warnings?.map(({ text, remedy }) => (
        <Warning text={`${text}: ${remedy}`} />
      ))}
      <div>
        {shown.map((member) => (
          <details key={member.peer} class="member">
            <summary title={member.peer}>
              <span class="name">
                <Foreign text={member.name ?? ""} />
              </span>
              {member.is_deputy && (
                <Badge tone="busy">{member.is_founder ? "founder" : "deputy"}</Badge>
              )}
              <span class="seen">{seen(member)}</span>
            </summary>
            <div class="stack">
              <small>
                <Foreign
                  text={facts(
                    member,
                    peers.find(({ peer }) => peer === member.peer),
                  )}
                />
              </small>
              <Changes member={member} role={role} onChanged={onChanged} />
            </div>
          </details>
        ))}
      </div>
      {shown.length === 0 && <p class="empty">No member has such a name.</p>}
      {more}
      <small>{POWERS[role]}</small>
    </Card>
  );
}

function facts({ gives, version, is_reachable }: MeshMember, connection?: Peer): string {
  const all = [
    gives && `Gives ${given(gives)}`,
    version && `Version ${version}`,
    is_reachable && "Reachable from the internet",
    connection && (isRelayed(connection) ? "Through a relay" : "Direct"),
    connection?.rtt_ms != null && `${number(connection.rtt_ms)} ms`,
  ];
  return all.filter(Boolean).join(" · ");
}

export function given({ cores, services }: Gives): string {
  const all = cores > 0 ? [count(cores, "core"), ...services] : services;
  return all.join(", ") || "nothing";
}

export function seen({ is_here, is_connected, is_unreached, last_seen }: MeshMember) {
  if (is_here) return "this device";
  if (is_connected) return <Badge tone="good">connected</Badge>;
  if (is_unreached) return <Badge tone="bad">online, not reached</Badge>;
  return last_seen ? `seen ${ago(last_seen)}` : "not seen yet";
}

interface ChangesProps {
  member: MeshMember;
  role: MeshRole;
  onChanged: () => void;
}

function Changes({ member, role, onChanged }: ChangesProps) {
  const { peer, name, is_here, is_deputy } = member;
  if (is_here) return <Rename onChanged={onChanged} />;
  if (role === "member" || (is_deputy && role !== "founder")) return null;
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
      <Action question={`Remove ${name}? ${LOSSES}`} action={() => change({ remove: peer })}>
        Remove
      </Action>
      <Action
        question={`Remove ${name} for ever, and end its owner’s unused invitations? ${is_deputy ? AS_DEPUTY : ""}${LOSSES}`}
        action={() => change({ disown: peer })}
      >
        Remove as stolen
      </Action>
    </div>
  );
}

function Rename({ onChanged }: { onChanged: () => void }) {
  async function rename() {
    const value = prompt("A new name for this device")?.trim();
    if (value) await api.POST("/v1/config", { body: { key: "name", value } }).then(onChanged);
  }
  return (
    <div class="row">
      <Action action={rename}>Rename</Action>
    </div>
  );
}
