// The owner's files at other peers, and what loss they survive.

import { useState } from "preact/hooks";
import { answer, api } from "../api";
import { ago, bytes, clock, count, day, number, shortPeer } from "../format";
import { SELDOM_MS, usePoll } from "../hooks";
import type { Keeper, KeeperState, Locker } from "../schema";
import { Action } from "../ui/buttons";
import { Card, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Badge, PeerName, Problem, Reasons, Sentence, type Tone } from "../ui/text";
import { Backups } from "./files/Backups";
import { Begin, Words } from "./files/Begin";
import { Folders } from "./files/Folders";
import { Snapshots } from "./files/Snapshots";

const TONES: Record<KeeperState, Tone> = {
  unasked: "plain",
  whole: "good",
  behind: "busy",
  silent: "warn",
  damaged: "bad",
  leaving: "warn",
};

export function Files() {
  const [checked, setChecked] = useState<{ at: number; failed: string[] }>();
  const lockers = usePoll(() => answer(api.GET("/v1/storage")), SELDOM_MS, [checked]);
  const [words, setWords] = useState<string>();
  function showWords(words: string) {
    setWords(words);
    lockers.renew();
  }
  async function check() {
    const failed = await answer(api.POST("/v1/storage/check", { body: { challenge: true } }));
    setChecked({ at: Date.now(), failed });
  }
  const checker = (lockers.data?.own ?? lockers.data?.in_custody[0]) && (
    <span class="row">
      <small role="status">{checked && `Checked at ${clock(checked.at)}`}</small>
      <Action action={check}>Check now</Action>
    </span>
  );
  if (words) {
    return (
      <Page title="Files">
        <Words words={words} onNoted={() => setWords(undefined)} />
      </Page>
    );
  }
  return (
    <Page title="Files" about="Encrypted on this device, and kept by other peers." aside={checker}>
      {checked?.failed.map((peer) => (
        <Problem text={`keeper ${shortPeer(peer)} had lost data, and is not paid for it`} />
      ))}
      <Loaded from={lockers}>
        {({ own, in_custody }) => (
          <>
            {own ? <Own locker={own} onChanged={lockers.renew} /> : <Begin onBegun={showWords} />}
            {in_custody.map((locker) => (
              <Card
                title="In custody"
                about={
                  <>
                    This device checks, pays and repairs for <PeerName peer={locker.writer} />. It
                    cannot read the files.
                  </>
                }
              >
                <Health locker={locker} />
                <Keepers keepers={locker.keepers} />
              </Card>
            ))}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Own({ locker, onChanged }: { locker: Locker; onChanged: () => void }) {
  const { files, changed, waiting_bytes, custodian, keepers } = locker;
  return (
    <>
      <Card title="Health">
        <Health locker={locker} />
      </Card>
      <dl class="figures">
        <Figure
          label="Stored"
          value={bytes(locker.bytes)}
          note={count(files, "file") + (changed ? `, changed ${ago(changed)}` : "")}
        />
        <Figure
          label="Only on this device"
          value={bytes(waiting_bytes)}
          note={waiting_bytes > 0 ? "not safe at the keepers yet" : "nothing waits to be sent"}
        />
      </dl>
      <Backups />
      <Snapshots onChanged={onChanged} />
      <Folders changed={changed} onChanged={onChanged} />
      {keepers.length > 0 && (
        <Card
          title="Keepers"
          about={
            <>
              <PeerName peer={custodian} /> visits them every hour. Prices are nano-credits for a
              GiB and an hour.
            </>
          }
        >
          <Keepers keepers={keepers} />
        </Card>
      )}
    </>
  );
}

function Health({ locker }: { locker: Locker }) {
  const [tone, text] = verdict(locker);
  return (
    <>
      <p>
        <span class={`dot ${tone}`} />
        <Sentence text={text} />
      </p>
      <Reasons findings={locker.findings} />
    </>
  );
}

/** The first line of `pocketmesh storage status`. */
function verdict({ health, keepers, lost_files }: Locker): [Tone, string] {
  if (!health) return ["warn", "no keepers are in use"];
  const { places, whole, needed, kept_until, confirmed } = health;
  // Otherwise every start of the daemon would look like a loss.
  if (whole < needed && keepers.some(({ state }) => state === "unasked"))
    return ["busy", "asking the keepers…"];
  const share = `${whole} of ${count(places, "keeper")}`;
  if (lost_files) return ["bad", `${share}; ${count(lost_files, "file")} lost`];
  if (whole < needed) return ["bad", `${share}; not readable with fewer than ${needed}`];
  const loss = whole > needed ? `the loss of ${whole - needed}` : "no further loss";
  const kept = kept_until ? `until ${day(kept_until)} if you vanish` : "without an end";
  const age = confirmed ? `confirmed ${ago(confirmed)}` : "not confirmed yet";
  return [
    whole === places && confirmed ? "good" : "warn",
    `${share}; survives ${loss}; kept ${kept}; ${age}`,
  ];
}

/** The figures of a keeper are unknown until it answers. */
const ifKnown = ({ state }: Keeper, figure: string) =>
  state === "silent" || state === "unasked" ? "–" : figure;

function Keepers({ keepers }: { keepers: Keeper[] }) {
  return (
    <Table
      rows={keepers}
      columns={[
        {
          title: "Keeper",
          kind: "wide",
          cell: ({ peer, state, reason, lacking, confirmed }) => (
            <>
              <PeerName peer={peer} /> <Badge tone={TONES[state]}>{state}</Badge>
              <small>
                {reason && <Sentence text={reason} />}{" "}
                {lacking > 0 && `It lacks ${bytes(lacking)}.`}{" "}
                {confirmed && `Confirmed ${ago(confirmed)}.`}
              </small>
            </>
          ),
        },
        { title: "Holds", kind: "number", cell: (it) => ifKnown(it, bytes(it.held)) },
        { title: "Room", kind: "number", cell: (it) => ifKnown(it, bytes(it.room)) },
        { title: "Price", kind: "number", cell: (it) => ifKnown(it, number(it.price)) },
      ]}
    />
  );
}
