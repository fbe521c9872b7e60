// A club of four, seen from Ana's first page. Each step builds on those before it.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after } from "node:test";
import { inspect, openTab, visitor } from "./browser.js";
import { newDevices } from "./testnet.js";

const ENDLESS =
  "builtin:primes --mesh --yes --detach --id-only --range 0..20000 -- {index} 0 50000";

const { browser, page, faults } = await openTab();
page.on("dialog", (dialog) => dialog.accept());
const { dir, devices, stop } = await newDevices(6);
const [ana, ben, cleo, dan, newLaptop, latecomer] = devices;
after(() => Promise.all([browser.close(), stop()]));

const { button, card, see, visit, step } = visitor(page, faults);
const seeVerdict = (text) => see(text, page.getByRole("status"));
const gone = (locator) => locator.waitFor({ state: "detached" });
const item = (title, text) => card(title).getByRole("listitem").filter({ hasText: text });
const kinds = async () =>
  JSON.parse(await ana.cli("grants", "table", "--json")).map((it) => `${it.key.kind} ${it.state}`);

step("a new club has few tabs, and nothing to worry about", async () => {
  await ana.cli("mesh", "create", "club", "--closed", "--owner", "ana", "--name", "pc");
  for (const [name, device] of Object.entries({ ben, cleo, dan })) {
    await device.cli("join", await ana.cli("invite", name), "--yes", "--name", "pc");
    await device.cli("keep", "space", "1GiB");
  }
  await page.goto(await ana.cli("open", "--no-browser"));
  await see("Connected to 3 of 3 other devices", card("Devices"));
  await see("no backup", card("Your backup"));
  await seeVerdict("Nothing needs your attention");
  const tabs = await page.getByRole("navigation").getByRole("link").allInnerTexts();
  assert.deepEqual(tabs, ["Overview", "Mesh", "My device", "Jobs", "Grants", "More"]);
});

step("during a first backup and two jobs, it shows each of them, and is not green", async () => {
  const folder = join(dir, "photos");
  await mkdir(folder);
  await writeFile(join(folder, "holiday.raw"), randomBytes(12 << 20));
  await ana.cli("storage", "init");
  await ana.cli("config", "set", "rules.max_bytes_sec_up", "200KiB");
  await ana.cli("storage", "schedule", folder, "--every", "1d");
  const jobs = await Promise.all([ana, ben].map((it) => it.cli("run", ...ENDLESS.split(" "))));
  await seeVerdict("Your backup is under way");
  await see(/Not safe yet: .* only on this device/, card("Your backup"));
  await see(/Sent: .* of 12.*left/, card("Your backup"));
  await see(/of 20,000 final/, card("Your jobs"));
  await see("primes", item("Who uses this device", "ben/pc"));
  await inspect(page, "overview-busy");
  await visit("Files");
  await see("Not safe yet", card("Health"));
  assert.equal(await card("Keepers").getByText("whole").count(), 0);

  await Promise.all([ana, ben].map((it, at) => it.cli("job", "stop", jobs[at], "--now")));
  await ana.cli("config", "unset", "rules.max_bytes_sec_up");
  await visit("Overview");
  await seeVerdict("Everything is safe");
  await see(/Safe at the keepers.*3 of 3 keepers/, card("Your backup"));
  await inspect(page, "overview-safe");
});

/** Waits for a verdict that must come within a minute of `cause`. */
async function soonAfter(context, cause, verdict) {
  await seeVerdict("Everything is safe");
  const began = performance.now();
  await cause();
  await card("Your backup").getByText(verdict).waitFor({ timeout: 60_000 });
  context.diagnostic(`seen after ${Math.round(performance.now() - began)} ms`);
  assert.equal(await page.getByRole("status").locator(".good").count(), 0);
}

step("the page is not green while a keeper is stopped or frozen", async (context) => {
  const [address] = JSON.parse(await ana.cli("status", "--json")).addresses;
  await soonAfter(context, () => dan.cli("stop"), "At risk: a keeper");
  await dan.cli("daemon", "--detach", "--bootstrap", address);

  // Like a device without power, it closes no connection.
  const pid = Number.parseInt(await readFile(join(dan.home, "lock"), "utf8"));
  try {
    await soonAfter(context, () => process.kill(pid, "SIGSTOP"), "At risk: a keeper");
  } finally {
    process.kill(pid, "SIGCONT");
  }
  await seeVerdict("Everything is safe");
});

step("the page is not green after an interrupted backup", async (context) => {
  const folder = join(dir, "letters");
  await mkdir(folder);
  await writeFile(join(folder, "first"), "dear keepers");
  // It is larger than the spool, so the run cannot end before it is interrupted.
  await writeFile(join(folder, "huge"), randomBytes(280 << 20));
  await ana.cli("config", "set", "rules.max_bytes_sec_up", "200KiB");
  const interrupt = async () => {
    const run = ana.start("storage", "backup", folder);
    const ended = once(run, "exit");
    try {
      await seeVerdict("Your backup is under way");
    } finally {
      run.kill("SIGINT");
    }
    await ended;
  };
  await soonAfter(context, interrupt, /At risk: .*letters.* has not finished/);
  assert.match(await ana.cli("status"), /at risk: the last backup/);
  await rm(join(folder, "huge"));
  await ana.cli("storage", "cancel");
  await ana.cli("config", "unset", "rules.max_bytes_sec_up");
  await ana.cli("storage", "backup", folder);
  await seeVerdict("Everything is safe");
});

step("no page speaks of credit until a member sets a price", async () => {
  for (const name of ["Jobs", "Files", "Grants", "Hours given", "Submit"]) {
    await visit(name);
    await gone(page.locator("[aria-busy=true]").first());
    assert.doesNotMatch(await page.locator("main").innerText(), /credit|price/i, name);
  }
  await dan.cli("config", "set", "provide.price", "150");
  await page.getByRole("navigation").getByRole("link", { name: "Credit" }).waitFor();
  await dan.cli("config", "unset", "provide.price");
});

step("a device is replaced, and its trust is confirmed with one click", async () => {
  await ana.cli("trust", "ben");
  await visit("Mesh");
  await page.getByLabel("Person or room").fill("ben");
  await page.getByLabel("It is for").selectOption({ label: "A replacement of ben/pc" });
  await button("Make an invitation").click();
  await see("It replaces ben/pc");
  const command = await card("Invite").locator("code.address").innerText();
  await newLaptop.cli(...command.split(" ").slice(1), "--yes", "--name", "laptop");
  await visit("Overview");
  await see("ben/laptop may deliver results", card("Give these permissions again?"));
  await inspect(page, "overview-confirm");
  await button("Confirm").click();
  await gone(card("Give these permissions again?"));
  assert.deepEqual(await kinds(), ["trust active"]);
  await visit("Trust");
  await see("ben/laptop", card("Devices that you trust"));
});

step("grants are revoked by their buttons", async () => {
  await visit("Grants");
  await see("ben/laptop", card("Single devices"));
  await inspect(page, "grants");
  await item("Single devices", "ben/laptop").getByRole("button", { name: "Revoke" }).click();
  await gone(card("Single devices"));
  assert.deepEqual(await kinds(), []);
});

step("a button says what it ends, and a page undoes it", async () => {
  const asked = page.waitForEvent("dialog");
  await button("Make this device private").click();
  assert.match((await asked).message(), /no longer keeps their backups/);
  await gone(button("Make this device private"));
  await button("Stop running tasks").click();
  await gone(button("Stop running tasks"));
  await visit("My device");
  await button("Run tasks again").waitFor();
  assert.equal(await button("Always").count(), 0);
  await button("Run tasks again").click();
  await page.getByRole("switch", { name: "Serve peers outside", checked: false }).click();
  await see("Ready: waiting for work");
});

step("a joining that has crossed a withdrawal waits for a click", async () => {
  const addressOf = async (device) => JSON.parse(await device.cli("status", "--json")).addresses[0];
  const invitation = await ana.cli("invite", "eve");
  await Promise.all([cleo, dan, newLaptop].map((it) => it.cli("stop")));
  await ana.cli("mesh", "withdraw", "eve");
  await ana.cli("stop");
  await cleo.cli("daemon", "--detach");
  // The invitation has only Ana's address.
  await assert.rejects(latecomer.cli("join", invitation, "--yes", "--name", "pc"), /no member/);
  await latecomer.cli("peers", "connect", await addressOf(cleo));
  await ana.cli("daemon", "--detach", "--bootstrap", await addressOf(cleo));
  await page.goto(await ana.cli("open", "--no-browser"));
  await see("eve/pc", card("Admit these devices?"));
  await button("Admit").click();
  await gone(card("Admit these devices?"));
  await see("eve/pc", card("Devices"));
});

step("a member accepts a code, and makes a reply of its own", async () => {
  const replies = card("Reach a member that is cut off");
  // An invitation serves as a reply, and has only this machine's addresses.
  const code = await ana.cli("invite");
  await Promise.all([ana, latecomer].map((it) => it.cli("stop")));
  await page.goto(await cleo.cli("open", "--no-browser"));
  await visit("Mesh");
  await page.getByLabel("Their reply code").fill(`pocketmesh join ${code}`);
  await button("Accept the reply").click();
  await see("dials the other one", replies);
  await page.getByLabel("Their reply code").fill("");
  await page.getByLabel("Your router’s address").fill("not an address");
  await button("Make a reply").click();
  await replies.getByRole("alert").waitFor();

  // A reply needs an address on the internet. Nobody is left who would dial this one.
  await cleo.cli("config", "set", "announce", "11.0.1.2:24001");
  await cleo.cli("stop");
  await cleo.cli("daemon", "--detach");
  await page.goto(await cleo.cli("open", "--no-browser"));
  await visit("Mesh");
  await button("Make a reply").click();
  await see(/^club:/, replies);
  await inspect(page, "reply");
});
