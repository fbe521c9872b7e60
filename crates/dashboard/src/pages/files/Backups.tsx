// The folders that the daemon stores on a schedule. Only the command line can change them.

import { ago, bytes, count, printable, span } from "../../format";
import type { Backup } from "../../schema";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { Badge, Reasons } from "../../ui/text";

export function Backups({ backups }: { backups: Backup[] }) {
  if (backups.length === 0) return null;
  // Holds have a card of their own, right below.
  const findings = backups.flatMap((it) => it.findings).filter((it) => it.code !== "snapshot_held");
  return (
    <Card title="Scheduled backups">
      <Table
        rows={backups}
        columns={[
          {
            title: "Source",
            kind: "wide",
            cell: (it) => (
              <>
                {printable(it.source)} <BackupState backup={it} />
                {it.paused_by && (
                  <small>It waits for your rules: {it.paused_by.replace("_", " ")}.</small>
                )}
              </>
            ),
          },
          {
            title: "Contents",
            kind: "number",
            cell: ({ snapshot }) =>
              snapshot ? `${count(snapshot.files, "file")}, ${bytes(snapshot.bytes)}` : "–",
          },
          { title: "Every", kind: "number", cell: (it) => span(it.every_ms) },
          { title: "Stored", kind: "number", cell: (it) => (it.stored ? ago(it.stored) : "never") },
        ]}
      />
      <Reasons findings={findings} />
    </Card>
  );
}

export function BackupState({ backup }: { backup: Backup }) {
  if (backup.is_overdue) return <Badge tone="bad">overdue</Badge>;
  if (backup.is_at_risk) return <Badge tone="warn">at risk</Badge>;
  if (backup.is_running) return <Badge tone="busy">running</Badge>;
  return backup.stored ? <Badge tone="good">on time</Badge> : <Badge tone="plain">waiting</Badge>;
}
