// Turns the form into a job, and asks the daemon what it would cost. Nothing reaches the mesh.

import { split as words } from "shlex";
import { answer, api, upload } from "../../api";
import { ATTO_PER_NANO } from "../../format";
import type { Input, Quote, SubmitJob, Trial } from "../../schema";

/** What each dropped file is for. */
export const ROLES = {
  program: "Program",
  input: "Input",
  shared: "For every task",
  reduce: "Merges outputs",
};

export interface Dropped {
  file: File;
  role: keyof typeof ROLES;
}

/** The form, as it was typed. */
export interface Draft {
  files: Dropped[];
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
  files: [],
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
  /** One task, as it ran here. `null` if it failed, or took too long. */
  trial: Trial | null;
}

export const filesFor = (files: Dropped[], role: Dropped["role"]) =>
  files.filter((dropped) => dropped.role === role).map(({ file }) => file);

/** Adds a file with the role that it most likely has. */
export function add(files: Dropped[], file: File): Dropped[] {
  const ifModule = filesFor(files, "program").length > 0 ? "reduce" : "program";
  return [...files, { file, role: file.name.endsWith(".wasm") ? ifModule : "input" }];
}

export async function prepare(draft: Draft): Promise<Quoted> {
  const [program, ...otherPrograms] = await store(filesFor(draft.files, "program"));
  const [reduce, ...otherReduces] = await store(filesFor(draft.files, "reduce"));
  if (!program) throw new Error("there is no program: add a `.wasm` file");
  if (otherPrograms.length + otherReduces.length > 0) {
    throw new Error("a job has one program, and at most one that merges: remove the others");
  }
  // A program that cannot run is refused before a large input is copied.
  await api.POST("/v1/programs/check", { body: { program: program.blob, reduce: reduce?.blob } });

  const shared = await store(filesFor(draft.files, "shared"));
  const job: SubmitJob = {
    name: program.name.replace(/\.wasm$/, ""),
    program: program.blob,
    args: words(draft.args),
    input: await input(draft),
    input_name: /(?<!\{)\{input\}/.test(draft.args) ? "input" : undefined,
    files: shared.map(({ name, blob, len }) => ({ path: name, blob, len })),
    reduce: reduce && { program: reduce.blob },
    max_price: draft.maxPrice ? Number(draft.maxPrice) : undefined,
    budget: draft.budget ? String(BigInt(Number(draft.budget)) * BigInt(ATTO_PER_NANO)) : undefined,
    mesh: draft.mesh,
    fleet_only: draft.fleetOnly,
  };
  const quote = await answer(api.POST("/v1/quote", { body: job }));
  const trial = await answer(api.POST("/v1/quote/trial", { body: job }));
  return { draft, job, quote, trial };
}

async function input(draft: Draft): Promise<Input> {
  const sources = await store(filesFor(draft.files, "input"));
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
