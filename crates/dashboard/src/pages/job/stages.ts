// The stages of a task. Each has a colour of the same name in the theme.

import type { Grid, TaskStage } from "../../schema";

/** For the daemon, a failed task is final too. */
export type Stage = TaskStage | "failed";

export const MEANINGS: Record<Stage, string> = {
  waiting: "Nobody has it.",
  running: "A device is working on it.",
  claimed: "A worker has stated a result, which is not confirmed yet.",
  held: "Its result counts once the audits of its worker agree.",
  audited: "Its result is held, and was drawn for a second run.",
  final: "Its result is accepted and on disk.",
  failed: "It has ended with an error, or no device could finish it.",
  void: "Its worker was caught, so it has to run again.",
};

export const SHOWN = Object.keys(MEANINGS) as Stage[];

/** Takes the failed tasks out of the final ones. */
export function withFailed(counts: Partial<Record<TaskStage, number>>, failed: number) {
  return { ...counts, failed, final: Math.max(0, (counts.final ?? 0) - failed) };
}

/** The stage of each cell. A failure shows even among many successes. */
export function stagesOf({ cells, failed_cells = [] }: Grid): Stage[] {
  const stages = [...cells].map(stageOf);
  for (const cell of failed_cells) stages[cell] = "failed";
  return stages;
}

/** Of two stages with one letter, the daemon means the first. */
const stageOf = (letter: string) => SHOWN.find((stage) => stage[0] === letter) ?? "waiting";
