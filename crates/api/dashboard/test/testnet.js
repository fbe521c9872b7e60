// Real daemons in a temporary folder, steered through the command line.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

const BINARY = process.env.POCKETMESH;

/** The path of a program that we ship. */
export const guest = (name) => join(import.meta.dirname, `../../../guests/wasm/${name}.wasm`);

/** Starts `count` peers, of which the last returns wrong results. */
export async function startTestnet(count) {
  const dir = await mkdtemp(join(tmpdir(), "dashboard-"));
  const args = ["testnet", "--json", "--peers", count, "--saboteurs", 1, "--dir", dir];
  const testnet = spawn(BINARY, args, { stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(testnet, "exit");
  process.on("exit", () => testnet.kill());
  const [line] = await once(createInterface(testnet.stdout), "line");
  return {
    dir,
    peers: JSON.parse(line).peers.map(asPeer),
    async stop() {
      testnet.kill();
      await exited;
      await rm(dir, { recursive: true });
    },
  };
}

function asPeer({ peer, data_dir }) {
  /** Runs a command on this peer, and returns its output. Throws if it fails. */
  async function cli(...args) {
    const { stdout } = await promisify(execFile)(BINARY, ["--data-dir", data_dir, ...args], {
      cwd: data_dir,
    });
    return stdout.trim();
  }
  return {
    name: peer.slice(-8),
    cli,
    status: async () => JSON.parse(await cli("status", "--json")),
    /** Adds a model with random weights. `cargo test` builds the example that makes it. */
    async addModel(name) {
      const dir = dirname(data_dir);
      await promisify(execFile)(join(dirname(BINARY), "examples/made"), [dir]);
      await cli("model", "add", join(dir, "llama.gguf"), "--name", name);
    },
    /** Offers the mesh a job whose tasks count the primes among `span` numbers. Returns its id. */
    offer(tasks, span) {
      const args = `--mesh --yes --detach --id-only --range 0..${tasks} -- {index} 0 ${span}`;
      return cli("run", guest("primes"), ...args.split(" "));
    },
  };
}
