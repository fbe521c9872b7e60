// The peers that this device works for, and those that it refuses. specs/protocol/admission.md.

import type { ComponentChildren } from "preact";
import { answer, api } from "../../api";
import { shortId } from "../../format";
import { useDaemon } from "../../hooks";
import { useNames } from "../../names";
import type { Setting } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { PeerForm } from "../../ui/PeerForm";
import { useFirst } from "../../ui/Table";
import { PeerName } from "../../ui/text";
import { consequences } from "./denial";

type Section = "allow" | "deny";
type Key = `${Section}.${"requesters" | "programs"}`;

interface Props {
  settings: Setting[];
  onChanged: () => void;
}

export function Admission({ settings, onChanged }: Props) {
  const { status } = useDaemon();
  const names = useNames();
  const isOpen = idsIn(settings, "allow.requesters").length === 0;
  const add = (key: Key, id: string) => edit(key, (ids) => ids.add(id)).then(onChanged);

  async function deny(peer: string) {
    const warnings = await consequences(peer, status);
    const question = [`Deny ${names.label(peer)}?`, ...warnings].join("\n\n");
    if (warnings.length === 0 || confirm(question)) await add("deny.requesters", peer);
  }

  return (
    <div class="columns">
      <Card
        title="Allowed"
        about={
          isOpen
            ? "It works for everybody who is not denied. The first peer that you allow shuts out all others, except your fleet and your projects."
            : "It works only for these peers, your fleet and your projects. Without any, it works for everybody again."
        }
      >
        <PeerForm
          label="Peer to allow"
          verb="Allow"
          action={(peer) => add("allow.requesters", peer)}
        />
        <Entries section="allow" settings={settings} onChanged={onChanged} />
      </Card>
      <Card title="Denied" about="It neither serves nor hires these peers. That holds at once.">
        <PeerForm label="Peer to deny" verb="Deny" action={deny} />
        <Entries section="deny" settings={settings} onChanged={onChanged} />
      </Card>
    </div>
  );
}

/** Programs are added on the command line, but whoever reads the list has to see them. */
function Entries({ section, settings, onChanged }: Props & { section: Section }) {
  const rows = (key: Key, name: (id: string) => ComponentChildren) =>
    idsIn(settings, key).map((id) => (
      <li key={id}>
        <p>{name(id)}</p>
        <Action action={() => edit(key, (ids) => ids.delete(id)).then(onChanged)}>Remove</Action>
      </li>
    ));
  const { shown, more } = useFirst([
    ...rows(`${section}.requesters`, (peer) => <PeerName peer={peer} />),
    ...rows(`${section}.programs`, (id) => (
      <>
        Program <span class="id">{shortId(id)}</span>
        {section === "allow" && <small>Only allowed programs run for others</small>}
      </>
    )),
  ]);
  return (
    <>
      <ul class="list">{shown}</ul>
      {more}
    </>
  );
}

/** The value is a list in TOML, whose ids have only letters and digits. */
function idsIn(settings: Setting[], key: Key): string[] {
  return settings.find((setting) => setting.key === key)?.value?.match(/\w+/g) ?? [];
}

async function edit(key: Key, change: (ids: Set<string>) => void) {
  // The list is saved as a whole, and a command may have changed it since the page has read it.
  const { settings } = await answer(api.GET("/v1/config"));
  const ids = new Set(idsIn(settings, key));
  change(ids);
  // A list of ids looks the same in JSON and in TOML.
  await api.POST("/v1/config", { body: { key, value: JSON.stringify([...ids]) } });
}
