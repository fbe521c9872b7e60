// The names of peers, which stand for their ids in all that people read and type.

import { createContext } from "preact";
import { useContext, useMemo } from "preact/hooks";
import { answer, api } from "./api";
import { shortPeer } from "./format";
import { SELDOM_MS, usePoll } from "./hooks";
import type { Status } from "./schema";

/** A large mesh has thousands of names, and they rarely change. */
const MEMBERS_EVERY_MS = 30_000;

/** With `/`, `@`, `_` or `-` beside it, an id is part of an address or of a name. */
const WORD = /[\p{L}\p{N}/@_-]+/gu;

/** What a closed mesh calls its members, and else what the fleet calls its devices. */
export class Names {
  readonly #byId: Map<string, string>;
  readonly #byShortId: Map<string, string>;

  constructor(names: Record<string, string>) {
    const entries = Object.entries(names);
    this.#byId = new Map(entries);
    this.#byShortId = new Map(entries.map(([peer, name]) => [shortPeer(peer), name]));
  }

  /** The ids of all peers that have a name. */
  peers(): string[] {
    return [...this.#byId.keys()];
  }

  of(peer: string): string | undefined {
    return this.#byId.get(peer);
  }

  /** The name, or else the short id that the command line shows. */
  label(peer: string): string {
    return this.of(peer) ?? shortPeer(peer);
  }

  /** The text with names in place of ids. The daemon's sentences know only ids. */
  putIn(text: string): string {
    return text.replace(WORD, (word) => this.of(word) ?? this.#byShortId.get(word) ?? word);
  }
}

/** `App` provides it. */
export const KnownNames = createContext(new Names({}));
export const useNames = () => useContext(KnownNames);

/** Follows the daemon's names. A new member has its name as soon as it is connected. */
export function useLoadedNames({ peers }: Status): Names {
  const fleet = usePoll(() => answer(api.GET("/v1/fleet")), SELDOM_MS).data;
  const mesh = usePoll(() => answer(api.GET("/v1/mesh/names")), MEMBERS_EVERY_MS, [peers]).data;
  return useMemo(() => {
    const devices = fleet?.members.map(({ peer, name }) => [peer, name]) ?? [];
    return new Names({ ...Object.fromEntries(devices), ...mesh?.removed, ...mesh?.names });
  }, [fleet, mesh]);
}
