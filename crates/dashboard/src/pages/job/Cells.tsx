// The grid itself: one canvas, with a cursor for pointer and keyboard.

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { number } from "../../format";
import { usePalette } from "../../hooks";
import type { Grid } from "../../schema";
import { MEANINGS, SHOWN, type Stage, stagesOf } from "./stages";

/** In pixels: the height that a grid aims for, and the distance from one cell to the next. */
const HEIGHT = 280;
const PITCH_MIN = 12;
const PITCH_MAX = 30;
const WIDTH_MIN = 200;

/** Consecutive tasks, by their position in the job. */
export interface Range {
  from: number;
  count: number;
}

export const cellsThatFit = (width: number) =>
  Math.floor((Math.max(width, WIDTH_MIN) * HEIGHT) / PITCH_MIN ** 2);

/** Makes the cells as large as the space allows. */
function arrange(cells: number, width: number) {
  const columns = Math.ceil(width / Math.min(PITCH_MAX, Math.sqrt((width * HEIGHT) / cells)));
  const pitch = width / columns;
  const corner = (cell: number) => ({
    x: (cell % columns) * pitch,
    y: Math.floor(cell / columns) * pitch,
  });
  return {
    columns,
    pitch,
    corner,
    side: pitch * 0.84,
    width,
    height: Math.ceil(cells / columns) * pitch,
  };
}

function paint(
  canvas: HTMLCanvasElement,
  cells: Stage[],
  layout: ReturnType<typeof arrange>,
  palette: (name: string) => string,
) {
  canvas.width = layout.width * devicePixelRatio;
  canvas.height = layout.height * devicePixelRatio;
  const context = canvas.getContext("2d")!;
  context.scale(devicePixelRatio, devicePixelRatio);
  for (const stage of SHOWN) {
    context.fillStyle = palette(stage);
    // Void and failed cells are round, for people who cannot tell red from green.
    const radius = layout.side / (stage === "void" || stage === "failed" ? 2 : 5);
    for (let cell = 0; cell < cells.length; cell++) {
      if (cells[cell] !== stage) continue;
      const { x, y } = layout.corner(cell);
      context.beginPath();
      context.roundRect(x, y, layout.side, layout.side, radius);
      context.fill();
    }
  }
}

function rangeOf(grid: Grid, cell: number): Range {
  const before = cell * grid.tasks_per_cell;
  return { from: grid.from + before, count: Math.min(grid.tasks_per_cell, grid.count - before) };
}

function describe(grid: Grid, cell: number, stage: Stage = "waiting"): string {
  const { from, count } = rangeOf(grid, cell);
  const first = grid.first_index + from;
  const share = stage === "final" ? "all" : "some";
  return count > 1
    ? `Tasks ${number(first)} to ${number(first + count - 1)}: ${share} ${stage}.`
    : `Task ${number(first)}: ${stage}. ${MEANINGS[stage]}`;
}

interface Props {
  grid: Grid;
  /** The tasks for which somebody claimed a wrong result, by their `{index}`. */
  refuted: number[];
  width: number;
  onOpen: (range: Range) => void;
}

export function Cells({ grid, refuted, width, onOpen }: Props) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const palette = usePalette();
  const [wanted, setCursor] = useState(0);
  const clamp = (cell: number) => Math.max(0, Math.min(grid.cells.length - 1, cell));
  const cursor = clamp(wanted);
  const layout = arrange(grid.cells.length, Math.max(width, WIDTH_MIN));
  const { columns, pitch, side } = layout;
  const stages = useMemo(() => stagesOf(grid), [grid.cells, grid.from, grid.failed]);
  useLayoutEffect(() => paint(canvas.current!, stages, layout, palette), [stages, width, palette]);

  const cellAt = ({ offsetX, offsetY }: MouseEvent) =>
    clamp(Math.floor(offsetY / pitch) * columns + Math.floor(offsetX / pitch));

  function onKeyDown(event: KeyboardEvent) {
    const step = {
      ArrowLeft: -1,
      ArrowRight: 1,
      ArrowUp: -columns,
      ArrowDown: columns,
      Home: -Infinity,
      End: Infinity,
    }[event.key];
    if (step) setCursor(clamp(cursor + step));
    else if (event.key === "Enter" || event.key === " ") onOpen(rangeOf(grid, cursor));
    else return;
    event.preventDefault();
  }

  function over(cell: number) {
    const { x, y } = layout.corner(cell);
    return { translate: `${x}px ${y}px`, width: `${side}px` };
  }

  const marked = refuted
    .map((index) => index - grid.first_index - grid.from)
    .filter((offset) => offset >= 0 && offset < grid.count)
    .map((offset) => Math.floor(offset / grid.tasks_per_cell));
  return (
    <div class="cells">
      <canvas
        ref={canvas}
        role="application"
        aria-label="Grid of tasks. Move with the arrow keys, and open with Enter."
        tabIndex={0}
        onKeyDown={onKeyDown}
        onMouseMove={(event) => setCursor(cellAt(event))}
        onClick={(event) => onOpen(rangeOf(grid, cellAt(event)))}
      />
      {marked.map((cell) => (
        <i class="refuted" style={over(cell)} />
      ))}
      <i style={over(cursor)} />
      <small aria-live="polite">{describe(grid, cursor, stages[cursor])}</small>
    </div>
  );
}
