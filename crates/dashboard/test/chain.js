// The pages about the chain, on a devnet with three peers. Each step builds on those before it.

import assert from "node:assert/strict";
import { after } from "node:test";
import { inspect, openTab, visitor } from "./browser.js";
import { guest, startDevnet, startTestnet } from "./testnet.js";

const FORBIDDEN = /yield|passive income|\bROI\b|guaranteed|investment return|downline/i;
const YEAR_SECONDS = 365 * 86_400;

const { browser, page, faults } = await openTab();
const [devnet, testnet] = await Promise.all([startDevnet(), startTestnet(3, 0)]);
const [client, worker] = testnet.peers;
after(() => Promise.all([browser.close(), testnet.stop(), devnet.stop()]));

const { button, card, see, visit, step } = visitor(page, faults);
const field = (label) => page.getByRole("main").locator("form").getByLabel(label, { exact: true });

/** Opens the dashboard of a peer at this page. */
async function open(peer, name) {
  await page.goto(await peer.cli("open", "--no-browser"));
  await see(peer.name, page.getByRole("banner"));
  await visit(name);
}

/** Presses a button, and checks the outcome of its action. */
async function act(name, outcome) {
  await page.getByRole("button", { name, exact: true }).click();
  await button("Dismiss").waitFor();
  assert.match(await page.getByRole("status").innerText(), outcome);
  await button("Dismiss").click();
}

/** Checks that the page shows a disclosure, and that the button needs its confirmation. */
async function confirmDisclosure(name) {
  await see("Who pays you, and why");
  await see("The hash of this text is stored on the chain");
  assert.ok(await button(name).isDisabled());
  await page.getByLabel("I have read this text").check();
}

async function review(name) {
  await inspect(page, name);
  await see("Test tokens without value");
  assert.doesNotMatch(await page.locator("body").textContent(), FORBIDDEN);
}

step("the pages appear only after the peer has joined a chain", async () => {
  await open(client, "Credit");
  await see("It is not money");
  assert.equal(await page.getByRole("link", { name: "Wallet" }).count(), 0);
  // With gas this dear, no daemon cashes a voucher before the test does.
  const terms = ["--rpc", devnet.rpc, "--coin-price", "1000000"];
  await Promise.all(testnet.peers.map((peer) => peer.cli("chain", "join", devnet.vault, ...terms)));
  await page.reload();
  await see("can cash what you owe them");
});

step("a client draws tokens and deposits an exact amount", async () => {
  await visit("Wallet");
  await field("Amount to deposit").fill("5");
  await act("Deposit", /the wallet has 0/);
  await act("Draw test tokens", /1000 test tokens/);
  await field("Amount to deposit").fill("100.000000000000000001");
  await act("Deposit", /Deposited/);
  await see("899.999999999999999999");
  await see("100.000000000000000001 deposited", card("History"));
});

step("a package needs a confirmed disclosure", async () => {
  await visit("Investing");
  await field("Principal").fill("50");
  await field("Term").selectOption("1");
  await confirmDisclosure("Buy package");
  await act("Buy package", /Locked 50 tokens for 1 year/);
  await see("Package 1", card("Your packages"));
  assert.ok(await button("Buy package").isDisabled());
});

step("a position has no parent unless the person names one", async () => {
  await visit("Referral");
  await act("Register", /Registered position 1/);
  await see("Invited by nobody", card("Position 1"));
  await open(worker, "Referral");
  await field("Inviting position").fill("1");
  await act("Register", /Registered position 2/);
  await act("Link", /counts under position 2/);
  await see("Invited by position 1. Your work counts here", card("Position 2"));
});

step("a worker cashes the voucher for a job", async () => {
  // At the usual price, the fee on a job this small would round down to nothing.
  await Promise.all(
    testnet.peers.map((peer) => peer.cli("config", "set", "provide.price", 20_000)),
  );
  const job = "--mesh --replicas 2 --max-price 50000 --yes --range 0..4 -- {index} 0 5000 --text";
  await client.cli("run", guest("primes"), ...job.split(" "));
  await worker.holdsVoucher();
  await visit("Wallet");
  await see("You", card("Vouchers").getByRole("table"));
  await review("vouchers");
  await act("Cash now", /Presented 1 voucher/);
  await see(/Receipts root 0x[0-9a-f]{64}/, card("History"));
  await review("wallet");
});

step("the package and the tree show the worker's fee", async () => {
  await open(client, "Investing");
  await see(/Addresses that paid\s*1/, card("Who pays the fees"));
  await review("investing");
  await act("Claim", /Claimed 0\.\d+ tokens/);
  await visit("Referral");
  await see(/Level 1 below\s*1 position/, card("Position 1"));
  await act("Claim", /Claimed 0 tokens/);
  await review("referral");
});

step("a bid needs a confirmed disclosure", async () => {
  await open(worker, "Positions");
  await field("Position").selectOption("2");
  await field("Lowest bid").fill("10");
  await field("Duration").selectOption("1 day");
  await act("Start auction", /Position 2 is for sale/);
  await see("You are the seller");
  await open(client, "Positions");
  await field("Auction").selectOption("1");
  await field("Your bid").fill("12.5");
  await confirmDisclosure("Bid");
  await act("Bid", /Bid 12.5 tokens/);
  await see("Your bid is the highest");
  await see("income stops", card("Auctions"));
  await review("positions");
});

step("a year later, the withdrawal, the package and the auction end", async () => {
  await visit("Wallet");
  await field("Amount to withdraw").fill("7");
  await act("Request withdrawal", /Payees have/);
  await devnet.skip(YEAR_SECONDS);
  await act("Complete withdrawal", /Withdrawn/);
  await see("7 withdrawn", card("History"));
  await visit("Investing");
  await act("Close", /Closed package 1/);
  await visit("Positions");
  await act("Settle", /Settled auction 1/);
  await open(worker, "Positions");
  await act("Fetch", /Fetched 12.5 tokens/);
});
