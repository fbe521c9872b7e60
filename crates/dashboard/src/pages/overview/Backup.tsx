// Is my backup safe?

import { ago, bytes, count, printable } from "../../format";
import { type Polled, useDaemon } from "../../hooks";
import type { Backup as Schedule, Locker, Safety, ServiceProblem } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Reasons, type Verdict, VerdictLine } from "../../ui/text";
import { BackupState } from "../files/Backups";
import { redundancy, verdictOn } from "../files/safety";
import { Transfers } from "../files/Transfers";

interface Storage {
  own?: Locker | null;
  backups: Schedule[];
}

/** Failures stand above every page. */
export const isOfBackup = (it: ServiceProblem) => it.service === "storage" && !it.is_failure;

export function Backup({
  storage,
  safety,
}: {
  storage: Polled<Storage>;
  safety: Polled<Safety[]>;
}) {
  return (
    <Card title="Your backup" aside={<a href="#/files">Open files</a>}>
      <Loaded from={storage}>
        {({ own, backups }) =>
          own ? (
            <Stored locker={own} backups={backups} verdict={verdictOn(own, safety)} />
          ) : (
            <VerdictLine tone="plain" text="this device has no backup in the mesh" />
          )
        }
      </Loaded>
    </Card>
  );
}

interface StoredProps {
  locker: Locker;
  backups: Schedule[];
  verdict: Verdict;
}

function Stored({ locker, backups, verdict }: StoredProps) {
  const { files, changed } = locker;
  const problems = useDaemon().status.problems?.filter(isOfBackup) ?? [];
  const { shown, more } = useFirst(backups);
  return (
    <>
      <div>
        <VerdictLine {...verdict} />
        <small>{redundancy(locker)}</small>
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
