// One job: its tasks, its workers, its cost and its result.

import { useState } from "preact/hooks";
import { answer, api, ofJob } from "../api";
import { clock, count, credits, nano, number, percent, promised, span } from "../format";
import { OFTEN_MS, useDaemon, usePoll } from "../hooks";
import type { Explanation, JobDetail, Retracted } from "../schema";
import { Action } from "../ui/buttons";
import { Card, Figure, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Badge, Priced, Reason, Sentence } from "../ui/text";
import { Failures, Result } from "./job/Result";
import { Story } from "./job/Story";
import { Tasks } from "./job/Tasks";
import { StateBadge, succeeded } from "./Jobs";

export function Job({ id }: { id: string }) {
  // Describing a job that has ended can take long, and its description no longer changes.
  const [hasEnded, setEnded] = useState(false);
  const job = usePoll(
    async () => {
      const job = await answer(api.GET("/v1/jobs/{id}", ofJob(id)));
      setEnded(job.summary.finished != null);
      return job;
    },
    hasEnded ? Infinity : OFTEN_MS,
  );
  return <Loaded from={job}>{(job) => <Details job={job} />}</Loaded>;
}

function Details({ job }: { job: JobDetail }) {
  const { id, name, state, message, finished, waits_for, paused, ending, done } = job.summary;
  const stop = () => api.POST("/v1/jobs/{id}/stop", ofJob(id));
  const pause = () => api.POST("/v1/jobs/{id}/pause", ofJob(id));
  const resume = () => api.POST("/v1/jobs/{id}/resume", { ...ofJob(id), body: {} });
  return (
    <Page
      title={name}
      about={
        <>
          <span role="status">
            <StateBadge job={job.summary} />
          </span>{" "}
          <Sentence text={message} />
        </>
      }
      aside={
        !finished &&
        !ending && (
          <span class="row">
            <Action action={paused ? resume : pause}>{paused ? "Resume" : "Pause"}</Action>
            <Action
              question="Stop this job? It keeps the results that were delivered."
              action={stop}
            >
              Stop job
            </Action>
          </span>
        )
      }
    >
      <Figures job={job} />
      {job.retracted && <RetractedResults retracted={job.retracted} />}
      {waits_for && !paused && <Explain id={id} />}
      {finished && (state !== "stopped" || done > 0) && <Result job={job} />}
      <Tasks job={job.summary} claims={job.cost.claims} />
      {job.failed.length > 0 && <Failures job={job} />}
      {job.workers.length > 0 && <Story job={job} />}
      {job.events.length > 0 && (
        <Card title="Events">
          <Table
            rows={[...job.events].reverse()}
            columns={[
              { title: "Time", cell: ({ time }) => <time>{clock(time)}</time> },
              {
                title: "What happened",
                kind: "wide",
                cell: ({ text }) => <Sentence text={text} />,
              },
            ]}
          />
        </Card>
      )}
    </Page>
  );
}

function timeNote(job: JobDetail["summary"]): string {
  if (job.alone_ms) {
    const repeated = Math.max(0, 1 - job.tasks / (job.executions + job.own_runs));
    const native = job.native_ms ? `, or typically ${span(job.native_ms)} in native Python` : "";
    return `alone about ${span(job.alone_ms)}${native}; ${percent(repeated)} checks or repeats`;
  }
  const expectedMs = job.estimate?.mesh_ms ?? job.estimate?.fleet_ms ?? job.estimate?.here_ms;
  return expectedMs ? `about ${span(expectedMs)} of work` : `from ${clock(job.created)}`;
}

function uncheckedNote(unchecked: JobDetail["unchecked"]) {
  if (!unchecked?.length) return {};
  const results = unchecked.reduce((sum, it) => sum + it.results, 0);
  const names = unchecked.map((it) => it.name + (it.is_suspended ? " (trust suspended)" : ""));
  return { note: `not checked: ${count(results, "result")} of ${names.join(", ")}` };
}

/** The bound, the results that ran only once, and what holds for the answer as a whole. */
function wrongResults({ promise, unchecked, cost }: JobDetail) {
  const { value, note } = { ...promised(promise), ...uncheckedNote(unchecked) };
  const notes = [note];
  if (cost.ran_once && !unchecked?.length) notes.push(`${number(cost.ran_once)} ran only once`);
  if (promise.answer_risk)
    notes.push(`at most ${percent(promise.answer_risk)} chance that colluders changed any`);
  else if (promise.merged && promise.answer_risk == null && promise.error !== 0)
    notes.push("one wrong result can change the merged answer");
  return { value, note: notes.join("; ") };
}

function RetractedResults({ retracted }: { retracted: Retracted }) {
  const named = (tasks: number[]) =>
    tasks.slice(0, 20).join(", ") + (tasks.length > 20 ? ", …" : "");
  return (
    <Card title="Results that proved wrong">
      <p>
        {count(retracted.results, "final result")} proved wrong later. Tasks:{" "}
        {named(retracted.tasks)}
      </p>
      {retracted.handed_out > 0 && (
        <p>
          You had fetched {number(retracted.handed_out)} of them while the job ran, so discard what
          you made of these. Tasks: {named(retracted.handed_out_tasks)}
        </p>
      )}
    </Card>
  );
}

function Figures({ job }: { job: JobDetail }) {
  const { summary, spending } = job;
  const { finished, created, failed_tasks } = summary;
  const failed = failed_tasks > 0 ? `; ${number(failed_tasks)} failed` : "";
  return (
    <dl class="figures">
      <Figure
        label="Final"
        value={number(succeeded(summary))}
        note={`of ${count(summary.tasks, "task")}${failed}`}
      />
      <Figure
        label="Time"
        value={span((finished ?? Date.now()) - created)}
        note={timeNote(summary)}
      />
      <Priced>
        <Figure
          label="Cost"
          value={number(nano(spending.owed) + nano(spending.levels))}
          note={costNote(spending)}
        />
      </Priced>
      <Figure label="Wrong results" {...wrongResults(job)} />
    </dl>
  );
}

/** Asks only on a click, because the question goes to every connected peer. */
function Explain({ id }: { id: string }) {
  const { peers } = useDaemon().status;
  const [explanation, setExplanation] = useState<Explanation>();
  const ask = () => answer(api.POST("/v1/jobs/{id}/explain", ofJob(id))).then(setExplanation);
  return (
    <Card
      title="Why does it wait?"
      about={`${count(peers, "connected peer")} can say why they do not bid.`}
      aside={<Action action={ask}>Ask them</Action>}
    >
      {explanation && (
        <ul class="list">
          {explanation.waits_for && (
            <li>
              <Reason finding={explanation.waits_for} />
            </li>
          )}
          {explanation.neighbours.map((group) => (
            <li>
              <Reason finding={group} />
              <Badge tone="plain">{count(group.peers.length, "peer")}</Badge>
            </li>
          ))}
        </ul>
      )}
    </Card>
  );
}

function costNote({ expected, may_follow }: JobDetail["spending"]): string {
  if (may_follow && nano(may_follow) > 0)
    return `nano-credits; up to ${credits(may_follow)} more may follow`;
  return `${expected ? `of about ${credits(expected)} ` : ""}nano-credits`;
}
