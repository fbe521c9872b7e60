// The score of a model after each round. A round without a sum leaves a gap.

import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { optional } from "../../format";
import { usePalette, useWidth } from "../../hooks";
import type { StudyReport } from "../../schema";

export function RoundsChart({ report }: { report: StudyReport }) {
  const box = useRef<HTMLDivElement>(null);
  const width = useWidth(box);
  const palette = usePalette();
  const scores = report.rounds.map(({ score }) => score ?? null);

  useLayoutEffect(() => {
    if (width === 0) return;
    const axis = {
      stroke: palette("muted"),
      font: `12px ${palette("sans")}`,
      ticks: { show: false },
      grid: { stroke: palette("line"), width: 1 },
    };
    const options: uPlot.Options = {
      width,
      height: 240,
      cursor: { y: false },
      scales: { x: { time: false } },
      axes: [
        {
          ...axis,
          size: 30,
          incrs: [1, 5, 20, 100, 500, 5000],
          label: "round",
          labelFont: axis.font,
        },
        { ...axis, label: report.score, labelFont: axis.font },
      ],
      series: [{ label: "round" }, { label: report.score, stroke: palette("good"), width: 2 }],
    };
    const plot = new uPlot(options, [scores.map((_, at) => at + 1), scores], box.current!);
    return () => plot.destroy();
  }, [scores.join(), width, palette]);

  const summary = `The ${report.score} went from ${optional(scores[0])} to ${optional(scores.at(-1))}.`;
  return <div ref={box} class="chart" role="img" aria-label={summary} />;
}
