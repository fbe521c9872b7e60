// The jobs that run, and the last ones that have ended.

import { answer, api } from "../../api";
import { OFTEN_MS, usePoll } from "../../hooks";
import type { JobData, JobSummary } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Foreign, Sentence } from "../../ui/text";
import { Transfer } from "../../ui/Transfer";
import { StateBadge, TaskCounts } from "../Jobs";

const ENDED_SHOWN = 2;

const DATA: Record<JobData, string> = { files: "Files", inputs: "Inputs", outputs: "Outputs" };

export function RecentJobs() {
  const jobs = usePoll(() => answer(api.GET("/v1/jobs")), OFTEN_MS);
  return (
    <Card title="Your jobs" aside={<a href="#/submit">New job</a>}>
      <Loaded from={jobs}>
        {(jobs) => (jobs.length > 0 ? <Entries jobs={jobs} /> : <small>None so far.</small>)}
      </Loaded>
    </Card>
  );
}

function Entries({ jobs }: { jobs: JobSummary[] }) {
  const { shown, more } = useFirst([
    ...jobs.filter((it) => !it.finished),
    ...jobs.filter((it) => it.finished).slice(0, ENDED_SHOWN),
  ]);
  return (
    <>
      <ul class="list">
        {shown.map((job) => (
          <li key={job.id}>
            <div>
              <a href={`#/jobs/${job.id}`}>
                <Foreign text={job.name} />
              </a>{" "}
              <StateBadge job={job} />
              <TaskCounts job={job} />
              {job.waits_for && (
                <small>
                  <Sentence text={job.message} />
                </small>
              )}
              {job.transfer && <Transfer what={DATA[job.transfer.of]} progress={job.transfer} />}
            </div>
          </li>
        ))}
      </ul>
      {more}
    </>
  );
}
