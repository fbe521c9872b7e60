// The balance as a line of steps, because it changes only with a payment.

import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { nano, signed } from "../../format";
import { usePalette, useWidth } from "../../hooks";
import type { Balance } from "../../schema";

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** Rent can be so little that its zeros would not fit beside the chart. */
function amount(value: number) {
  return value !== 0 && Math.abs(value) < 0.01 ? value.toExponential(1) : compact.format(value);
}
const DAY_MS = 86_400_000;

function tick(time: number, stepMs: number, spanMs: number): string {
  const day = spanMs > DAY_MS ? "{D} {MMM} " : "";
  const hour = stepMs < 60_000 ? "{HH}:{mm}:{ss}" : stepMs < DAY_MS ? "{HH}:{mm}" : "";
  return uPlot.fmtDate(day + hour)(new Date(time));
}

/** `balances` is not empty. */
export function BalanceChart({ balances }: { balances: Balance[] }) {
  const box = useRef<HTMLDivElement>(null);
  const width = useWidth(box);
  const palette = usePalette();
  // The last balance still holds, so the line goes on until now.
  const last = balances.at(-1)!;
  const points = [...balances, { ...last, time: Math.max(last.time, Date.now()) }];
  const times = points.map(({ time }) => time);
  const values = points.map((point) => nano(point.owed_to_us) - nano(point.owed_by_us));

  useLayoutEffect(() => {
    if (width === 0) return;
    const spanMs = Date.now() - times[0]!;
    const axis = {
      stroke: palette("muted"),
      font: `12px ${palette("sans")}`,
      ticks: { show: false },
    };
    const options: uPlot.Options = {
      width,
      height: 240,
      ms: 1,
      cursor: { y: false },
      axes: [
        {
          ...axis,
          space: 100,
          size: 30,
          grid: { show: false },
          values: (_plot, ticks, _axis, _space, step) => ticks.map((at) => tick(at, step, spanMs)),
        },
        {
          ...axis,
          grid: { stroke: palette("line"), width: 1 },
          values: (_, ticks) => ticks.map(amount),
        },
      ],
      series: [
        { value: "{D} {MMM}, {HH}:{mm}:{ss}" },
        {
          label: "Balance",
          value: (_, value) => (value == null ? "" : signed(value)),
          stroke: palette("good"),
          fill: `${palette("good")}22`,
          width: 2,
          points: { show: false },
          paths: uPlot.paths.stepped!({ align: 1 }),
        },
      ],
    };
    const plot = new uPlot(options, [times, values], box.current!);
    return () => plot.destroy();
  }, [balances, width, palette]);

  return (
    <div
      ref={box}
      class="chart"
      role="img"
      aria-label={`The balance went from ${signed(values[0]!)} to ${signed(values.at(-1)!)}.`}
    />
  );
}
