// Python scripts as programs: a built-in runtime, and files under `/in`. It decides as
// crates/runtime/jobs/src/script.rs does, but sees only the dropped files instead of the
// script's folder.

import { answer, api } from "../../api";
import type { BuiltinProgram } from "../../schema";
import { importsOf, type Import } from "./imports";

/** The variable that names the modules which a runtime imports in its warm-up. */
const WARM_IMPORTS = "POCKETMESH_IMPORTS";
/** The most that Linux reads of a line that begins with `#!`. */
const SHEBANG_BYTES = 256;
const SOURCE_BYTES_MAX = 16 << 20;

/** A script whose imports can be met. */
export interface Script {
  /** The smallest one that has its imports. */
  runtime: BuiltinProgram;
  env: [string, string][];
}

/** The import of a module that is none of the dropped files. */
interface Need extends Import {
  by: File;
}

export const hasPythonName = (file: File) => /\.py$/i.test(file.name);

/** Whether the file's extension, or else its first line, says that it is Python. */
export async function isScript(file: File): Promise<boolean> {
  if (file.name.lastIndexOf(".") > 0) return hasPythonName(file);
  return /^#!.*python/.test(await file.slice(0, SHEBANG_BYTES).text());
}

/** Follows the script's imports. `given` are the job's other files, which may be modules too. */
export async function readScript(script: File, given: File[]): Promise<Script> {
  const runtimes = (await answer(api.GET("/v1/programs"))).filter(({ python }) => python);
  const isBuiltIn = (module: string) =>
    module === "__main__" || runtimes.some((runtime) => has(runtime, module));
  const needs = await needsOf(script, given, isBuiltIn);

  // A script may put an archive on `sys.path`, and we do not look into those.
  const hasArchive = given.some(({ name }) => /\.(zip|whl)$/.test(name));
  const missing = needs.find(({ module, isCertain }) => isCertain && !isBuiltIn(module));
  if (missing && !hasArchive) {
    throw new Error(
      `\`${missing.by.name}\` imports \`${missing.module}\`, which the sandbox’s Python lacks: ` +
        `drop \`${missing.module}.py\` too, or add a package with \`pocketmesh run -i\``,
    );
  }

  const met = needs.filter(({ module }) => isBuiltIn(module));
  const lacks = (runtime: BuiltinProgram) => met.filter((it) => !has(runtime, it.module)).length;
  const warm = new Set(met.filter(({ isCertain }) => isCertain).map(({ module }) => module));
  return {
    // The daemon lists the smallest first.
    runtime: runtimes.reduce((best, next) => (lacks(next) < lacks(best) ? next : best)),
    env: warm.size > 0 ? [[WARM_IMPORTS, [...warm].sort().join(",")]] : [],
  };
}

const has = ({ python }: BuiltinProgram, module: string) => python?.modules.includes(module);

async function needsOf(script: File, given: File[], isBuiltIn: (module: string) => boolean) {
  const needs: Need[] = [];
  const seen = new Set<File>();
  const unread = [{ file: script, isCertain: true }];
  for (let from = unread.shift(); from; from = unread.shift()) {
    if (seen.has(from.file)) continue;
    seen.add(from.file);
    for (const found of importsOf(await sourceOf(from.file))) {
      const { module } = found;
      const isCertain = from.isCertain && found.isCertain;
      const file = [script, ...given].find(({ name }) => name === `${module}.py`);
      if (!file || module === "__main__") needs.push({ module, isCertain, by: from.file });
      // A warm runtime may have imported its own already, and would ignore this one.
      else if (isBuiltIn(module))
        throw new Error(`\`${file.name}\` hides Python’s own module \`${module}\`: rename it`);
      // Certain ones come first, so a file that is also imported on a condition counts as certain.
      else if (isCertain) unread.unshift({ file, isCertain });
      else unread.push({ file, isCertain });
    }
  }
  return needs;
}

async function sourceOf(file: File): Promise<string> {
  if (file.size > SOURCE_BYTES_MAX)
    throw new Error(`\`${file.name}\` is too large for a Python file: move its data to another`);
  const text = await file.text();
  if (text.includes("\0")) throw new Error(`Python cannot read \`${file.name}\`: save it as UTF-8`);
  return text;
}
