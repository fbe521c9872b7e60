// The daemon's judgement of stored files, and the figures beside it.

import { answer, api } from "../../api";
import { ago, count, day } from "../../format";
import { OFTEN_MS, type Polled, usePoll } from "../../hooks";
import type { Locker, Safety, SafetyState } from "../../schema";
import type { Tone, Verdict } from "../../ui/text";

const TONES: Record<SafetyState, Tone> = {
  safe: "good",
  empty: "plain",
  pending: "busy",
  at_risk: "warn",
  failing: "bad",
};

export const useSafety = () => usePoll(() => answer(api.GET("/v1/storage/safety")), OFTEN_MS);

/** An earlier answer does not count once the daemon is silent. */
export function verdictOn({ id }: Locker, { data, error }: Polled<Safety[]>): Verdict {
  if (error) return { tone: "warn", text: "not known: the daemon does not say" };
  const safety = data?.find(({ locker }) => locker === id);
  return safety
    ? { tone: TONES[safety.state], text: safety.text }
    : { tone: "plain", text: "asking the keepers…" };
}

/** What loss the data survives, as `pocketmesh storage status` says it. */
export function redundancy({ health }: Locker): string {
  if (!health) return "";
  const { places, whole, needed, kept_until, confirmed } = health;
  const share = `${whole} of ${count(places, "keeper")}`;
  if (whole < needed) return `${share}; reading needs ${needed}`;
  const loss = whole > needed ? `the loss of ${whole - needed}` : "no further loss";
  const kept = kept_until
    ? `until ${day(kept_until)} even if this device stays off`
    : "without an end";
  const age = confirmed ? `confirmed ${ago(confirmed)}` : "not confirmed yet";
  return `${share}; survives ${loss}; kept ${kept}; ${age}`;
}
