// A real Chromium, and what the tests do with any page.

import axe from "axe-core";
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { chromium } from "playwright-core";

/** Only ends a test that would hang. Every wait is for an event. */
export const PATIENCE_MS = 120_000;

const PHONE_WIDTH = 390;
const PHONE_TABS_MAX = 6;
const TAB_FONT_MIN = 12;
const FOLDER_HEIGHT_MIN = 44;

const LOOKS = [
  { width: PHONE_WIDTH, colorScheme: "light" },
  { width: PHONE_WIDTH, colorScheme: "dark" },
  { width: 1280, colorScheme: "dark" },
  { width: 1280, colorScheme: "light" },
];

/** Opens a tab. Uncaught errors, breaches of its policy and foreign requests are faults. */
export async function openTab() {
  const executablePath = process.env.CHROMIUM ?? execSync("command -v chromium").toString().trim();
  const browser = await chromium.launch({ executablePath, args: ["--disable-gpu"] });
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  page.setDefaultTimeout(PATIENCE_MS);
  await page.addInitScript(axe.source);
  if (process.env.DIST) await serveBuild(page, process.env.DIST);
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.stack));
  page.on("console", (message) => {
    if (/Content Security Policy|Trusted/.test(message.text())) faults.push(message.text());
  });
  page.on("request", (request) => {
    if (!/^(file:|(blob:)?http:\/\/127\.0\.0\.1:)/.test(request.url())) faults.push(request.url());
  });
  return { browser, page, faults };
}

/** Puts the files of a build in place of those in the binary. The daemon's headers stay. */
function serveBuild(page, folder) {
  return page.context().route(/:\d+\/(dashboard\.\w+)$/, async (route) => {
    const path = join(folder, new URL(route.request().url()).pathname);
    await route.fulfill({ response: await route.fetch(), path });
  });
}

/** The moves of one person in this tab. */
export function visitor(page, faults) {
  const button = (name) => page.getByRole("button", { name }).first();
  const card = (name) => page.getByRole("region", { name });
  const see = (text, within = page) => within.getByText(text).first().waitFor();

  /** Follows the page's link in the navigation, or else that on the page "More". */
  async function visit(name) {
    const tab = (name) => page.getByRole("navigation").getByRole("link", { name });
    await tab("More").waitFor();
    if (await tab(name).isVisible()) {
      await tab(name).press("Enter");
    } else {
      await tab("More").press("Enter");
      await page.getByRole("heading", { name: "More", level: 1 }).waitFor();
      // A service that has just come into use moves to the navigation meanwhile.
      await page.getByRole("link", { name, exact: true }).first().click();
    }
    await page.getByRole("heading", { name, level: 1 }).waitFor();
  }

  let hasFailed = false;

  /** After a failure, prints the page and skips the other steps, which would only time out. */
  function step(name, body) {
    test(name, async (context) => {
      if (hasFailed) return context.skip();
      try {
        await body(context);
        assert.deepEqual(faults, []);
      } catch (error) {
        hasFailed = true;
        console.error(faults, await page.locator("body").innerText());
        throw error;
      }
    });
  }

  return { button, card, see, visit, step };
}

/** Checks that the page fits the screen, has few enough tabs and passes axe-core, in every look. */
export async function inspect(page, name) {
  await page.locator("[aria-busy=true]").first().waitFor({ state: "detached" });
  const viewport = page.viewportSize();
  for (const { width, colorScheme } of LOOKS) {
    const look = `${name}-${width}-${colorScheme}`;
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    await frames(page, 2);
    if (process.env.SCREENSHOTS) await photograph(page, join(process.env.SCREENSHOTS, look));
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, look);
    const tabs = await page.getByRole("navigation").getByRole("link").count();
    assert.ok(width > PHONE_WIDTH || tabs <= PHONE_TABS_MAX, `${look} has ${tabs} tabs`);
    if (width === PHONE_WIDTH) {
      const { font, height } = await page.evaluate(smallest);
      assert.ok(font >= TAB_FONT_MIN && height >= FOLDER_HEIGHT_MIN, `${look}: ${font}, ${height}`);
    }
    // The themes differ only in their colours.
    const runOnly = colorScheme === "dark" ? ["color-contrast"] : undefined;
    assert.deepEqual(await page.evaluate(violations, runOnly), [], look);
  }
  await page.setViewportSize(viewport);
}

/** In pixels: the smallest label of a tab, and the lowest link of a folder. Runs in the browser. */
function smallest() {
  const least = (selector, size) =>
    Math.min(99, ...[...document.querySelectorAll(selector)].map(size));
  return {
    font: least("nav a", (tab) => Number.parseFloat(getComputedStyle(tab).fontSize)),
    height: least("button.folder", (link) => link.offsetHeight),
  };
}

/** The serious faults that axe-core finds. Runs in the browser. */
async function violations(runOnly) {
  const found = await window.axe.run({ runOnly, preload: false, resultTypes: ["violations"] });
  return found.violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`));
}

async function photograph(page, stem) {
  await page.mouse.move(0, 0);
  await page.evaluate(() => scrollTo(0, 0));
  await page.screenshot({ path: `${stem}.png` });
  await page.screenshot({ path: `${stem}-whole.png`, fullPage: true });
}

/** Waits for `count` frames, and returns the milliseconds that each took. */
export function frames(page, count) {
  return page.evaluate(async (count) => {
    const times = [];
    while (times.length <= count) times.push(await new Promise(requestAnimationFrame));
    return times.slice(1).map((time, at) => time - times[at]);
  }, count);
}

/** Drops a file on an element, as a file manager would. */
export async function drop(target, name, content) {
  const dataTransfer = await target.page().evaluateHandle(
    ([name, base64]) => {
      const transfer = new DataTransfer();
      transfer.items.add(
        new File([Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0))], name),
      );
      return transfer;
    },
    [name, Buffer.from(content).toString("base64")],
  );
  await target.dispatchEvent("drop", { dataTransfer });
}

/** Clicks a button, and returns the path of the file that it saves. */
export async function download(button) {
  const [file] = await Promise.all([button.page().waitForEvent("download"), button.click()]);
  return file.path();
}
