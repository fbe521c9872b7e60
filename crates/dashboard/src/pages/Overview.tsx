// The first page: what is happening, and whether all is safe.

import { alarms } from "../alarms";
import { answer, api } from "../api";
import { OFTEN_MS, SELDOM_MS, useDaemon, usePoll } from "../hooks";
import type { Status } from "../schema";
import { Card, Page } from "../ui/layout";
import { Reasons, type Verdict, VerdictLine } from "../ui/text";
import { useSafety, verdictOn } from "./files/safety";
import { Confirmations } from "./grants/DeviceGrants";
import { Undecided } from "./mesh/Undecided";
import { Backup, isOfBackup } from "./overview/Backup";
import { connection, Devices } from "./overview/Devices";
import { RecentJobs } from "./overview/RecentJobs";
import { Users } from "./overview/Users";

/** These problems have cards with buttons. */
const DECISIONS = ["join_undecided", "awaits_confirmation"];

export function Overview() {
  const { status } = useDaemon();
  const problems = status.problems ?? [];
  const changes = [status.peers, problems.length];
  const mesh = usePoll(() => answer(api.GET("/v1/mesh")), SELDOM_MS, changes);
  const grants = usePoll(() => answer(api.GET("/v1/grants/table")), SELDOM_MS, changes);
  const storage = usePoll(loadStorage, OFTEN_MS);
  const safety = useSafety();
  const own = storage.data?.own;
  // Failures stand above every page.
  const warnings = problems.filter(
    (it) => !it.is_failure && !DECISIONS.includes(it.finding.code) && !(own && isOfBackup(it)),
  );
  const isKnown = mesh.data && storage.data && safety.data && !mesh.error && !storage.error;
  const verdict: Verdict = isKnown
    ? overall(status, connection(status, mesh.data!), own ? verdictOn(own, safety) : undefined)
    : { tone: "plain", text: "asking the daemon…" };
  return (
    <Page title="Overview" about={<VerdictLine {...verdict} isStatus />}>
      {mesh.data && <Undecided mesh={mesh.data} onChanged={mesh.renew} />}
      <Confirmations grants={grants.data ?? []} onChanged={grants.renew} />
      <div class="columns">
        <div class="stack">
          <Backup storage={storage} safety={safety} />
          <RecentJobs />
        </div>
        <div class="stack">
          <Devices mesh={mesh} />
          <Users />
        </div>
      </div>
      {warnings.length > 0 && (
        <Card title="Worth a look">
          <Reasons findings={warnings.map((it) => it.finding)} />
        </Card>
      )}
    </Page>
  );
}

async function loadStorage() {
  const { own } = await answer(api.GET("/v1/storage"));
  return { own, backups: own ? await answer(api.GET("/v1/storage/backups")) : [] };
}

/** Green only if nothing is at risk, and nothing waits for the owner. */
function overall(status: Status, devices: Verdict, backup?: Verdict): Verdict {
  const tones = [devices.tone, backup?.tone];
  if (tones.includes("bad") || alarms(status).length > 0)
    return { tone: "bad", text: "something is wrong" };
  if (backup?.tone === "busy") return { tone: "busy", text: "your backup is under way" };
  if (tones.includes("warn") || status.problems?.length)
    return { tone: "warn", text: "something needs your attention" };
  return backup?.tone === "good"
    ? { tone: "good", text: "everything is safe" }
    : { tone: "plain", text: "nothing needs your attention" };
}
