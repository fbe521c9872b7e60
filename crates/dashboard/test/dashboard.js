// One person's visit, on a real mesh with a saboteur. Each step builds on those before it.

import assert from "node:assert/strict";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after } from "node:test";
import { download, drop, frames, inspect, openTab, visitor } from "./browser.js";
import { guest, startTestnet } from "./testnet.js";

const { browser, page, faults } = await openTab();
const testnet = await startTestnet(6);
const [me, ...others] = testnet.peers;
const neighbour = others[0];
const saboteur = others.at(-1);
after(() => Promise.all([browser.close(), testnet.stop()]));

const { button, card, see, visit, step } = visitor(page, faults);
const seeState = (state) => see(state, page.getByRole("status"));
const dropFile = (name, content) => drop(page.locator(".drop"), name, content);
const setPrice = (peer, price) => peer.cli("config", "set", "provide.price", price);
const openJob = (id) => page.goto(new URL(`#/jobs/${id}`, page.url()).href);

step("only a login link opens the dashboard", async () => {
  const link = await me.cli("open", "--no-browser");
  await page.goto(new URL(link).origin);
  await see("Log in from your terminal");
  await page.goto(link);
  await card("Devices").waitFor();
  await page.evaluate(() => localStorage.clear());
  await page.goto(await me.pageForBrowser());
  await see("Connected to 5 peers", card("Devices"));
  await visit("Mesh");
  for (const peer of others) await see(peer.name, card("Peers"));
  assert.doesNotMatch(page.url(), /login/);
});

step("empty pages say how to fill them", async () => {
  const hints = {
    Jobs: "Submit a program",
    Market: "Offers appear here",
    Credit: "You earn credit",
    Trust: "the proof appears here",
    Chat: "pocketmesh model add",
    Sharing: "pocketmesh model share",
    Files: "Begin a storage",
    Keeping: "pocketmesh keep space",
  };
  for (const [name, hint] of Object.entries(hints)) {
    await visit(name);
    await see(hint);
  }
});

step("the switch for one's own devices begins as the setting says, and overrides it", async () => {
  await me.cli("config", "set", "jobs.fleet_only", "true");
  await visit("Submit");
  await see("The job stays with you");
  await dropFile("primes.wasm", await readFile(guest("primes")));
  await page.getByLabel("Arguments").fill("0 0 10");
  await button("Show the terms").click();
  await see("No cost");
  await inspect(page, "submit-fleet");
  await page.getByLabel("Only on other peers").click();
  await button("Show the terms").click();
  await see("Your fleet has no other device", page.getByRole("alert"));
  await page.getByLabel("Only on other peers").click();
  await page.getByRole("switch", { name: "Only on my devices", checked: true }).click();
  await see("Workers see your job");
  await button("Show the terms").click();
  await see("Wrong results");
  await me.cli("config", "set", "jobs.fleet_only", "false");
  await visit("Jobs");
});

step("a dropped program shows its price and promise before anything is offered", async () => {
  await visit("Submit");
  await dropFile("broken.wasm", "not a module");
  await button("Show the terms").click();
  await see("WebAssembly", page.getByRole("alert"));
  await button("Remove broken.wasm").click();

  await dropFile("primes.wasm", await readFile(guest("primes")));
  await button("Show the terms").click();
  await see("Task 0 failed in a trial", page.getByRole("alert"));
  await see(/usage/i, page.locator("pre"));
  assert.equal(await button("Run 1 task").count(), 0);
  await page.getByLabel("Arguments").fill("it's");
  await button("Show the terms").click();
  await see("In Arguments", page.getByRole("alert"));
  await page.getByLabel("Arguments").fill("0 0 10");
  await button("Show the terms").click();
  await button("Run 1 task").waitFor();
  await page.getByLabel("Number of tasks").fill("200");
  await button("Run 1 task").waitFor({ state: "detached" });
  await page.getByLabel("Arguments").fill("{index} 0 5000 --text");
  await page.getByLabel("Only on other peers").click();
  await button("Show the terms").click();
  await see("Wrong results");
  await inspect(page, "submit");
  assert.deepEqual((await me.status()).jobs, { active: 0, finished: 0 });
});

step("the job goes from offer to final, and its result is right", async () => {
  // Nobody takes the job at first, so that we see it wait however fast this machine is.
  await Promise.all(others.map((peer) => setPrice(peer, 1_000_000)));
  await button("Run 200 tasks").click();
  await seeState("waiting");
  await button("Ask them").click();
  await see(/--max-price/, card("Why does it wait?"));
  // The saboteur comes first, or the others might leave it nothing to lie about.
  await setPrice(saboteur, 60);
  await see(saboteur.name, card("Workers"));
  await Promise.all(others.slice(0, -1).map((peer, at) => setPrice(peer, 80 + 15 * at)));
  await seeState("complete");
  await see("final 200", card("Tasks"));
  const counts = (await readFile(await download(button("Output")), "utf8")).trim().split("\n");
  const primesBelowAMillion = 78_498;
  assert.equal(
    counts.reduce((sum, count) => sum + Number(count), 0),
    primesBelowAMillion,
  );
});

step("a task shows its seats, by pointer and by keyboard", async () => {
  await page.getByRole("application").click({ position: { x: 5, y: 5 } });
  await see("agreed", card("Task 0"));
  await page.keyboard.press("ArrowRight");
  await page.keyboard.press("Enter");
  await see("agreed", card("Task 1"));
  await button(/^Task \d/).click();
  await see("refuted", card(/^Task \d/));
  await inspect(page, "job");
});

step("the saboteur's fraud has a proof that another peer confirms", async () => {
  await visit("Trust");
  await see(saboteur.name, card("Frauds found"));
  const proof = await download(button("Proof"));
  assert.match(await neighbour.cli("receipts", "verify-fraud", proof), /fraud proven/);
  await inspect(page, "trust");
  const status = await page.evaluate(async () => {
    const headers = { Authorization: `Bearer ${localStorage.token}` };
    return (await fetch("/v1/proofs/..%2Fidentity.key", { headers })).status;
  });
  assert.equal(status, 404);
});

step("an auction shows each bid and its outcome", async () => {
  // The others wait, or the auction might close before this device has bid.
  const provide = (mode) => Promise.all(others.slice(1).map((peer) => peer.cli("provide", mode)));
  await provide("never");
  await neighbour.cli("job", "watch", await neighbour.offer(4, 10));
  await provide("auto");
  assert.notEqual((await me.status()).offers.bid, 0);
  await visit("Market");
  const auction = card("Auctions you held")
    .getByRole("group")
    .filter({ hasText: /bids? won/ })
    .last();
  await auction.getByText("primes").click();
  await see(/won/i, auction.getByRole("table"));
  await see(neighbour.name, card("Auctions you heard"));
  await inspect(page, "market");
});

step("credit shows what was paid for what", async () => {
  await visit("Credit");
  await see(/tasks? of primes/, card("Recent payments"));
  await page.getByRole("img", { name: "The balance went from 0 to" }).waitFor();
  await inspect(page, "credit");
});

step("with 'only while charging', an unplugged device stops bidding", async () => {
  const battery = join(testnet.dir, "sys/class/power_supply/BAT0");
  await mkdir(battery, { recursive: true });
  await writeFile(join(battery, "type"), "Battery");
  await writeFile(join(battery, "status"), "Discharging");
  await me.cli("config", "set", "rules.sysroot", testnet.dir);
  await visit("My device");
  await page.getByLabel("Only while charging").press("Space");
  await see("Taking no tasks");
  await see(/battery/, card("Why not more?"));
  await inspect(page, "device");

  const { bid } = (await me.status()).offers;
  await neighbour.cli("job", "watch", await neighbour.offer(4, 10));
  assert.equal((await me.status()).offers.bid, bid);

  await page.getByLabel("Only while charging").click();
  await see(/Ready for work|Working for others/);
});

step("a setting is saved, or refused with a reason", async () => {
  await page.getByLabel("Memory").fill("plenty");
  await page.keyboard.press("Enter");
  await see("plenty", page.getByRole("alert"));
  await page.getByLabel("Memory").fill("1 GiB");
  await page.keyboard.press("Enter");
  await see(/up to 1\sGiB of memory/);

  const share = page.getByLabel("Share of each core");
  const shows = (value) =>
    page.waitForFunction(
      (value) => document.getElementById("rules.cpu_usage_limit").value === value,
      value,
    );
  await share.fill("50%");
  await page.keyboard.press("Enter");
  await shows("50");
  await me.cli("config", "set", "rules.cpu_usage_limit", "100");
  await shows("100");
});

step("names and errors of a program stay text, and its files can be saved", async () => {
  const markup = "<img src=x onerror=alert(1)>";
  await visit("Submit");
  await dropFile(`${markup}${"W".repeat(30)}.wasm`, await readFile(guest("filecopy")));
  await dropFile(`${markup}0`, "some words");
  await page.getByLabel(`Role of ${markup}0`).selectOption("shared");
  // Task 0 copies that file. Task 1 finds none, and prints the path that it was given.
  await page.getByLabel("Number of tasks").fill("2");
  await page.getByLabel("Arguments").fill(`'/in/${markup}{index}'`);
  await button("Show the terms").click();
  await button("Run 2 tasks").click();
  await seeState("partial");
  await see(markup, page.getByRole("heading"));
  await see(markup, card("Failed tasks"));
  await see(/final 1.*failed 1/, card("Tasks"));
  await see("of 2 tasks; 1 failed");
  await page.getByRole("application").press("End");
  await see("Task 1: failed");
  assert.match(await readFile(await download(button("Files")), "latin1"), /^PK.*SOME WORDS/s);
  await inspect(page, "hostile");
});

step("a dropped text is split into tasks, whose outputs are merged", async () => {
  await visit("Submit");
  await dropFile("wordcount.wasm", await readFile(guest("wordcount")));
  await dropFile("wordmerge.wasm", await readFile(guest("wordmerge")));
  await dropFile("words.txt", "pocket mesh\n".repeat(30));
  await page.getByLabel("Lines per task").fill("10");
  await button("Show the terms").click();
  await button("Run 3 tasks").click();
  await see(/30\spocket|pocket\s30/, card("Result"));
});

step("a job that pays too little can be paused, resumed and stopped", async () => {
  await visit("Submit");
  await page.getByLabel("Drop a .py or .wasm").setInputFiles(guest("primes"));
  await page.getByLabel("Highest price").fill("1");
  await page.getByLabel("Arguments").fill("0 0 10");
  await page.getByLabel("Only on other peers").click();
  await page.getByLabel("Budget").fill("1");
  await button("Show the terms").click();
  await see("The budget covers no task", page.getByRole("alert"));
  await page.getByLabel("Budget").fill("5000");
  await button("Show the terms").click();
  await see("your budget of 5,000");
  await button("Run 1 task").click();
  await button("Pause").click();
  await seeState("paused");
  await button("Resume").click();
  await seeState("waiting");
  page.once("dialog", (dialog) => dialog.accept());
  await button("Stop job").click();
  await seeState("stopped");
});

step("a chat shows who can read it, and how each answer was checked", async () => {
  async function ask(prompt) {
    await page.getByLabel("Message").fill(prompt);
    await page.keyboard.press("Enter");
    return page.getByRole("article").filter({ hasText: prompt });
  }
  await me.addModel("tiny");
  await visit("Chat");
  await see("Only this device and your fleet");
  const here = await ask("Name a <b>river</b>.");
  await see("No other device saw", here);
  const text = await here.locator(".answer").textContent();

  await button("New chat").click();
  await button("Other peers").click();
  await see("Strangers can read");
  const there = await ask("Name a <b>river</b>.");
  // One audit in eight runs the program instead of its check.
  await see(/this device (confirmed every token|computed the same bits)/, there);
  assert.equal(await there.locator(".answer").textContent(), text);
  await neighbour.cli("receipts", "verify", await download(button("Receipt")));
  await inspect(page, "chat");

  await there.getByRole("link", { name: "Job" }).click();
  await seeState("complete");
  await visit("Chat");
  await see("Seen by", there);
});

step("stored files are paged and saved, and their names stay text", async () => {
  await me.cli("storage", "init");
  await visit("Files");
  await see("Nothing is here");
  await see("keep space", card("Health"));
  for (const peer of others.slice(0, 3)) await peer.cli("keep", "space", "1GiB");
  const hostile = `<img src=x onerror=alert(1)> +%2F#&\u202e${"W".repeat(60)}`;
  const folder = join(testnet.dir, hostile);
  await mkdir(folder);
  for (const name of [...Array(21).keys(), hostile])
    await writeFile(`${folder}/${name}`, `${name}`);
  await me.cli("storage", "put", folder);
  await button("Check now").click();
  await see("3 of 3 keepers; survives the loss of 2; kept until", card("Health"));
  await see("; confirmed", card("Health"));
  await me.cli("storage", "schedule", folder, "--every", "1d");
  await see("on time", card("Scheduled backups"));
  await see(neighbour.name, card("Keepers"));
  await button("<img").click();
  await button("Next").click();
  const row = page.getByRole("listitem").filter({ hasText: hostile.replace("\u202e", "\ufffd") });
  assert.equal(await readFile(await download(row.getByRole("button")), "utf8"), hostile);
  await inspect(page, "files");
  await me.cli("storage", "unschedule", folder);
  await button("Previous").click();
  await row.waitFor({ state: "detached" });
  await dropFile("0-letter.txt", "dear keepers");
  await see("0-letter.txt", card("Folders").getByRole("list"));
  await see("23 files");
  await see("nothing waits to be sent");
});

step("the denial of a keeper asks first", async () => {
  await visit("My device");
  await page.getByLabel("Peer to deny").fill(neighbour.name);
  const asked = page.waitForEvent("dialog").then(async (dialog) => {
    await dialog.dismiss();
    return dialog.message();
  });
  await button("Deny").click();
  assert.match(await asked, /keeps files of yours/);
  assert.equal(await me.cli("deny", "list"), "");
});

step("a keeper sees whose files it keeps", async () => {
  await me.cli("keep", "space", "1GiB");
  await visit("Keeping");
  await see("No lockers yet");
  await neighbour.cli("storage", "init");
  await neighbour.cli("storage", "put", guest("primes"));
  await see(`${neighbour.name} stranger`, card("Lockers"));
  await inspect(page, "keeping");
});

step("a site shows its edges, and an edge its hits", async () => {
  const folder = join(testnet.dir, "site");
  await mkdir(folder);
  await writeFile(`${folder}/index.html`, "hello");
  await assert.rejects(me.cli("site", "publish", folder, "--as", "blog", "--yes"), { code: 3 });
  await visit("Sites");
  await see("No edge serves it", card("blog"));
  const name = await page.locator(".site-name").innerText();
  for (const peer of [me, neighbour]) {
    await peer.cli("edge", "enable", "--listen", "127.0.0.1:0", "--yes");
    await peer.cli("edge", "allow", name);
  }
  await button("Check now").click();
  await see(`${neighbour.name} serving`, card("blog"));
  await inspect(page, "sites");
  await visit("Edge");
  const link = await card("Accepted sites").getByRole("link").getAttribute("href");
  assert.equal(await (await fetch(link)).text(), "hello");
  await see(/^[1-9]\d*\sB$/, card("Accepted sites"));
  await inspect(page, "edge");
});

step("studies show their table or plot, and data what has left it", async () => {
  const rows = join(testnet.dir, "visits.csv");
  await writeFile(rows, `age,ill\n${"20,no\n70,<b>yes\n".repeat(200)}`);
  for (const peer of [me, neighbour]) await peer.cli("data", "add", "visits", rows);
  const columns = 'columns = { age = { min = 0, max = 100 }, ill = ["no", "<b>yes"] }';
  const model = 'target = "ill", test = "visits.csv", method = "descent"';
  for (const [name, researcher, holder, work] of [
    ["ages", me, neighbour, 'statistics = [{ mean = "age" }, { histogram = "ill" }]'],
    ["heart", me, neighbour, `rounds = 4\nmodel = { ${model} }`],
    ["census", neighbour, me, 'statistics = ["count"]'],
  ]) {
    const file = join(testnet.dir, `${name}.toml`);
    await writeFile(file, `holders = 1\nepsilon = 1\nround_time = "1s"\n${columns}\n${work}`);
    await holder.cli("study", "join", await researcher.cli("study", "new", file), "--yes");
    await researcher.cli("study", "run", name);
  }
  await visit("Studies");
  await see("<b>yes", card("Study ages"));
  await card("Study heart")
    .getByRole("img", { name: /accuracy went from/ })
    .waitFor();
  await see(/1\ssum of 7\snumbers/, card("Data visits"));
  await inspect(page, "studies");
});

step("the device names its client, and its earnings add up to those in the ledger", async () => {
  await me.cli("provide", "always");
  const id = await neighbour.offer(20_000, 30_000);
  await visit("My device");
  await see(`${neighbour.name}: job ${id.slice(0, 8)}`, card("Working for"));
  await inspect(page, "working");
  const received = async () => {
    const { accounts } = JSON.parse(await me.cli("wallet", "balance", "--json"));
    return accounts.reduce((sum, { done_by_us }) => sum + BigInt(done_by_us), 0n);
  };
  const deadline = AbortSignal.timeout(120_000);
  while ((await me.status()).work.accepted === 0) deadline.throwIfAborted();
  await neighbour.cli("job", "stop", id);
  // The last payments may still be on their way.
  let amounts;
  do {
    deadline.throwIfAborted();
    await visit("Credit");
    await visit("Earnings");
    await see(/\d core-\w+/, card("By day"));
    amounts = (await page.locator("data").evaluateAll((all) => all.map((it) => it.value))).map(
      BigInt,
    );
  } while (amounts[0] === 0n || amounts[0] !== (await received()));
  assert.equal(
    amounts.slice(1).reduce((sum, it) => sum + it),
    amounts[0],
  );
  await see("study", card("By day"));
  await inspect(page, "earnings");
});

step("a job of 100,000 tasks keeps the page small, and can be zoomed into", async (context) => {
  const id = await me.offer(100_000, 100);
  await openJob(id);
  await see(/(held|final) [1-9]/, card("Tasks"));
  const times = (await frames(page, 240)).sort((a, b) => a - b);
  const [median, high, longest] = [120, 228, 239].map((rank) => times[rank].toFixed(1));
  context.diagnostic(`frame time: median ${median} ms, 95 % ${high} ms, longest ${longest} ms`);
  assert.ok((await page.locator("*").count()) < 500);
  await inspect(page, "large");
  await page.getByRole("application").press("End");
  await page.keyboard.press("Enter");
  await see("Each square is a task");
  await page.keyboard.press("Enter");
  await card(/^Task \d+,\d{3}$/).waitFor();
});

step("the map and the list of jobs fit every screen", async () => {
  await visit("Mesh");
  await see(saboteur.name, page.locator(".map .caught text"));
  await inspect(page, "mesh");
  await button("Make an invitation").click();
  await see("For anybody", card("Invite"));
  await visit("Jobs");
  await inspect(page, "jobs");
});

step("a check finds a keeper that has stopped, and pays the others", async () => {
  await neighbour.cli("stop");
  await visit("Files");
  await button("Check now").click();
  await see("2 of 3 keepers; survives the loss of 1", card("Health"));
  await see(`${neighbour.name} silent`, card("Keepers"));
  await visit("Credit");
  await see("B-hours", card("Services"));
});

step("a damaged file is named on every page", async () => {
  const file = join(testnet.dir, "notes.txt");
  await writeFile(file, "the only copy\n".repeat(1000));
  const [hash] = (await me.cli("blob", "add", file)).match(/[0-9a-f]{64}/);
  const blob = join(me.home, "blobs", hash.slice(0, 2), hash);
  await rm(blob);
  await writeFile(blob, "the only c0py\n".repeat(1000));
  await me.cli("blob", "gc", "--check");
  await see(hash.slice(0, 8), page.getByRole("alert"));
});

step("the page says so when the daemon has stopped", async () => {
  await visit("Overview");
  await see("At risk", card("Your backup"));
  await me.cli("stop");
  await see("The daemon does not answer");
  await see("Not known", card("Your backup"));
});
