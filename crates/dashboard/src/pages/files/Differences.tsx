// The paths that two snapshots have differently.

import { useState } from "preact/hooks";
import { answer, api } from "../../api";
import { bytes, weekdayMoment } from "../../format";
import { usePoll } from "../../hooks";
import type { Snapshot, SnapshotChange } from "../../schema";
import { Empty, Loaded } from "../../ui/layout";
import { Badge, Foreign, Problem, type Tone } from "../../ui/text";
import { PAGE_ROWS, Pager } from "./Pager";
import { isFolder, isLink, type Row } from "./rows";
import { SaveFile } from "./Save";

const CHANGES: Record<SnapshotChange, { tone: Tone; word: string }> = {
  added: { tone: "good", word: "added" },
  removed: { tone: "bad", word: "gone" },
  changed: { tone: "busy", word: "changed" },
  metadata: { tone: "plain", word: "time or mode" },
  unread: { tone: "warn", word: "unread" },
};

export function Differences({ one, other }: { one: Snapshot; other: Snapshot }) {
  const [from, to] = one.time < other.time ? [one, other] : [other, one];
  const [ends, setEnds] = useState<string[]>([]);
  async function load() {
    const body = { from: from.id, to: to.id, after: ends.at(-1) };
    return { ends, rows: await answer(api.POST("/v1/storage/snapshots/diff", { body })) };
  }
  const page = usePoll(load, Infinity, [ends]);
  return (
    <Loaded from={page}>
      {({ ends, rows }) => (
        <>
          <p>
            From {weekdayMoment(from.time)} to {weekdayMoment(to.time)}:
          </p>
          <Problem text={page.error?.message} />
          <ul class="list">
            {rows.slice(0, PAGE_ROWS).map(({ path, change, before, after }) => (
              <li key={path}>
                <p class="roomy">
                  <Badge tone={CHANGES[change].tone}>{CHANGES[change].word}</Badge>{" "}
                  <Foreign text={path} />
                  <small>
                    <Foreign text={[before, after].map(state).filter(Boolean).join(" → ")} />
                  </small>
                </p>
                {before && change !== "metadata" && (
                  <SaveFile row={before} snapshot={from.id}>
                    Save the older
                  </SaveFile>
                )}
              </li>
            ))}
          </ul>
          {rows.length === 0 && <Empty title="No differences">Both have the same files.</Empty>}
          <Pager ends={ends} rows={rows} onTurn={setEnds} />
        </>
      )}
    </Loaded>
  );
}

function state(row?: Row | null) {
  if (!row) return "";
  if (isFolder(row)) return row.problem ?? "folder";
  if (row.is_lost) return "lost at the keepers";
  return row.problem ?? (isLink(row) ? "link" : bytes(row.len));
}
