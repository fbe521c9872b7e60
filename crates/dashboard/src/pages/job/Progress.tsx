// A bar with the share of tasks in each stage.

import type { TaskStage } from "../../schema";
import { SHOWN, withFailed } from "./stages";

interface Props {
  counts: Partial<Record<TaskStage, number>>;
  /** Of the final tasks. */
  failed: number;
  tasks: number;
}

export function Progress({ counts, failed, tasks }: Props) {
  const shares = withFailed(counts, failed);
  return (
    <div class="progress">
      {[...SHOWN].reverse().map((stage) => (
        <span
          style={{
            width: `${(100 * (shares[stage] ?? 0)) / tasks}%`,
            background: `var(--${stage})`,
          }}
        />
      ))}
    </div>
  );
}
