// A form about one peer, which a person names as on the command line.

import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import { answer, api } from "../api";
import { shortPeer } from "../format";
import { useAction, useDaemon } from "../hooks";
import { useNames, type Names } from "../names";
import { Problem } from "./text";

const SUGGESTIONS_MAX = 20;
const PEER_ID = /^12D3KooW[1-9A-HJ-NP-Za-km-z]{44}$/;

interface Props {
  /** Of the field for the peer. */
  label: string;
  /** Of the button. */
  verb: string;
  action: (peer: string) => Promise<unknown>;
  /** Further fields. */
  children?: ComponentChildren;
}

export function PeerForm({ label, verb, action, children }: Props) {
  const { status } = useDaemon();
  const names = useNames();
  const listId = useId();
  const [typed, setTyped] = useState("");
  const [suggested, setSuggested] = useState<string[]>([]);
  const { run, isBusy, error } = useAction();
  const loadKnown = () => knownPeers(names, status.peer);
  const matches = suggested.map((peer) => names.label(peer)).filter((it) => it.includes(typed));

  function onSubmit(event: Event) {
    event.preventDefault();
    run(async () => {
      await action(find(typed.trim(), await loadKnown(), names));
      setTyped("");
    });
  }

  return (
    <form class="fields" onSubmit={onSubmit}>
      <label class="grow">
        <small>{label}</small>
        <input
          list={listId}
          placeholder="Name or peer id"
          required
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          value={typed}
          onFocus={() => loadKnown().then(setSuggested, console.warn)}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </label>
      <datalist id={listId}>
        {matches.slice(0, SUGGESTIONS_MAX).map((name) => (
          <option value={name} />
        ))}
      </datalist>
      {children}
      <button aria-disabled={isBusy}>{verb}</button>
      <Problem text={error?.message} />
    </form>
  );
}

/** The other peers that have a name, are connected, or have made a recent offer. */
async function knownPeers(names: Names, me: string): Promise<string[]> {
  const connected = await answer(api.GET("/v1/peers"));
  const { heard } = await answer(api.GET("/v1/market"));
  const all = new Set([
    ...names.peers(),
    ...connected.map(({ peer }) => peer),
    ...heard.map(({ requester }) => requester),
  ]);
  all.delete(me);
  return [...all];
}

/** The peer with this id, short id or name, or the only device of this owner. */
function find(wanted: string, known: string[], names: Names): string {
  if (PEER_ID.test(wanted)) return wanted;
  const [peer, ...others] = known.filter((peer) => {
    const name = names.of(peer);
    return [shortPeer(peer), name, name?.split("/")[0]].includes(wanted);
  });
  if (!peer)
    throw new Error(`no other peer is known as \`${wanted}\`: choose one, or paste its whole id`);
  if (others.length > 0)
    throw new Error(`\`${wanted}\` fits several devices: choose one, or paste its whole id`);
  return peer;
}
