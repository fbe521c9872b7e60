// Turns a module, a script or a built-in program into what a job says about it.

import { upload } from "../../api";
import type { Source } from "./parts";
import { isScript, readScript } from "./script";

export interface Program {
  /** The file's name without its extension. */
  name: string;
  /** The hash of the module. */
  id: string;
  env: [string, string][];
  /** What the module runs, if it is a Python runtime that stands for a script. */
  script?: File;
}

/** `shared` are the files that every task finds. */
export async function programOf(source: Source, shared: File[]): Promise<Program> {
  if (!(source instanceof File)) return { name: source.name, id: source.id, env: [] };
  const name = source.name.replace(/(?<=.)\.[^.]*$/, "");
  if (!(await isScript(source))) return { name, id: (await upload(source)).id, env: [] };
  const { runtime, env } = await readScript(source, shared);
  return { name, id: runtime.id, env, script: source };
}

/** The arguments that come before those of the person: where tasks find the script. */
export const leadingArgs = ({ script }: Program) => (script ? [`/in/${script.name}`] : []);
