// Turns the form into a job, and asks the daemon what it would cost. Nothing reaches the mesh.

import { split as words } from "shlex";
import { answer, api, upload } from "../../api";
import { ATTO_PER_NANO } from "../../format";
import type { Input, Quote, SubmitJob, Trial } from "../../schema";
import { filesFor, sourcesFor, type Part } from "./parts";
import { leadingArgs, programOf } from "./program";

/** The form, as it was typed. */
export interface Draft {
  parts: Part[];
  /** The number of tasks, if there is no input. */
  tasks: string;
  /** The lines of input for each task. If it is empty, a task reads a whole file. */
  lines: string;
  args: string;
  maxPrice: string;
  budget: string;
  mesh: boolean;
  fleetOnly: boolean;
}

const EMPTY = {
  parts: [],
  tasks: "1",
  lines: "",
  args: "",
  maxPrice: "",
  budget: "",
  mesh: false,
};

/** The form before anything is typed. */
export async function firstDraft(): Promise<Draft> {
  const { settings } = await answer(api.GET("/v1/config"));
  const fleetOnly = settings.some(
    ({ key, value }) => key === "jobs.fleet_only" && value === "true",
  );
  return { ...EMPTY, fleetOnly };
}

/** A job that is ready to be submitted, with the form from which it was made. */
export interface Quoted {
  draft: Draft;
  job: SubmitJob;
  quote: Quote;
  /** One task, as it ran here. `null` if it took too long. */
  trial: Trial | null;
}

export async function prepare(draft: Draft): Promise<Quoted> {
  const args = argumentsOf(draft);
  await checkDevices(draft);
  const shared = filesFor(draft.parts, "shared");
  const { program, reduce } = await programs(draft.parts, shared);
  // A program that cannot run is refused before a large input is copied.
  await api.POST("/v1/programs/check", { body: { program: program.id, reduce: reduce?.id } });

  const scripts = [program.script, reduce?.script].filter((script) => script !== undefined);
  const files = await store([...shared, ...scripts]);
  const job: SubmitJob = {
    name: program.name,
    program: program.id,
    args: [...leadingArgs(program).map(escapePlaceholders), ...args],
    env: program.env,
    input: await input(draft),
    input_name: /(?<!\{)\{input\}/.test(draft.args) ? inputName(draft) : undefined,
    files: files.map(({ name, blob, len }) => ({ path: name, blob, len })),
    reduce: reduce && { program: reduce.id, args: leadingArgs(reduce) },
    max_price: draft.maxPrice ? Number(draft.maxPrice) : undefined,
    budget: draft.budget ? String(BigInt(Number(draft.budget)) * BigInt(ATTO_PER_NANO)) : undefined,
    mesh: draft.mesh,
    fleet_only: draft.fleetOnly,
  };
  const quote = await answer(api.POST("/v1/quote", { body: job }));
  const trial = await answer(api.POST("/v1/quote/trial", { body: job }));
  return { draft, job, quote, trial };
}

function argumentsOf({ args }: Draft): string[] {
  try {
    return words(args);
  } catch {
    throw new Error(
      "in Arguments, a quote is not closed or a backslash comes last: write an apostrophe " +
        'inside double quotes, as in `"it\'s"`',
    );
  }
}

/** Refuses a job that would wait for ever. */
async function checkDevices({ mesh, fleetOnly }: Draft) {
  if (!mesh || !fleetOnly) return;
  const { members } = await answer(api.GET("/v1/fleet"));
  if (members.some(({ is_here, is_removed }) => !is_here && !is_removed)) return;
  throw new Error(
    "your fleet has no other device: turn off “Only on my devices” or “Only on other peers”",
  );
}

async function programs(parts: Part[], shared: File[]) {
  const [program, ...otherPrograms] = sourcesFor(parts, "program");
  const [reduce, ...otherReduces] = sourcesFor(parts, "reduce");
  if (!program) throw new Error("there is no program: add a `.py`, a `.wasm` or a built-in one");
  if (otherPrograms.length + otherReduces.length > 0) {
    throw new Error("a job has one program, and at most one that merges: remove the others");
  }
  return {
    program: await programOf(program, shared),
    reduce: reduce && (await programOf(reduce, shared)),
  };
}

/** Two pairs of braces stand for one, so `{index}` in the name of a script stays as it is. */
function escapePlaceholders(text: string): string {
  return text.replace(/(\{+)(?:index|input)(\}+)/g, (found, opened: string, closed: string) => {
    const pairs = Math.min(opened.length, closed.length);
    return "{".repeat(pairs) + found + "}".repeat(pairs);
  });
}

/** `input` with the extension that all inputs share, because programs recognise formats by it. */
function inputName({ parts }: Draft): string {
  const all = filesFor(parts, "input").map(({ name }) => /(?<=.)\.[^.]+$/.exec(name)?.[0] ?? "");
  return new Set(all).size === 1 ? `input${all[0]}` : "input";
}

async function input(draft: Draft): Promise<Input> {
  const sources = await store(filesFor(draft.parts, "input"));
  if (sources.length === 0) return { range: { start: 0, end: Number(draft.tasks) } };
  return { split: { sources, split: draft.lines ? { lines: Number(draft.lines) } : "file" } };
}

async function store(files: File[]) {
  const stored = [];
  for (const file of files) {
    const { id, len } = await upload(file);
    stored.push({ name: file.name, blob: id, len });
  }
  return stored;
}
