// A bar with the share of tasks in each stage.

import type { TaskStage } from "../../schema";
import { STAGES } from "./stages";

export function Progress({
  counts,
  tasks,
}: {
  counts: Partial<Record<TaskStage, number>>;
  tasks: number;
}) {
  return (
    <div class="progress">
      {[...STAGES].reverse().map((stage) => (
        <span
          style={{
            width: `${(100 * (counts[stage] ?? 0)) / tasks}%`,
            background: `var(--${stage})`,
          }}
        />
      ))}
    </div>
  );
}
