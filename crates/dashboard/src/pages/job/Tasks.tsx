// The tasks of a job by stage. The daemon sums up a large job into as many cells as fit, so the
// work of the page does not grow with the job.

import { useRef, useState } from "preact/hooks";
import { answer, api } from "../../api";
import { number } from "../../format";
import { OFTEN_MS, usePoll, useWidth } from "../../hooks";
import type { Grid, JobSummary, RefutedClaim } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Attempts } from "./Attempts";
import { Cells, cellsThatFit, type Range } from "./Cells";
import { Progress } from "./Progress";
import { Seats } from "./Seats";
import { MEANINGS, SHOWN, withFailed } from "./stages";

export function Tasks({ job, claims }: { job: JobSummary; claims: RefutedClaim[] }) {
  const box = useRef<HTMLDivElement>(null);
  const width = useWidth(box);
  const [zoom, setZoom] = useState<Range>();
  const [task, setTask] = useState<number>();
  const refuted = [...new Set(claims.map((claim) => claim.task))];
  const { shown, more } = useFirst(refuted);
  const pauseMs = job.finished ? Infinity : OFTEN_MS / 2;
  const params = { path: { id: job.id }, query: { ...zoom, cells: cellsThatFit(width) } };
  const grid = usePoll(() => answer(api.GET("/v1/jobs/{id}/grid", { params })), pauseMs, [
    zoom,
    params.query.cells,
  ]);
  const counts = withFailed(grid.data?.counts ?? {}, grid.data?.failed ?? 0);

  function open(grid: Grid, range: Range) {
    if (range.count > 1) setZoom(range);
    else setTask(grid.first_index + range.from);
  }

  const controls = (
    <span class="row">
      {zoom && <button onClick={() => setZoom(undefined)}>Show all</button>}
      <input
        class="short"
        type="number"
        min={0}
        aria-label="Go to task"
        placeholder="Task no."
        onChange={({ currentTarget: { value } }) => setTask(value ? Number(value) : undefined)}
      />
    </span>
  );
  return (
    <>
      <Card title="Tasks" about={grid.data && hint(grid.data)} aside={controls}>
        {grid.data && grid.data.tasks_per_cell > 1 && (
          <Progress counts={grid.data.counts} failed={counts.failed} tasks={grid.data.count} />
        )}
        <div ref={box}>
          <Loaded from={grid}>
            {(grid) => (
              <Cells
                refuted={refuted}
                grid={grid}
                width={width}
                onOpen={(range) => open(grid, range)}
              />
            )}
          </Loaded>
        </div>
        <ul class="legend">
          {SHOWN.map((stage) => (
            <li title={MEANINGS[stage]}>
              <i class="swatch" style={{ background: `var(--${stage})` }} />
              {stage} <b>{number(counts[stage] ?? 0)}</b>
            </li>
          ))}
        </ul>
        <details>
          <summary>What the stages mean</summary>
          {SHOWN.map((stage) => (
            <p>
              <b>{stage}:</b> {MEANINGS[stage]}
            </p>
          ))}
        </details>
        {refuted.length > 0 && (
          <p class="row">
            <span>
              <span class="dot bad" />A wrong result was caught and discarded:
            </span>
            {shown.map((index) => (
              <button onClick={() => setTask(index)}>Task {number(index)}</button>
            ))}
            {more}
          </p>
        )}
      </Card>
      {task !== undefined && <Seats key={task} id={job.id} index={task} />}
      {job.native && (
        <Attempts
          key={`attempts ${task}`}
          job={job}
          task={task}
          onShowAll={() => setTask(undefined)}
        />
      )}
    </>
  );
}

function hint({ tasks_per_cell }: Grid): string {
  return tasks_per_cell > 1
    ? `Each square is ${number(tasks_per_cell)} tasks, coloured by those under way. ` +
        "Choose one to look closer."
    : "Each square is a task. Choose one to see who ran it.";
}
