// The owner's files at other peers, and what loss they survive.

import { useState } from "preact/hooks";
import { answer, api } from "../api";
import { ago, bytes, clock, count, number, shortPeer } from "../format";
import { SELDOM_MS, usePoll } from "../hooks";
import type { Keeper, KeeperState, Locker } from "../schema";
import { Action } from "../ui/buttons";
import { Card, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import {
  Badge,
  PeerName,
  Priced,
  Problem,
  Reasons,
  Sentence,
  type Tone,
  type Verdict,
  VerdictLine,
} from "../ui/text";
import { Backups } from "./files/Backups";
import { Begin, Words } from "./files/Begin";
import { Folders } from "./files/Folders";
import { redundancy, useSafety, verdictOn } from "./files/safety";
import { Snapshots } from "./files/Snapshots";
import { Transfers } from "./files/Transfers";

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
  const safety = useSafety();
  const changes = [checked, JSON.stringify(safety.data)];
  const lockers = usePoll(() => answer(api.GET("/v1/storage")), SELDOM_MS, changes);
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
        <Problem text={`keeper ${shortPeer(peer)} had lost data`} />
      ))}
      <Loaded from={lockers}>
        {({ own, in_custody }) => (
          <>
            {own ? (
              <Own locker={own} verdict={verdictOn(own, safety)} onChanged={lockers.renew} />
            ) : (
              <Begin onBegun={showWords} />
            )}
            {in_custody.map((locker) => (
              <Card
                title="In custody"
                about={
                  <>
                    This device checks and repairs the copies for <PeerName peer={locker.writer} />.
                    It cannot read the files.
                  </>
                }
              >
                <Health locker={locker} verdict={verdictOn(locker, safety)} />
                <Reasons findings={locker.findings} />
                <Keepers locker={locker} />
              </Card>
            ))}
          </>
        )}
      </Loaded>
    </Page>
  );
}

interface Judged {
  locker: Locker;
  verdict: Verdict;
}

function Health({ locker, verdict }: Judged) {
  return (
    <div>
      <VerdictLine {...verdict} />
      <small>{redundancy(locker)}</small>
    </div>
  );
}

function Own({ locker, verdict, onChanged }: Judged & { onChanged: () => void }) {
  const { files, changed, waiting_bytes, custodian, keepers } = locker;
  const backups = usePoll(() => answer(api.GET("/v1/storage/backups")), SELDOM_MS).data ?? [];
  return (
    <>
      <Card title="Health">
        <Health locker={locker} verdict={verdict} />
        <Transfers locker={locker} />
        <Reasons findings={locker.findings} />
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
      <Backups backups={backups} />
      <Snapshots onChanged={onChanged} />
      <Folders changed={changed} onChanged={onChanged} />
      {keepers.length > 0 && (
        <Card
          title="Keepers"
          about={
            <>
              <PeerName peer={custodian} /> visits them every hour.{" "}
              <Priced>Prices are nano-credits for a GiB and an hour.</Priced>
            </>
          }
        >
          <Keepers locker={locker} />
        </Card>
      )}
    </>
  );
}

/** The figures of a keeper are unknown until it answers. */
const ifKnown = ({ state }: Keeper, figure: string) =>
  state === "silent" || state === "unasked" ? "–" : figure;

function Keepers({ locker: { keepers, waiting_bytes } }: { locker: Locker }) {
  // A keeper is whole with all that was sent to it, which may be little so far.
  const shown = (state: KeeperState) => (state === "whole" && waiting_bytes > 0 ? "behind" : state);
  return (
    <Table
      rows={keepers}
      columns={[
        {
          title: "Keeper",
          kind: "wide",
          cell: ({ peer, state, reason, lacking, confirmed }) => (
            <>
              <PeerName peer={peer} /> <Badge tone={TONES[shown(state)]}>{shown(state)}</Badge>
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
        { title: "Price", kind: "price", cell: (it) => ifKnown(it, number(it.price)) },
      ]}
    />
  );
}
