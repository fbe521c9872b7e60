// How a job found its workers, who checked whom, and who was paid.

import { answer, api, ofJob } from "../../api";
import { credits, number } from "../../format";
import { OFTEN_MS, usePoll } from "../../hooks";
import type { JobDetail, Participant, WorkerState } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { Table } from "../../ui/Table";
import { Badge, PeerName, Priced, Sentence, type Tone } from "../../ui/text";
import { FOUND } from "../Mesh";

const TONES: Record<WorkerState, Tone> = {
  active: "busy",
  finished: "good",
  gone: "plain",
  caught: "bad",
};
/** The checkers of one worker that are named. */
const CHECKERS_SHOWN = 3;

export function Story({ job }: { job: JobDetail }) {
  const { id } = job.summary;
  const story = usePoll(() => answer(api.GET("/v1/jobs/{id}/story", ofJob(id))), OFTEN_MS);
  return (
    <Loaded from={story}>
      {({ peers }) => (
        <>
          <Priced>
            <Bids peers={peers} />
          </Priced>
          <Workers
            workers={peers.filter(({ work }) => work)}
            isIncomplete={job.not_kept?.includes("workers") ?? false}
          />
        </>
      )}
    </Loaded>
  );
}

function Bids({ peers }: { peers: Participant[] }) {
  return (
    <Card
      title="Who bid"
      about="An offer goes out by gossip, and the others' bids set a worker's price. Prices are nano-credits per gigafuel."
    >
      <Table
        rows={peers}
        columns={[
          { title: "Peer", cell: ({ peer }) => <PeerName peer={peer} /> },
          { title: "Found by", cell: ({ found }) => found && FOUND[found.how] },
          { title: "Asked", kind: "number", cell: ({ asked }) => asked != null && number(asked) },
          {
            title: "Price",
            kind: "number",
            cell: ({ asked, work }) =>
              work && (asked != null || work.price > 0) && number(work.price),
          },
          { title: "Outcome", kind: "wide", cell: (it) => <Sentence text={it.outcome.text} /> },
        ]}
      />
    </Card>
  );
}

function Workers({ workers, isIncomplete }: { workers: Participant[]; isIncomplete: boolean }) {
  return (
    <Card
      title="Workers"
      about={
        <>
          <Priced>The earnings include the fees for loading the program.</Priced>
          {isIncomplete &&
            " An earlier release has run this job, so some workers and figures may be missing."}
        </>
      }
    >
      <Table
        rows={workers}
        columns={[
          { title: "Worker", cell: ({ peer }) => <PeerName peer={peer} /> },
          { title: "State", kind: "wide", cell: ({ work }) => work && <State {...work} /> },
          { title: "Checked by", kind: "wide", cell: ({ checks }) => <Checkers checks={checks} /> },
          { title: "Delivered", kind: "number", cell: ({ work }) => work && number(work.done) },
          { title: "Discarded", kind: "number", cell: ({ work }) => work && number(work.voided) },
          { title: "Earned", kind: "price", cell: ({ work }) => work && credits(work.owed) },
          {
            title: "Of it fees",
            kind: "price",
            cell: ({ work }) => work?.fees != null && credits(work.fees),
          },
        ]}
      />
    </Card>
  );
}

function State({ state, note }: NonNullable<Participant["work"]>) {
  return (
    <>
      <Badge tone={TONES[state]}>{state}</Badge>
      {note && (
        <small>
          <Sentence text={note} />
        </small>
      )}
    </>
  );
}

function Checkers({ checks }: Pick<Participant, "checks">) {
  return (
    <>
      {checks.slice(0, CHECKERS_SHOWN).map(({ by, agreed, differed }) => (
        <small>
          {by ? <PeerName peer={by} /> : "This device"}: {number(agreed)} agreed
          {differed > 0 && `, ${number(differed)} wrong`}
        </small>
      ))}
      {checks.length > CHECKERS_SHOWN && <small>and others</small>}
    </>
  );
}
