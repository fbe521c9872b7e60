// All that a person can do from the pages, on a phone and on a wide screen. Each width has a closed
// mesh of its own, whose founder invites Ana. Each step builds on those before it.

import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after } from "node:test";
import { download, drop, inspect, openTab, visitor } from "./browser.js";
import { newDevices } from "./testnet.js";

const MARKUP = "<img src=x onerror=alert(1)>";
const PRIMES = "builtin:primes --mesh --yes --range 0..4 -- {index} 0 50000".split(" ");

/** It prints all that the page has to get right. Only `csv`, `json`, `os` and `sys` are certain. */
const SCRIPT = `"""
import pandas
"""
import os, sys as system  # import scipy
from helper import (
    double)
try: import absent
except ImportError: import decimal
text = "\\"; import numpy"
print(system.argv, os.environ["POCKETMESH_IMPORTS"], double(open(system.argv[1]).read()))
`;
const HELPER = "import json, \\\n  csv\ndef double(text):\n    import re\n    return text * 2\n";

const { browser, page, faults } = await openTab();
await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
page.on("dialog", (dialog) => dialog.accept());
after(() => browser.close());

const { button, card, see, visit, step } = visitor(page, faults);
const press = (name, within) => within.getByRole("button", { name, exact: true }).click();
const gone = (locator) => locator.waitFor({ state: "detached" });
const row = (table, text) => card(table).getByRole("row").filter({ hasText: text });
const seeState = (state) => see(state, page.getByRole("status"));
const dropFile = (name, content) => drop(page.locator(".drop"), name, content);

const member = (name) => page.locator(".member").filter({ hasText: name });

async function unfold(name) {
  await member(name).locator("summary").click();
  return member(name);
}

async function open(device) {
  await page.goto(await device.cli("open", "--no-browser"));
  await visit("Mesh");
  await card("Members").waitFor();
}

for (const width of [390, 1280]) {
  const { dir, devices, stop } = await newDevices(2);
  const [founder, ana] = devices;
  after(stop);
  const act = (name, body) => step(`${width} px: ${name}`, body);
  // One inspection covers both widths.
  const review = (name) => width === 390 && inspect(page, name);

  act("the founder invites, and the copied command joins", async () => {
    await page.setViewportSize({ width, height: 800 });
    await founder.cli("mesh", "create", "lab", "--closed", "--name", "server");
    await open(founder);
    await see("lab", page.getByRole("heading", { level: 1 }));
    await page.getByLabel("Person or room").fill(MARKUP);
    await button("Make an invitation").click();
    await see("letters, digits", card("Invite").getByRole("alert"));

    await page.getByLabel("Person or room").fill("ana");
    await button("Make an invitation").click();
    await see("works only on this machine");
    await page.getByRole("img", { name: "QR code" }).waitFor();
    await button("Copy").click();
    await button("Copied").waitFor();
    const command = await page.evaluate(() => navigator.clipboard.readText());
    await ana.cli(...command.split(" ").slice(1), "--yes", "--name", "laptop");
    await see("Connected to 1 of 1 other device");
    await see(/core.*\d+\.\d+.*Direct/, await unfold("ana/laptop"));
  });

  act("an invitation for a room is listed, and withdrawn", async () => {
    await page.getByLabel("Person or room").fill("room");
    await page.getByLabel("Devices").fill("30");
    await page.getByLabel("Valid for").selectOption("2 hours");
    await button("Make an invitation").click();
    await see("30 devices of room", card("Invite"));
    await see(/^30$/, row("Open invitations", "room"));
    await review("members");
    await press("Withdraw", row("Open invitations", "room"));
    await gone(card("Open invitations"));
  });

  act("a project is supported by its name, and both sides see the gift", async () => {
    const support = card("Support a project");
    await visit("My device");
    await support.getByLabel("Project").fill("nobody");
    await press("Support", support);
    await see("No other peer is known as nobody");
    await support.getByLabel("Project").fill("ana");
    await press("Support", support);
    await see(/ana\/laptop.*50\s%/, support);

    const project = support.getByRole("listitem");
    await press("Change", project);
    await project.getByLabel("Share").fill("70");
    await project.getByLabel("Allow long tasks").check();
    await press("Save", project);
    await see(/70\s%, also for long tasks/, project);

    await ana.cli("support", "founder", "--share", "10");
    await Promise.all(devices.map((device) => device.cli("run", ...PRIMES)));
    await see(/core-\w+ given/, project);
    await see(/\d core-\w+/, row("Given to you", "ana/laptop"));
    await visit("Hours given");
    await see(/\d core-\w+/, row("Given to others", "ana/laptop"));
    await see(/\d core-\w+/, row("Given to you", "ana/laptop"));
    await review("gifts");
  });

  act("a peer is allowed and denied, and the support ends", async () => {
    await visit("My device");
    for (const [title, verb] of [
      ["Allowed", "Allow"],
      ["Denied", "Deny"],
    ]) {
      await card(title).getByRole("combobox").fill("ana/laptop");
      await press(verb, card(title));
      await see("ana/laptop", card(title).getByRole("listitem"));
      assert.match(await founder.cli(verb.toLowerCase(), "list"), /ana\/laptop/);
    }
    await see("You have denied ana/laptop", card("Support a project"));
    await review("support");
    for (const title of ["Allowed", "Denied"]) {
      await press("Remove", card(title));
      await gone(card(title).getByRole("listitem"));
    }
    await press("End", card("Support a project"));
    await gone(button("Change"));
    assert.deepEqual(JSON.parse(await founder.cli("support", "--json")).projects, []);
  });

  act("the device is paused and resumed", async () => {
    await button("Pause").click();
    await see("Taking no tasks");
    await button("By my rules").click();
    await see("Ready for work");
  });

  act("a job of built-in programs is paused and resumed", async () => {
    // The job has to wait for Ana, however fast this machine is.
    await ana.cli("provide", "never");
    await visit("Submit");
    for (const name of ["wordcount", "wordmerge"]) {
      await button("Add a built-in program").click();
      await button(`Add ${name}`).click();
    }
    await dropFile("words.txt", "pocket mesh\n".repeat(30));
    await page.getByLabel("Lines per task").fill("10");
    await page.getByLabel("Only on other peers").click();
    await button("Show the terms").click();
    await button("Run 3 tasks").click();
    await button("Pause").click();
    await seeState("paused");
    await ana.cli("provide", "auto");
    await button("Resume").click();
    await see(/30\spocket|pocket\s30/, card("Result"));
    await see("ana/laptop", card("Workers"));
  });

  act("a Python script gives what `pocketmesh run` gives", async () => {
    const files = { "{index}.py": SCRIPT, "helper.py": HELPER, "rows.csv": "1,2\n" };
    await visit("Submit");
    await dropFile("broken.py", "print(");
    await button("Show the terms").click();
    await see("SyntaxError", page.locator("pre"));
    await button("Remove broken.py").click();
    await dropFile("{index}.py", SCRIPT);
    await button("Show the terms").click();
    await see("imports helper", page.getByRole("alert"));
    await dropFile("helper.py", HELPER);
    await dropFile("rows.csv", files["rows.csv"]);
    await page.getByLabel("Arguments").fill("{input}");
    await button("Show the terms").click();
    await button("Run 1 task").waitFor();
    await review("python");
    await button("Run 1 task").click();
    await seeState("complete");
    const output = await readFile(await download(button("Output")), "utf8");
    assert.match(output, / csv,json,os,sys /);

    for (const [name, text] of Object.entries(files)) await writeFile(join(dir, name), text);
    const args = [join(dir, "{index}.py"), "-i", join(dir, "rows.csv"), "--yes", "--", "{input}"];
    assert.equal(output.trim(), await founder.cli("run", ...args));
  });

  act("a script gets the smallest runtime that has its imports", async () => {
    const programs = JSON.parse(await founder.cli("programs", "--json"));
    // The request never arrives, because the runtime would take minutes to compile.
    await page.route("**/v1/programs/check", (route) => route.abort());
    await visit("Submit");
    await dropFile("mean.py", "def mean():\n    import numpy.linalg\n");
    const check = page.waitForEvent("requestfailed", (it) => it.url().endsWith("/check"));
    await button("Show the terms").click();
    const { program } = (await check).postDataJSON();
    assert.equal(program, programs.find(({ name }) => name === "python-numpy").id);
    await page.unroute("**/v1/programs/check");
  });

  act("services that are not in use share a page, and keep their links", async () => {
    await visit("More");
    await see("pocketmesh edge enable", card("Not in use"));
    await review("more");
    await page.goto(new URL("#/edge", page.url()).href);
    await see("The edge is off");
  });

  act("a storage begins, takes a file, and gets a tab", async () => {
    await visit("Files");
    await button("Begin a storage").click();
    const words = card("Your storage recovery phrase").getByRole("listitem");
    await words.last().or(page.getByRole("alert")).waitFor();
    assert.equal((await words.allInnerTexts()).join(" "), await founder.cli("storage", "words"));
    await review("words");
    await button("I have written them down").click();

    const name = `${MARKUP} +%2F#&.txt`;
    for (const text of ["a draft", "the final letter"]) {
      await dropFile(name, text);
      await see(`${text.length} B`, card("Folders").getByRole("listitem"));
    }
    assert.equal(await readFile(await download(button("Save")), "utf8"), "the final letter");
    await review("upload");
    await visit("Mesh");
    await page.getByRole("navigation").getByRole("link", { name: "Files" }).waitFor();
  });

  act("only an officer invites, and only the founder appoints", async () => {
    await press("Appoint deputy", await unfold("ana/laptop"));
    await button("Dismiss deputy").waitFor();
    await open(ana);
    await button("Make an invitation").click();
    await see("guest-", card("Open invitations"));
    await unfold("founder/");
    assert.equal(await button("deputy").count(), 0);

    await open(founder);
    await press("Dismiss deputy", await unfold("ana/laptop"));
    await button("Appoint deputy").waitFor();
    await open(ana);
    await see("Only the founder and the deputies");
    assert.equal(await button(/invitation|Remove/).count(), 0);
  });

  act("names stay text", async () => {
    // A daemon refuses such a name, so only a made-up answer can have one.
    const hostile = `${MARKUP}\u202e${"W".repeat(40)}`;
    await page.route(/\/v1\/mesh(\/names)?$/, async (route) => {
      const response = await route.fetch();
      const body = (await response.text()).replaceAll("ana/laptop", hostile);
      await route.fulfill({ response, body });
    });
    await open(founder);
    await see(`${MARKUP}\ufffd`, card("Members"));
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width);
    await page.unrouteAll({ behavior: "wait" });
  });

  act("a member is removed, and is told so", async () => {
    await open(founder);
    const menu = await unfold("ana/laptop");
    // Each width tries one of the two ways.
    if (width === 390) await press("Appoint deputy", menu);
    await press(width === 390 ? "Remove as stolen" : "Remove", menu);
    await gone(member("ana/laptop"));
    await see("Nobody here yet");
    await open(ana);
    await see("was removed from the mesh");
    await page.goto("about:blank");
    await stop();
  });
}
