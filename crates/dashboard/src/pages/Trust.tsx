// Audits, disagreements and frauds: only what this device has seen for itself.

import { answer, api, ofJob } from "../api";
import { ago, bytes, count, number, optional, promised } from "../format";
import { SELDOM_MS, useDaemon, usePoll } from "../hooks";
import type { JobSummary, Reputation } from "../schema";
import { Download } from "../ui/buttons";
import { Card, Empty, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Badge, JobName, PeerName, Reason } from "../ui/text";

/** The checks of this many jobs are shown. Each job takes a request. */
const JOBS_MAX = 5;

export function Trust() {
  const peers = usePoll(() => answer(api.GET("/v1/reputation")), SELDOM_MS);
  const jobs = usePoll(() => answer(api.GET("/v1/jobs")), SELDOM_MS).data ?? [];
  const shared = jobs.filter((job) => job.executions > 0).slice(0, JOBS_MAX);
  return (
    <Page
      title="Trust"
      about="Tasks run again to check the workers. If two of them disagree, this device decides."
    >
      <Loaded from={peers}>{(peers) => <Totals peers={peers} />}</Loaded>
      <Trusted />
      <Frauds jobs={jobs} />
      {shared.length > 0 && <Checks jobs={shared} />}
      <Peers peers={peers.data ?? []} />
    </Page>
  );
}

/** The journal has no late executions, so a count with them would fall at a restart. */
const inTime = ({ accepted, late }: Reputation) => accepted - late;

function Totals({ peers }: { peers: Reputation[] }) {
  const total = (of: (peer: Reputation) => number) =>
    number(peers.reduce((sum, peer) => sum + of(peer), 0));
  return (
    <dl class="figures">
      <Figure label="Accepted" value={total(inTime)} note="executions that came in time" />
      <Figure label="Refuted" value={total((peer) => peer.refuted)} note="claims that were wrong" />
      <Figure
        label="Turned away"
        value={total((peer) => Number(peer.turned_away))}
        note={`of ${count(peers.length, "peer")}`}
      />
      <Figure
        label="Contested"
        value={total((peer) => peer.contested)}
        note="your results, wrongly rejected"
      />
    </dl>
  );
}

function Trusted() {
  const trusted = useDaemon().status.trust?.trusted ?? [];
  if (trusted.length === 0) return null;
  return (
    <Card
      title="Devices that you trust"
      about="Their results are not checked."
      aside={<a href="#/grants">Revoke</a>}
    >
      <ul class="list">
        {trusted.map(({ peer, suspended }) => (
          <li key={peer}>
            <div>
              <PeerName peer={peer} />
              {suspended && <Reason finding={suspended} />}
            </div>
            {suspended && <Badge tone="bad">suspended</Badge>}
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Frauds({ jobs }: { jobs: JobSummary[] }) {
  const proofs = usePoll(() => answer(api.GET("/v1/proofs")), SELDOM_MS);
  const load = (name: string) =>
    answer(api.GET("/v1/proofs/{name}", { params: { path: { name } }, parseAs: "blob" }));
  return (
    <Card
      title="Frauds found"
      about={
        <>
          Anybody can replay a proof with <code>pocketmesh receipts verify-fraud FILE</code>. It
          contains your program and the task’s input.
        </>
      }
    >
      <Loaded from={proofs}>
        {(proofs) => (
          <Table
            rows={proofs}
            empty={
              <Empty title="None so far">
                If a worker signs a wrong result, the proof appears here.
              </Empty>
            }
            columns={[
              { title: "Worker", cell: ({ worker }) => <PeerName peer={worker} /> },
              { title: "Job", cell: ({ job }) => <JobName id={job} jobs={jobs} /> },
              { title: "Found", cell: ({ time }) => ago(time) },
              {
                title: "Proof",
                kind: "wide",
                cell: ({ name, len }) => (
                  <Download name={name} load={() => load(name)}>
                    Proof, {bytes(len)}
                  </Download>
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Checks({ jobs }: { jobs: JobSummary[] }) {
  const progress = jobs.map((job) => `${job.id} ${job.executions} ${job.done}`).join();
  const details = usePoll(
    () => Promise.all(jobs.map(({ id }) => answer(api.GET("/v1/jobs/{id}", ofJob(id))))),
    Infinity,
    [progress],
  );
  return (
    <Card title="Checks of recent jobs">
      <Loaded from={details}>
        {(details) => (
          <Table
            rows={details}
            columns={[
              { title: "Job", cell: ({ summary }) => <JobName id={summary.id} jobs={jobs} /> },
              {
                title: "Promise",
                kind: "wide",
                cell: ({ promise }) => (
                  <>
                    Wrong results: {promised(promise).value.toLowerCase()}
                    <small>{promised(promise).note}</small>
                  </>
                ),
              },
              {
                title: "Random audits",
                kind: "number",
                cell: ({ cost }) => optional(cost.audits || null),
              },
              { title: "Run here", kind: "number", cell: ({ cost }) => number(cost.own_runs) },
              { title: "Refuted", kind: "number", cell: ({ cost }) => number(cost.refuted) },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Peers({ peers }: { peers: Reputation[] }) {
  return (
    <Card
      title="Reputation"
      about="It orders bids. A peer that was always right is still checked as often as any other."
    >
      <Table
        rows={peers}
        empty={
          <Empty title="Nothing known yet">Peers earn a reputation by working on your jobs.</Empty>
        }
        columns={[
          {
            title: "Peer",
            cell: (peer) => (
              <>
                <PeerName peer={peer.peer} /> <Standing peer={peer} />
              </>
            ),
          },
          { title: "Accepted", kind: "number", cell: (peer) => number(inTime(peer)) },
          { title: "Refuted", kind: "number", cell: ({ refuted }) => number(refuted) },
          {
            title: "Dropped out",
            kind: "number",
            cell: ({ failed }) => number(failed),
          },
        ]}
      />
    </Card>
  );
}

function Standing({ peer }: { peer: Reputation }) {
  if (peer.turned_away) return <Badge tone="bad">gets no more work</Badge>;
  return peer.contested > 0 ? <Badge tone="warn">rejected right results</Badge> : null;
}
