// `node compile.js [FOLDER]` compiles the contracts, and writes their artifacts to FOLDER.

import { createHash } from "node:crypto";
import fs from "node:fs";
import path from "node:path";
import solc from "solc";

const here = import.meta.dirname;
const folder = process.argv[2] ?? path.join(here, "artifacts");
const read = (file) => fs.readFileSync(path.join(here, file), "utf8");
const files = fs.readdirSync(here).filter((name) => name.endsWith(".sol")).sort();

const input = {
  language: "Solidity",
  sources: Object.fromEntries(files.map((file) => [file, { content: read(file) }])),
  settings: {
    // BNB Smart Chain has Cancun, and OpenZeppelin needs it.
    evmVersion: "cancun",
    optimizer: { enabled: true, runs: 200 },
    viaIR: true,
    // Otherwise a changed comment would change the bytecode.
    metadata: { appendCBOR: false },
    outputSelection: Object.fromEntries(
      files.map((file) => [file, { "*": ["abi", "evm.bytecode.object"] }]),
    ),
  },
};
const findImport = (name) => ({ contents: read(path.join("node_modules", name)) });
const output = JSON.parse(solc.compile(JSON.stringify(input), { import: findImport }));

// Warnings about our own files are errors.
const isOurs = (problem) => files.includes(problem.sourceLocation?.file);
const problems = (output.errors ?? []).filter((one) => one.severity === "error" || isOurs(one));
for (const problem of problems) console.error(problem.formattedMessage);
if (problems.length > 0) process.exit(1);

fs.mkdirSync(folder, { recursive: true });
for (const [name, { abi, evm }] of Object.values(output.contracts).flatMap(Object.entries)) {
  const artifact = JSON.stringify({ abi, bytecode: `0x${evm.bytecode.object}` });
  fs.writeFileSync(path.join(folder, `${name}.json`), `${artifact}\n`);
}
const line = (file) => `${createHash("sha256").update(read(file)).digest("hex")}  ${file}\n`;
fs.writeFileSync(path.join(folder, "SHA256SUMS"), files.map(line).join(""));
