// How a job found its workers, who checked whom, and who was paid.

import { answer, api, ofJob } from "../../api";
import { count, credits, number } from "../../format";
import { OFTEN_MS, usePoll } from "../../hooks";
import type { JobSummary, Participant, WorkerState } from "../../schema";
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

export function Story({ job }: { job: JobSummary }) {
  const story = usePoll(() => answer(api.GET("/v1/jobs/{id}/story", ofJob(job.id))), OFTEN_MS);
  return (
    <Loaded from={story}>
      {({ peers, tasks_covered }) => (
        <>
          <Priced>
            <Bids peers={peers} />
          </Priced>
          <Workers
            workers={peers.filter(({ work }) => work)}
            covered={tasks_covered < job.done ? tasks_covered : undefined}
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
            cell: ({ asked, work }) => asked != null && work && number(work.price),
          },
          { title: "Outcome", kind: "wide", cell: (it) => <Sentence text={it.outcome.text} /> },
        ]}
      />
    </Card>
  );
}

function Workers({ workers, covered }: { workers: Participant[]; covered?: number | undefined }) {
  const checks = covered == null ? "" : ` The checks are those of ${count(covered, "task")}.`;
  return (
    <Card
      title="Workers"
      about={
        <>
          <Priced>
            Besides these earnings, the job pays each a small fee for loading the program.
          </Priced>
          {checks}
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
  const others = checks.length - CHECKERS_SHOWN;
  return (
    <>
      {checks.slice(0, CHECKERS_SHOWN).map(({ by, agreed, differed }) => (
        <small>
          {by ? <PeerName peer={by} /> : "This device"}: {number(agreed)} agreed
          {differed > 0 && `, ${number(differed)} differed`}
        </small>
      ))}
      {others > 0 && <small>and {number(others)} more</small>}
    </>
  );
}
