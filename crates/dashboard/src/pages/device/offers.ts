// The settings that each give something to a whole group, and what a change of them does.

import type { ChangeSetting } from "../../schema";

interface Offer {
  label: string;
  /** The value with which the device gives it. */
  onWhen: boolean;
  /** The button that ends it. */
  end: string;
  /** What the end means. */
  ending: string;
  /** What the beginning means, if that is more than the label says. */
  beginning?: string;
}

export const OFFERS = {
  "provide.enabled": {
    label: "Run tasks of others",
    onWhen: true,
    end: "Stop running tasks",
    ending: "This device then runs no sandboxed tasks of other devices, in any mode.",
  },
  "provide.private": {
    label: "Serve peers outside my fleet",
    onWhen: false,
    end: "Make this device private",
    ending:
      "Everybody outside your fleet then loses this device: it runs none of their tasks, serves " +
      "them no files, and no longer keeps their backups, which they must move elsewhere.",
    beginning:
      "Peers outside your fleet may then run sandboxed programs here, and use all that you share. " +
      "`pocketmesh doctor` says whether this system can seal the sandbox.",
  },
  "provide.members": {
    label: "Give members more",
    onWhen: true,
    end: "Treat members as strangers",
    ending:
      "Members then send no long tasks, and their backups get only the space that strangers get.",
  },
  "provide.relay": {
    label: "Relay for others",
    onWhen: true,
    end: "Stop relaying",
    ending: "Devices that reach each other only through this one then lose their connection.",
  },
} satisfies Record<string, Offer>;

export const offerOf = (key: string) => (OFFERS as Record<string, Offer | undefined>)[key];

/** What the owner has to confirm before this change, if anything. */
export function questionFor({ key, value }: ChangeSetting): string | undefined {
  const offer = offerOf(key);
  if (!offer) return;
  if (value === String(offer.onWhen))
    return offer.beginning && `${offer.label}? ${offer.beginning}`;
  return `${offer.end}? ${offer.ending}\n\nThe switch “${offer.label}” on My device undoes this.`;
}
