// The stages of a task. Each has a colour of the same name in the theme.

import type { TaskStage } from "../../schema";

export const MEANINGS: Record<TaskStage, string> = {
  waiting: "Nobody has it.",
  running: "A device is working on it.",
  claimed: "A worker has stated a result, which is not confirmed yet.",
  held: "Its result counts once the audits of its worker agree.",
  audited: "Its result is held, and was drawn for a second run.",
  final: "Its result is accepted and on disk.",
  void: "Its worker was caught, so it has to run again.",
};

export const STAGES = Object.keys(MEANINGS) as TaskStage[];

/** The stage for a letter of a grid's `cells`. */
export const stageOf = (letter?: string) =>
  STAGES.find((stage) => stage[0] === letter) ?? "waiting";
