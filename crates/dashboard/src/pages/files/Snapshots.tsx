// What the runs of backups have seen, one source at a time. specs/guides/backups.md.

import { useState } from "preact/hooks";
import { answer, api } from "../../api";
import { bytes, number, printable, shortPeer, weekdayMoment } from "../../format";
import { SELDOM_MS, useDaemon, usePoll } from "../../hooks";
import { useNames } from "../../names";
import type { Snapshot } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card, Empty } from "../../ui/layout";
import { Table, useFirst } from "../../ui/Table";
import { Badge, Foreign, Problem } from "../../ui/text";
import { Opened } from "./Opened";

/** Equal for the snapshots of one folder. */
const sourceOf = ({ path, series }: Snapshot) => JSON.stringify([path, series]);

const ofSource = (all: Snapshot[], one: Snapshot) =>
  all.filter((it) => sourceOf(it) === sourceOf(one));

interface Choice {
  id: string;
  /** The id of a snapshot to compare it with. */
  against?: string;
}

interface Props {
  /** The newest first. */
  all: Snapshot[];
  onOpen: (choice: Choice) => void;
}

async function load() {
  const all = await answer(api.GET("/v1/storage/snapshots"));
  return all.sort((one, other) => other.order - one.order);
}

export function Snapshots({ onChanged }: { onChanged: () => void }) {
  const { data: all, error, renew } = usePoll(load, SELDOM_MS);
  const [choice, choose] = useState<Choice>();
  if (!all?.length) return <Problem text={error?.message} />;
  const opened = all.find(({ id }) => id === choice?.id);
  async function accept(id: string) {
    await api.POST("/v1/storage/snapshots/accept", { body: [id] });
    renew();
    onChanged();
  }
  return (
    <>
      <Holds all={all} onOpen={choose} onAccept={accept} />
      <History all={all} onOpen={choose} />
      {opened && (
        <Opened
          key={choice}
          snapshot={opened}
          others={ofSource(all, opened).filter((it) => it !== opened)}
          against={choice?.against}
          onClose={() => choose(undefined)}
        />
      )}
    </>
  );
}

function Holds({ all, onOpen, onAccept }: Props & { onAccept: (id: string) => Promise<void> }) {
  const { shown, more } = useFirst(all.filter((it) => it.hold));
  if (shown.length === 0) return null;
  function compareWithNext(held: Snapshot) {
    const later = ofSource(all, held).filter((it) => it.order > held.order);
    onOpen({ id: held.id, against: later.at(-1)?.id });
  }
  return (
    <Card
      title="Held snapshots"
      about="Much has changed at once, so the state before stays. If you meant the change, accept it."
    >
      <ul class="list">
        {shown.map((it) => (
          <li key={it.id}>
            <p class="roomy">
              <Foreign text={it.source} />: <Foreign text={it.hold!} />
              <small>After {weekdayMoment(it.time)}</small>
            </p>
            <span class="row">
              <button onClick={() => compareWithNext(it)}>Show the changes</button>
              <Action
                question="Accept the change? Later runs may then delete the snapshot before it."
                action={() => onAccept(it.id)}
              >
                Accept
              </Action>
            </span>
          </li>
        ))}
      </ul>
      {more}
    </Card>
  );
}

function History({ all, onOpen }: Props) {
  const sources = new Map([...all].reverse().map((it) => [sourceOf(it), it]));
  const [chosen, setChosen] = useState(sourceOf(all[0]!));
  const source = sources.get(chosen) ?? all[0]!;
  const [day, setDay] = useState("");
  // Without a zone, this is a local time.
  const end = day ? Date.parse(`${day}T23:59:59.999`) : Infinity;
  return (
    <Card
      title="Snapshots"
      about="Each run of a backup, in local time. Open one to get files back."
    >
      <div class="fields">
        <label>
          <small>Source</small>
          <select value={sourceOf(source)} onChange={(it) => setChosen(it.currentTarget.value)}>
            {[...sources.keys()].sort().map((key) => (
              <SourceOption key={key} snapshot={sources.get(key)!} />
            ))}
          </select>
        </label>
        <label>
          <small>Up to the day</small>
          <input type="date" onChange={(it) => setDay(it.currentTarget.value)} />
        </label>
      </div>
      <Table
        rows={ofSource(all, source).filter(({ time }) => time <= end)}
        empty={<Empty title="No snapshot is that old">Choose a later day.</Empty>}
        columns={[
          { title: "Time", kind: "wide", cell: (it) => <Title snapshot={it} onOpen={onOpen} /> },
          { title: "Files", kind: "number", cell: (it) => number(it.files) },
          { title: "Size", kind: "number", cell: (it) => bytes(it.bytes) },
          { title: "Changes", kind: "number", cell: changes },
        ]}
      />
    </Card>
  );
}

function SourceOption({ snapshot }: { snapshot: Snapshot }) {
  const { device, source, path } = snapshot;
  const { status } = useDaemon();
  const name = useNames().of(device) ?? shortPeer(device);
  const text = `/${path} from ${source} on ${device === status.peer ? "this device" : name}`;
  return <option value={sourceOf(snapshot)}>{printable(text)}</option>;
}

function Title({ snapshot, onOpen }: { snapshot: Snapshot; onOpen: Props["onOpen"] }) {
  const { id, time, hold, unread, is_damaged, is_pending } = snapshot;
  return (
    <span class="row">
      <button class="folder" onClick={() => onOpen({ id })}>
        {weekdayMoment(time)}
      </button>
      {hold && <Badge tone="warn">held</Badge>}
      {unread > 0 && <Badge tone="warn">{number(unread)} unread</Badge>}
      {is_damaged && <Badge tone="bad">damaged</Badge>}
      {is_pending && <Badge tone="busy">only on this device</Badge>}
    </span>
  );
}

function changes({ added, replaced, vanished }: Snapshot) {
  const counts = Object.entries({ added, changed: replaced, gone: vanished });
  const parts = counts.filter(([, files]) => files > 0);
  return parts.map(([word, files]) => `${number(files)}\u00a0${word}`).join(", ") || "none";
}
