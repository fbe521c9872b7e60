// Is my backup safe?

import { ago, bytes, count, printable } from "../../format";
import { type Polled, useDaemon } from "../../hooks";
import type { Backup as Schedule, Locker, ServiceProblem } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Reasons, VerdictLine } from "../../ui/text";
import { BackupState } from "../files/Backups";
import { safety } from "../files/safety";
import { Transfers } from "../files/Transfers";

interface Storage {
  own?: Locker | null;
  backups: Schedule[];
}

/** Failures stand above every page. */
export const isOfBackup = (it: ServiceProblem) => it.service === "storage" && !it.is_failure;

export function Backup({ storage }: { storage: Polled<Storage> }) {
  return (
    <Card title="Your backup" aside={<a href="#/files">Open files</a>}>
      <Loaded from={storage}>
        {({ own, backups }) =>
          own ? (
            <Stored locker={own} backups={backups} />
          ) : (
            <VerdictLine tone="plain" text="this device has no backup in the mesh" />
          )
        }
      </Loaded>
    </Card>
  );
}

function Stored({ locker, backups }: { locker: Locker; backups: Schedule[] }) {
  const { files, changed } = locker;
  const problems = useDaemon().status.problems?.filter(isOfBackup) ?? [];
  const verdict = safety(locker, backups);
  const { shown, more } = useFirst(backups);
  return (
    <>
      <div>
        <VerdictLine {...verdict} />
        <small>
          {count(files, "file")}, {bytes(locker.bytes)}
          {changed && `, changed ${ago(changed)}`}
        </small>
      </div>
      <Transfers locker={locker} />
      <Reasons findings={problems.map((it) => it.finding)} />
      <ul class="list">
        {shown.map((backup) => (
          <li key={backup.source}>
            <p>
              {printable(backup.source)}
              <small>{backup.stored ? `Stored ${ago(backup.stored)}` : "Not stored yet"}</small>
            </p>
            <BackupState backup={backup} />
          </li>
        ))}
      </ul>
      {more}
    </>
  );
}
