// One snapshot: its folders, or how it differs from another.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { count, weekdayMoment } from "../../format";
import type { Snapshot } from "../../schema";
import { Card, Empty } from "../../ui/layout";
import { Foreign, Problem, Warning } from "../../ui/text";
import { Browser } from "./Browser";
import { Differences } from "./Differences";
import { folderOf } from "./rows";
import { SaveFolder } from "./Save";

interface Props {
  snapshot: Snapshot;
  /** Those with which it can be compared. */
  others: Snapshot[];
  /** The id of the one with which it is compared at first. */
  against?: string;
  onClose: () => void;
}

export function Opened({ snapshot, others, against, onClose }: Props) {
  const { id, time, source, path, unread, is_damaged, is_pending } = snapshot;
  const [otherId, setOtherId] = useState(against);
  const other = others.find((it) => it.id === otherId);
  const closer = useRef<HTMLButtonElement>(null);
  // The card may open below the screen.
  useLayoutEffect(() => {
    closer.current!.focus();
    closer.current!.closest("section")!.scrollIntoView();
  }, []);
  return (
    <Card
      title={`Snapshot of ${weekdayMoment(time)}`}
      about={
        <>
          <Foreign text={source} />. For a link or a large file, use{" "}
          <code>pocketmesh storage get</code> with <code>--snapshot {id}</code>.
        </>
      }
      aside={
        <button ref={closer} onClick={onClose}>
          Close
        </button>
      }
    >
      {is_damaged && <Problem text="the keepers have lost some of its files" />}
      {unread > 0 && <Warning text={`its run could not read ${count(unread, "path")}`} />}
      {is_pending && <Warning text="it is only on this device, and not safe at the keepers yet" />}
      {others.length > 0 && (
        <label>
          <small>Compare with</small>
          <select value={other?.id ?? ""} onChange={(it) => setOtherId(it.currentTarget.value)}>
            <option value="">None: show its folders</option>
            {others.map((it) => (
              <option value={it.id}>{weekdayMoment(it.time)}</option>
            ))}
          </select>
        </label>
      )}
      {other ? (
        <Differences key={other.id} one={snapshot} other={other} />
      ) : (
        <Browser
          snapshot={id}
          start={folderOf(path)}
          tools={(folder) => <SaveFolder key={folder} folder={folder} snapshot={id} />}
          empty={<Empty title="Nothing was here">The run found no files in this folder.</Empty>}
        />
      )}
    </Card>
  );
}
