// The jobs of this peer, the newest first.

import { answer, api } from "../api";
import { ago, number, shortId } from "../format";
import { OFTEN_MS, usePoll } from "../hooks";
import type { JobState, JobSummary } from "../schema";
import { Empty, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Badge, Foreign, type Tone } from "../ui/text";
import { Progress } from "./job/Progress";

const JOB_TONES: Record<JobState, Tone> = {
  waiting: "warn",
  running: "busy",
  reducing: "busy",
  complete: "good",
  partial: "warn",
  failed: "bad",
  stopped: "plain",
};

export function StateBadge({ job: { state, paused, ending } }: { job: JobSummary }) {
  if (ending) return <Badge tone="busy">ending</Badge>;
  if (paused) return <Badge tone="plain">paused</Badge>;
  return <Badge tone={JOB_TONES[state]}>{state}</Badge>;
}

export function Jobs() {
  const jobs = usePoll(() => answer(api.GET("/v1/jobs")), OFTEN_MS);
  return (
    <Page
      title="Jobs"
      about="What you have asked the mesh to compute."
      aside={
        <a class="button primary" href="#/submit">
          New job
        </a>
      }
    >
      <div class="card">
        <Loaded from={jobs}>
          {(jobs) => (
            <Table
              rows={jobs}
              empty={
                <Empty title="No jobs yet">
                  <a href="#/submit">Submit a program</a>, or use <code>pocketmesh run</code>.
                </Empty>
              }
              columns={[
                {
                  title: "Job",
                  cell: ({ id, name }) => (
                    <a href={`#/jobs/${id}`}>
                      <Foreign text={name} />
                      <small class="id">{shortId(id)}</small>
                    </a>
                  ),
                },
                { title: "Tasks", kind: "wide", cell: (job) => <TaskCounts job={job} /> },
                {
                  title: "State",
                  cell: (job) => <StateBadge job={job} />,
                },
                { title: "Submitted", kind: "number", cell: ({ created }) => ago(created) },
              ]}
            />
          )}
        </Loaded>
      </div>
    </Page>
  );
}

/** The final tasks without the failed ones. */
export const succeeded = (job: JobSummary) => Math.max(0, job.done - job.failed_tasks);

export function TaskCounts({ job }: { job: JobSummary }) {
  const stages = { final: job.done, held: job.held, running: job.running };
  return (
    <>
      <Progress counts={stages} failed={job.failed_tasks} tasks={job.tasks} />
      <small>
        {number(succeeded(job))} of {number(job.tasks)} final
        {job.held > 0 && `, ${number(job.held)} held`}
        {job.failed_tasks > 0 && `, ${number(job.failed_tasks)} failed`}
      </small>
    </>
  );
}
