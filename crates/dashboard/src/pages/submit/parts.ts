// The files and built-in programs of a job, and what each of them is for.

import type { BuiltinProgram } from "../../schema";
import { hasPythonName } from "./script";

export const ROLES = {
  program: "Program",
  input: "Input",
  shared: "For every task",
  reduce: "Merges outputs",
};

export type Role = keyof typeof ROLES;
export type Source = File | BuiltinProgram;

export interface Part {
  source: Source;
  role: Role;
}

export const sourcesFor = (parts: Part[], role: Role) =>
  parts.filter((part) => part.role === role).map(({ source }) => source);

export const filesFor = (parts: Part[], role: Role) =>
  sourcesFor(parts, role).filter((source) => source instanceof File);

/** The roles that a source can have. */
export const rolesOf = (source: Source) =>
  source instanceof File ? (Object.keys(ROLES) as Role[]) : (["program", "reduce"] as const);

/** Adds a source with the role that it most likely has. */
export function add(parts: Part[], source: Source): Part[] {
  return [...parts, { source, role: likelyRole(source, sourcesFor(parts, "program").length > 0) }];
}

function likelyRole(source: Source, hasProgram: boolean): Role {
  if (source instanceof File && !source.name.endsWith(".wasm")) {
    if (!hasPythonName(source)) return "input";
    // A further script is most likely a module of the first.
    return hasProgram ? "shared" : "program";
  }
  return hasProgram ? "reduce" : "program";
}
