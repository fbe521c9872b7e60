// A person gets files back from the snapshots of a backup. Each step builds on those before it.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, readdir, readFile, rename, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after } from "node:test";
import { download, inspect, openTab, visitor } from "./browser.js";
import { startTestnet } from "./testnet.js";

const MARKUP = "<img src=x onerror=alert(1)> +%2F#&";

// The browser inherits a zone whose day is not that of UTC.
process.env.TZ = new Date().getUTCHours() < 11 ? "Etc/GMT+12" : "Etc/GMT-14";

const { browser, page, faults } = await openTab();
const testnet = await startTestnet(4, 0);
after(() => Promise.all([browser.close(), testnet.stop()]));
const [me, ...keepers] = testnet.peers;
const source = join(testnet.dir, "papers");
const original = join(testnet.dir, "original");

const { button, card, see, visit, step } = visitor(page, faults);
const history = card(/^Snapshots$/);
const opened = card("Snapshot of");
const item = (text) => opened.getByRole("listitem").filter({ hasText: text });
const run = (program, ...args) => execFileSync(program, args, { encoding: "latin1" });

/** The name, kind, mode, time and link target of all that is in a folder. */
const describe = (folder) => run("find", folder, "-printf", "%P %M %Ts %l\n").split("\n").sort();

async function fill(folder) {
  await mkdir(join(folder, "private/empty"), { recursive: true, mode: 0o700 });
  await writeFile(join(folder, "letter.txt"), "dear keepers");
  await writeFile(join(folder, "nothing"), "");
  await writeFile(join(folder, "private/program"), randomBytes(600_001), { mode: 0o750 });
  await writeFile(Buffer.concat([Buffer.from(`${folder}/`), Buffer.alloc(120, 0xe9)]), "Latin-1");
  await symlink(`..//${"far/".repeat(30)}.`, join(folder, "private/link"));
  run("find", folder, "-exec", "touch", "-h", "-d", "2020-02-20", "{}", "+");
}

async function saveAndUnpack() {
  const target = await mkdtemp(join(testnet.dir, "unpacked-"));
  run("tar", "-xpf", await download(button("Save this folder")), "-C", target);
  return target;
}

step("a held snapshot shows what has vanished, and gives a file back", async () => {
  await Promise.all(keepers.map((peer) => peer.cli("keep", "space", "1GiB")));
  await me.cli("storage", "init");
  await fill(join(source, MARKUP));
  await writeFile(join(source, "stays"), "here");
  await me.cli("storage", "backup", source);
  await rename(join(source, MARKUP), original);
  await me.cli("storage", "schedule", source, "--every", "1d");

  await page.goto(await me.cli("open", "--no-browser"));
  await visit("Files");
  await see("vanished", card("Held snapshots"));
  await see(/1 file, 4\sB/, card("Scheduled backups"));
  await button("Show the changes").click();
  const file = await download(item(`gone papers/${MARKUP}/letter.txt`).getByRole("button"));
  assert.equal(await readFile(file, "utf8"), "dear keepers");
  await inspect(page, "snapshots");
});

step("a folder of a local day unpacks as it was", async () => {
  const { time } = JSON.parse(await me.cli("storage", "snapshots", "--json"))[0];
  const chooseDay = (time) =>
    page.getByLabel("Up to the day").fill(new Date(time).toLocaleDateString("sv"));
  await chooseDay(time - 86_400_000);
  await see("No snapshot is that old");
  await chooseDay(time);
  const name = new Date(time).toLocaleTimeString("en-GB");
  await history.getByRole("button", { name }).last().click();
  await item(MARKUP).getByRole("button", { name: MARKUP }).click();
  await item("letter.txt").waitFor();
  await page.goBack();
  await item("stays").waitFor();
  await page.goForward();
  await item("letter.txt").waitFor();

  const target = await saveAndUnpack();
  assert.deepEqual(await readdir(target), [MARKUP]);
  assert.deepEqual(describe(join(target, MARKUP)), describe(original));
  assert.equal(run("diff", "-r", "--no-dereference", join(target, MARKUP), original), "");
});

step("an accepted snapshot is no longer held", async () => {
  page.once("dialog", (dialog) => dialog.accept());
  await button("Accept").click();
  await card("Held snapshots").waitFor({ state: "detached" });
});

step("an archive lacks an unread path only after a question", async () => {
  // Root can read every file, but nobody can store so long a path.
  run("mkdir", "-p", join(source, "deep", `${"e".repeat(250)}/`.repeat(17)));
  await assert.rejects(me.cli("storage", "backup", source), { code: 3 });
  run("rm", "-r", join(source, "deep"));
  await page.reload();
  await history.getByRole("row", { name: "unread" }).getByRole("button").click();
  await see("could not read", opened);
  const questions = [];
  page.on("dialog", (dialog) => {
    questions.push(dialog.message());
    return dialog.accept();
  });
  assert.equal(await readFile(join(await saveAndUnpack(), "papers/stays"), "utf8"), "here");
  assert.match(questions.join(), /will lack \d path.*papers\/deep/s);

  await page.route(/missing=/, (route) =>
    route.continue({
      url: route
        .request()
        .url()
        .replace(/&missing=\d/, ""),
    }),
  );
  await button("Save this folder").click();
  await see("would lack", opened.getByRole("alert"));
  await inspect(page, "snapshot");
});
