// The problems that the owner has to solve. They stand above every page.

import { span } from "./format";
import type { Status } from "./schema";

export function alarms(status: Status): string[] {
  const { config_error, needs_restart } = status.rules;
  return [
    status.payments_stopped && `payments are stopped: ${status.payments_stopped}`,
    status.disk_full && `the disk is full: ${status.disk_full}`,
    status.clocks
      ? `${status.clocks.text}: ${status.clocks.remedy}`
      : status.clock_ahead_ms &&
        `the clock is off by ${span(Math.abs(status.clock_ahead_ms))}: correct it to take part`,
    status.identity_elsewhere && "another device uses the identity of this one: stop that device",
    ...status.damage.map(({ text, remedy }) => `${text}: ${remedy}`),
    ...(status.problems ?? [])
      .filter(({ is_failure }) => is_failure)
      .map(({ service, finding }) => `a failure in ${service}: ${finding.text}: ${finding.remedy}`),
    config_error && `your settings are not in force: ${config_error}`,
    needs_restart.length > 0 && `restart the daemon to apply ${needs_restart.join(", ")}`,
  ].filter((text) => typeof text === "string");
}
