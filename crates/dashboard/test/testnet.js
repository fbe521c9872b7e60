// Real daemons in a temporary folder, steered through the command line.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chown, copyFile, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";

const BINARY = process.env.POCKETMESH;

const NOBODY = 65534;

/** Only ends a test that would hang. */
const VOUCHER_WITHIN_MS = 120_000;

/** The path of a program that we ship. */
export const guest = (name) => join(import.meta.dirname, `../../guests/wasm/${name}.wasm`);

/** Runs a command until `stop`. `ready` is the line of JSON that it prints first. */
async function serve(...args) {
  const child = spawn(BINARY, ["--json", ...args], { stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  process.on("exit", () => child.kill());
  const [line] = await once(createInterface(child.stdout), "line");
  return {
    ready: JSON.parse(line),
    async stop() {
      child.kill();
      await exited;
    },
  };
}

/** Starts `count` peers, of which the last `saboteurs` return wrong results. */
export async function startTestnet(count, saboteurs = 1) {
  const dir = await mkdtemp(join(tmpdir(), "dashboard-"));
  const testnet = await serve("testnet", "--peers", count, "--saboteurs", saboteurs, "--dir", dir);
  return {
    dir,
    peers: testnet.ready.peers.map(asPeer),
    async stop() {
      await testnet.stop();
      await rm(dir, { recursive: true });
    },
  };
}

/** Prepares `count` devices that belong to no mesh yet, and meet only those that they are told of. */
export async function newDevices(count) {
  const dir = await mkdtemp(join(tmpdir(), "dashboard-"));
  const devices = [];
  while (devices.length < count) {
    const home = await mkdtemp(join(dir, "device-"));
    const cli = commandsOf(home);
    await cli("init");
    await cli("config", "set", "mdns", "false");
    await cli("config", "set", "listen", '["/ip4/127.0.0.1/tcp/0"]');
    const start = (...args) => spawn(BINARY, ["--data-dir", home, ...args], { stdio: "ignore" });
    devices.push({ home, cli, start });
  }
  return {
    dir,
    devices,
    /** `mesh create` and `join` leave daemons in the background. */
    async stop() {
      await Promise.allSettled(devices.map(({ cli }) => cli("stop")));
      await rm(dir, { recursive: true, force: true });
    },
  };
}

/** Starts a lone device that runs its own native tasks. Root may not, so it becomes another user. */
export async function startNativeDevice() {
  const dir = await mkdtemp(join(tmpdir(), "dashboard-"));
  // That user may not reach the folder of the build.
  const binary = join(dir, "pocketmesh");
  await copyFile(BINARY, binary);
  const user = process.getuid() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
  if (user) await chown(dir, user.uid, user.gid);
  const env = { HOME: dir, PATH: "/usr/bin:/bin" };
  const cli = commandsOf(join(dir, "device"), binary, { ...user, env, cwd: dir });
  await cli("init");
  await cli("config", "set", "mdns", "false");
  await cli("config", "set", "listen", '["/ip4/127.0.0.1/tcp/0"]');
  await cli("daemon", "--detach", "--dedicated");
  await cli("native", "allow", "self", "--yes");
  return {
    dir,
    cli,
    async stop() {
      await cli("stop");
      await rm(dir, { recursive: true, force: true });
    },
  };
}

/** Starts a chain with the contracts. The binary needs the feature `chain`. */
export async function startDevnet() {
  const { ready, stop } = await serve("chain", "devnet", "--port", 0);
  async function call(method, ...params) {
    const response = await fetch(ready.rpc, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }),
    });
    const { error } = await response.json();
    if (error) throw new Error(error.message);
  }
  return {
    ...ready,
    stop,
    /** Moves the chain's clock forward. */
    async skip(seconds) {
      await call("evm_increaseTime", seconds);
      await call("evm_mine");
    },
  };
}

/** A function that runs a command on this data folder, and returns its output or throws. */
function commandsOf(home, binary = BINARY, options = {}) {
  return async (...args) => {
    const { stdout } = await promisify(execFile)(binary, ["--data-dir", home, ...args], {
      cwd: home,
      ...options,
    });
    return stdout.trim();
  };
}

function asPeer({ peer, data_dir }) {
  const cli = commandsOf(data_dir);
  return {
    name: peer.slice(-8),
    home: data_dir,
    cli,
    status: async () => JSON.parse(await cli("status", "--json")),
    /** Runs `open` with a browser that does nothing, and returns the page that it was given. */
    async pageForBrowser() {
      await commandsOf(data_dir, BINARY, { env: { ...process.env, BROWSER: "true" } })("open");
      return pathToFileURL(join(data_dir, "login.html")).href;
    },
    /** Waits until this peer holds a voucher. No event announces one, so it asks repeatedly. */
    async holdsVoucher() {
      const deadline = AbortSignal.timeout(VOUCHER_WITHIN_MS);
      while (JSON.parse(await cli("wallet", "funds", "--json")).vouchers.length === 0) {
        deadline.throwIfAborted();
      }
    },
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
