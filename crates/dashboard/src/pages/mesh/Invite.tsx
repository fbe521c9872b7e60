// Makes an invitation, and shows it as a command and as a QR code. specs/protocol/membership.md §2.

import { useState } from "preact/hooks";
import { answer, api } from "../../api";
import { count, moment, printable } from "../../format";
import { useAction } from "../../hooks";
import type { Invite as Request, Mesh, MeshInvitation, Scope } from "../../schema";
import { Copy } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { QrCode } from "../../ui/QrCode";
import { Foreign, Problem, Warning } from "../../ui/text";

const HOUR_S = 3600;
const DAY_S = 24 * HOUR_S;
const WEEK_S = 7 * DAY_S;
const LIFETIMES: [label: string, seconds: number][] = [
  ["2 hours", 2 * HOUR_S],
  ["1 day", DAY_S],
  ["1 week", WEEK_S],
  ["30 days", 30 * DAY_S],
];

/** The warnings for an invitation without a tested address. */
const LIMITS: Record<Scope, string> = {
  internet:
    "nobody has connected from the internet yet, so leave this device on until the others have joined",
  local_network:
    "this works only on your local network. For others, one member needs a public address: " +
    "switch UPnP on in its router, or forward its port and run `pocketmesh config set announce HOST:PORT`",
  machine: "this works only on this machine, because its daemon has no other address",
};

export function Invite({ mesh, onInvited }: { mesh: Mesh; onInvited: () => void }) {
  const [invitation, setInvitation] = useState<MeshInvitation>();
  const { run, isBusy, error } = useAction();

  function onSubmit(event: Event & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    const body = mesh.is_closed ? request(new FormData(event.currentTarget)) : {};
    run(async () => {
      // After a refusal, the previous invitation must not pass for the new one.
      setInvitation(undefined);
      setInvitation(await answer(api.POST("/v1/mesh/invitations", { body })));
      onInvited();
    });
  }

  return (
    <Card
      title="Invite"
      about={
        mesh.is_closed
          ? "Make one for each person. Devices under one name never check each other’s results."
          : "One string tells a new device where this mesh is."
      }
    >
      <form class="fields" onSubmit={onSubmit}>
        {mesh.is_closed && <Terms mesh={mesh} />}
        <button class="primary" aria-disabled={isBusy}>
          Make an invitation
        </button>
        <Problem text={error?.message} />
      </form>
      <div class="stack" aria-live="polite">
        {invitation && <Invitation key={invitation.code} {...invitation} />}
      </div>
    </Card>
  );
}

function Terms({ mesh }: { mesh: Mesh }) {
  const [owner, setOwner] = useState("");
  const persons = personsCalled(owner.trim(), mesh);
  const [lifetime, setLifetime] = useState(String(WEEK_S));
  return (
    <>
      <label class="grow">
        <small>Person or room</small>
        <input
          name="owner"
          placeholder="A guest"
          autocomplete="off"
          autocapitalize="off"
          onInput={(event) => setOwner(event.currentTarget.value)}
        />
      </label>
      {persons.length > 0 && (
        <label>
          <small>It is for</small>
          <select name="person" key={owner}>
            {persons.map(([label, terms]) => (
              <option value={JSON.stringify(terms)}>{printable(label)}</option>
            ))}
          </select>
        </label>
      )}
      <label>
        <small>Devices</small>
        <input name="devices" class="short" type="number" min={1} defaultValue="1" required />
      </label>
      <label>
        <small>Valid for</small>
        <select
          name="lifetime"
          value={lifetime}
          onChange={(event) => setLifetime(event.currentTarget.value)}
        >
          {LIFETIMES.map(([label, seconds]) => (
            <option value={seconds}>{label}</option>
          ))}
        </select>
      </label>
    </>
  );
}

/** Who can be meant by a name that the mesh knows. */
function personsCalled(owner: string, { members, removed = [] }: Mesh): [string, Request][] {
  const isOwn = ({ name }: { name?: string | null }) => name?.startsWith(`${owner}/`);
  const present = members.filter(isOwn);
  const gone = removed
    .filter(isOwn)
    .filter((it) => !it.heir && (present.length === 0 || it.owner_id === present[0]!.owner_id));
  const replaceable = [...present.filter((it) => !it.is_here && !it.is_deputy), ...gone];
  const replacements = replaceable.map(({ peer, name }): [string, Request] => [
    `A replacement of ${name}`,
    { replaces: peer },
  ]);
  if (present.length > 0)
    return [[`Another device of ${owner}`, { is_new_person: false }], ...replacements];
  if (gone.length === 0) return [];
  return [
    ["A new person with this name", { is_new_person: true }],
    [`The same ${owner} as before`, { is_new_person: false }],
  ];
}

function request(form: FormData): Request {
  return {
    ...JSON.parse(String(form.get("person") ?? "{}")),
    owner: String(form.get("owner")).trim() || null,
    devices: Number(form.get("devices")),
    valid_for_s: Number(form.get("lifetime")),
  };
}

function Invitation(invitation: MeshInvitation) {
  const { code, owner, devices, expires, scope, is_tested, replaces = [] } = invitation;
  const command = `pocketmesh join ${code}`;
  return (
    <>
      {!is_tested && <Warning text={LIMITS[scope]} />}
      <div class="invitation">
        <div class="stack">
          <p>
            <strong>
              For{" "}
              <Foreign text={owner ? `${count(devices ?? 1, "device")} of ${owner}` : "anybody"} />
              {expires && `, until ${moment(expires)}`}
            </strong>
            <small>
              Run this command on the new device.
              {owner && " Show it to nobody else. It is gone once you leave this page."}
            </small>
          </p>
          {replaces.length > 0 && (
            <p>
              <Foreign
                text={`It replaces ${replaces.map((it) => it.name).join(", ")}, and inherits its shares and denials.`}
              />
            </p>
          )}
          <Copy text={command} />
          <code class="address">{command}</code>
          <small>
            For a device without pocketmesh, <code>pocketmesh invite --install</code> prints a line
            that installs it.
          </small>
        </div>
        <QrCode text={code} label="The invitation as a QR code" />
      </div>
    </>
  );
}
