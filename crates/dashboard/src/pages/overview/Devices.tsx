// Is everybody connected?

import { count } from "../../format";
import { type Polled, useDaemon } from "../../hooks";
import type { Mesh, MeshMember, Status } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Foreign, Reasons, type Verdict, VerdictLine } from "../../ui/text";
import { given, seen } from "../mesh/Members";

/** A device that is switched off is no problem. One that is on and out of reach is. */
export function connection({ peers }: Status, mesh: Mesh): Verdict {
  if (!mesh.is_closed)
    return { tone: peers > 0 ? "good" : "warn", text: `connected to ${count(peers, "peer")}` };
  if (peers === 0 && mesh.exclusion)
    return { tone: "bad", text: "the members do not let this device in" };
  const others = mesh.members.filter((it) => !it.is_here);
  if (others.length === 0) return { tone: "plain", text: "nobody here yet" };
  const connected = others.filter((it) => it.is_connected).length;
  const text = `connected to ${connected} of ${count(others.length, "other device")}`;
  if (connected === 0 || mesh.warnings?.length || others.some((it) => it.is_unreached))
    return { tone: "warn", text };
  return { tone: connected === others.length ? "good" : "plain", text };
}

export function Devices({ mesh }: { mesh: Polled<Mesh> }) {
  const { status } = useDaemon();
  const isKnown = !mesh.error;
  return (
    <Card title="Devices" aside={<a href="#/mesh">Open mesh</a>}>
      <Loaded from={mesh}>
        {(mesh) => (
          <>
            {isKnown && <VerdictLine {...connection(status, mesh)} />}
            <Reasons findings={mesh.warnings ?? []} />
            {mesh.is_closed && <Others members={mesh.members.filter((it) => !it.is_here)} />}
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** Those that are missing come first, because a long list is cut. */
function Others({ members }: { members: MeshMember[] }) {
  const rank = (it: MeshMember) => (it.is_unreached ? 0 : it.is_connected ? 2 : 1);
  const { shown, more } = useFirst([...members].sort((a, b) => rank(a) - rank(b)));
  return (
    <>
      <ul class="list">
        {shown.map((member) => (
          <li key={member.peer}>
            <p>
              <Foreign text={member.name ?? ""} />
              {member.is_connected && member.gives && (
                <small>
                  <Foreign text={`Gives ${given(member.gives)}`} />
                </small>
              )}
            </p>
            <small>{seen(member)}</small>
          </li>
        ))}
      </ul>
      {more}
    </>
  );
}
