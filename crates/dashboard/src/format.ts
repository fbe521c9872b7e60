// Numbers, times and names as people read them.

import type { components, Quantity } from "./schema";

export const ATTO_PER_NANO = 1e9;

// The command line rounds down too.
const grouped = new Intl.NumberFormat("en", { maximumFractionDigits: 0, roundingMode: "trunc" });
const threeDigits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** A number with at least three significant digits: `0.125`, `12,345`, `5.58e-7`. */
export const number = (value: number) =>
  value !== 0 && Math.abs(value) < 1e-4
    ? value.toExponential(2)
    : (Math.abs(value) < 100 ? threeDigits : grouped).format(value);

/** The same, or a dash if there is no value. */
export const optional = (value?: number | null) => (value == null ? "–" : number(value));

export const signed = (value: number) =>
  (value < 0 ? "−" : value > 0 ? "+" : "") + number(Math.abs(value));

export const count = (value: number, noun: string) =>
  `${number(value)} ${noun}${value === 1 ? "" : "s"}`;

export const percent = (share: number) => `${number(share * 100)}\u00a0%`;

/** Converts an amount of the API to nano-credits, the unit of every page. */
export const nano = (atto: string) => Number(atto) / ATTO_PER_NANO;

export const credits = (atto: string) => number(nano(atto));

/** Less than an hour is given in minutes or seconds. */
export function quantity({ amount, unit }: Quantity): string {
  const smaller = unit.replace(/minutes$/, "seconds").replace(/hours$/, "minutes");
  if (smaller !== unit && amount > 0 && amount < 1) {
    return quantity({ amount: amount * 60, unit: smaller });
  }
  if (amount < 1e-6) return `under 0.000001 ${unit}`;
  const digits = threeDigits.format(amount);
  return `${digits} ${digits === "1" ? unit.replace(/s\b/, "") : unit}`;
}

export const coreHours = (amount: number) => quantity({ amount, unit: "core-hours" });

export function bytes(value: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${number(value / 1024 ** power)}\u00a0${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** A duration, as the command line writes it. */
export function span(ms: number): string {
  const whole = (unit: number) => Math.floor(ms / unit);
  const rest = (unit: number) => String(whole(unit) % 60).padStart(2, "0");
  if (ms < 1) return "under 1\u00a0ms";
  if (ms < 1000) return `${whole(1)}\u00a0ms`;
  if (ms < 10_000) return `${(whole(100) / 10).toFixed(1)}\u00a0s`;
  if (ms < 60_000) return `${whole(1000)}\u00a0s`;
  if (ms < 3_600_000) return `${whole(60_000)}\u00a0min ${rest(1000)}\u00a0s`;
  if (ms < 172_800_000) return `${whole(3_600_000)}\u00a0h ${rest(60_000)}\u00a0min`;
  return `${whole(86_400_000)}\u00a0days`;
}

export function ago(time: number): string {
  const ms = Date.now() - time;
  return ms < 5000 ? "just now" : `${span(ms)} ago`;
}

/** The local time of day, with this many digits after the seconds. */
export function clock(time: number, fractionalSecondDigits?: 3): string {
  return new Date(time).toLocaleTimeString("en-GB", {
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    fractionalSecondDigits,
  });
}

/** The local date, and the time of day to the minute. */
export const moment = (time: number) =>
  new Date(time).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });

/** The same with the day of the week, and to the second. */
export function weekdayMoment(time: number): string {
  const weekday = new Date(time).toLocaleDateString("en-GB", { weekday: "short" });
  const date = new Date(time).toLocaleDateString("en-GB", { dateStyle: "medium" });
  return `${weekday} ${date}, ${clock(time)}`;
}

/** The date in UTC, as the command line writes it. A peer may state a time that has none. */
export const day = (time: number) => new Date(time).toJSON()?.split("T")[0] ?? "–";

export const shortPeer = (peer: string) => peer.slice(-8);
export const shortId = (id: string) => id.slice(0, 12);

/** Replaces the characters with which foreign text could hide, or reorder its surroundings. */
export const printable = (text: string) =>
  text.replace(/(?![\t\r\n])[\p{Cc}\p{Bidi_Control}]/gu, "\ufffd");

/** How many of a job's results may be wrong. specs/protocol/verification.md §9. */
export function promised(promise: components["schemas"]["Promise"]) {
  if (promise.on_trust)
    return { value: "Not checked", note: "you trust the devices that do the work" };
  if (promise.regime === "replicas" && promise.executions < 2)
    return { value: "Not known", note: "nobody checks the results" };
  const how = promise.by_check ? "; relies on the checking program" : "";
  if (promise.regime === "small")
    return { value: "None", note: `this device checks every task${how}` };
  if (promise.error === 0) return { value: "None", note: "only your own devices run tasks" };
  const bound = promise.error ?? promise.clique_error;
  if (bound == null) return { value: "Not known", note: "until workers have started" };
  // Only audits allow for cheats that are hired more often than others.
  const among = promise.regime === "replicas" ? "workers" : "bidders";
  return {
    value: `≤\u00a0${percent(bound)}`,
    note: `on average, if ${percent(promise.saboteurs)} of ${among} cheat${how}`,
  };
}
