// Finds the imports in Python's source, by the rules of crates/runtime/jobs/src/script/imports.rs.
// It knows comments, strings and brackets, but no grammar, and leaves syntax errors to Python.

/** An absolute import. Relative ones need a package, and the page takes no folders. */
export interface Import {
  /** The first part of the dotted name. */
  module: string;
  /** Whether it is outside of every block, such as `try`, `if` or a function. */
  isCertain: boolean;
}

const COMMENT = /#[^\n]*/;
const LONG_STRING = /("""|''')(?:\\[^]|[^\\])*?(?:\1|$)/;
const SHORT_STRING = /"(?:\\[^]|[^\\"\n])*"?|'(?:\\[^]|[^\\'\n])*'?/;
const NAME = /[\w\u0080-\uffff]+/;
const CONTINUATION = /\\\n/;
const TOKEN = new RegExp(
  [COMMENT, LONG_STRING, SHORT_STRING, NAME, CONTINUATION, /[^]/].map((it) => it.source).join("|"),
  "g",
);
const WHOLE_NAME = new RegExp(`^${NAME.source}$`);

export function importsOf(source: string): Import[] {
  return [...logicalLines(source.replace(/\r\n?/g, "\n"))].flatMap((line) => {
    const tokens = line.filter((token) => !/^[\s#\\]/.test(token));
    const isCertain = !/^[ \t]/.test(line[0] ?? "") && !tokens.includes(":");
    const statements = split(tokens, [";", ":"]);
    return [
      ...statements.flatMap(stated).map((module) => ({ module, isCertain })),
      ...quoted(tokens).map((module) => ({ module, isCertain: false })),
    ].filter(({ module }) => WHOLE_NAME.test(module));
  });
}

/** The tokens between line ends outside of brackets. */
function* logicalLines(source: string): Generator<string[]> {
  let line: string[] = [];
  let depth = 0;
  for (const [token] of source.matchAll(TOKEN)) {
    if ("([{".includes(token)) depth += 1;
    if (")]}".includes(token)) depth = Math.max(0, depth - 1);
    line.push(token);
    if (token === "\n" && depth === 0) {
      yield line;
      line = [];
    }
  }
  yield line;
}

/** The first token of each name that a statement imports. */
function stated([keyword, ...rest]: string[]): string[] {
  if (keyword === "import") return split(rest, [","]).flatMap((name) => name.slice(0, 1));
  return keyword === "from" && rest.includes("import") ? rest.slice(0, 1) : [];
}

/** The same for calls such as `import_module("a.b")`. */
function quoted(tokens: string[]): string[] {
  return tokens.flatMap((token, at) => {
    if (token !== "import_module" && token !== "__import__") return [];
    const call = tokens.slice(at + 1, at + 4).join("");
    return /^\(["']([^."']*).*["']\)$/.exec(call)?.[1] ?? [];
  });
}

function split(tokens: string[], separators: string[]): string[][] {
  const parts: string[][] = [[]];
  for (const token of tokens) {
    if (separators.includes(token)) parts.push([]);
    else parts.at(-1)!.push(token);
  }
  return parts;
}
