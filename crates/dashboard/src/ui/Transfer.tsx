// Bytes on their way: how far they are, how fast, and what holds them up.

import { bytes, span } from "../format";
import type { Transfer as Progress, TransferWait } from "../schema";

const WAITS: Record<TransferWait, string> = {
  offline: "this device is offline",
  relay_limit: "the relay has used up its allowance",
  own_limit: "at your limit on bandwidth",
  own_line: "as fast as your line allows",
  silent_peer: "the other device does not answer",
};

export function Transfer({ what, progress }: { what: string; progress: Progress }) {
  const { bytes_done, bytes_total, bytes_per_s, left_ms, wait } = progress;
  const facts = [
    `${what}: ${bytes(bytes_done)}${bytes_total > 0 ? ` of ${bytes(bytes_total)}` : ""}`,
    bytes_per_s > 0 && `${bytes(bytes_per_s)}/s`,
    left_ms && `about ${span(left_ms)} left`,
    wait && WAITS[wait],
  ];
  return (
    <div>
      {bytes_total > 0 && (
        <div class="progress">
          <span
            style={{ width: `${(100 * bytes_done) / bytes_total}%`, background: "var(--busy)" }}
          />
        </div>
      )}
      <small>{facts.filter(Boolean).join(" · ")}</small>
    </div>
  );
}
