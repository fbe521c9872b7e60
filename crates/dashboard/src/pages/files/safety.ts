// Whether the owner's stored files are safe, in one sentence.

import { ago, bytes, count, day } from "../../format";
import type { Backup, Locker } from "../../schema";
import type { Verdict } from "../../ui/text";

/** Good only if the keepers have confirmed every byte, and no backup is late or under way. */
export function safety(locker: Locker, backups: Backup[]): Verdict {
  const keepers = redundancy(locker);
  if (keepers.tone === "bad" || !locker.health) return keepers;
  if (backups.some((it) => it.is_overdue)) return { tone: "bad", text: "a backup is overdue" };
  if (locker.waiting_bytes > 0)
    return {
      tone: "busy",
      text: `not safe yet: ${bytes(locker.waiting_bytes)} are only on this device`,
    };
  if (backups.some((it) => it.is_running))
    return { tone: "busy", text: "not safe yet: a backup is running" };
  if (keepers.tone !== "good") return keepers;
  if (backups.some((it) => it.is_at_risk || !it.stored))
    return { tone: "warn", text: "a backup has not stored all of its files" };
  if (locker.files === 0 && backups.length === 0)
    return { tone: "plain", text: `nothing is stored yet; ${keepers.text}` };
  return { tone: "good", text: `safe at ${keepers.text}` };
}

/** The first line of `pocketmesh storage status`. */
export function redundancy({ health, keepers, lost_files }: Locker): Verdict {
  if (!health) return { tone: "warn", text: "no keepers are in use" };
  const { places, whole, needed, kept_until, confirmed } = health;
  // Otherwise every start of the daemon would look like a loss.
  if (whole < needed && keepers.some(({ state }) => state === "unasked"))
    return { tone: "busy", text: "asking the keepers…" };
  const share = `${whole} of ${count(places, "keeper")}`;
  if (lost_files) return { tone: "bad", text: `${share}; ${count(lost_files, "file")} lost` };
  if (whole < needed)
    return { tone: "bad", text: `${share}; not readable with fewer than ${needed}` };
  const loss = whole > needed ? `the loss of ${whole - needed}` : "no further loss";
  const kept = kept_until
    ? `until ${day(kept_until)} even if this device stays off`
    : "without an end";
  const age = confirmed ? `confirmed ${ago(confirmed)}` : "not confirmed yet";
  return {
    tone: whole === places && confirmed ? "good" : "warn",
    text: `${share}; survives ${loss}; kept ${kept}; ${age}`,
  };
}
