// Settlement on a chain. The OpenAPI document leaves its JSON free, so these types repeat those of
// `pocketmesh_chain::wallet`. Times are in seconds since 1970, and shares are from 0 to 1.

import type { Client } from "openapi-fetch";
import { createContext } from "preact";
import { useContext, useState } from "preact/hooks";
import { answer, api } from "./api";
import { useAction, usePoll } from "./hooks";

/** The only chain whose tokens may have a value. */
export const MAIN_CHAIN = 56;

/** Each view costs requests to a public endpoint. */
const RARELY_MS = 15_000;

/** An exact decimal, which a float would round. Zero is always `"0"`. */
export type Tokens = string;

export interface About {
  chain_id: number;
  vault: string;
  explorer: string | null;
}

export interface Funds {
  address: string;
  coins: Tokens;
  balance: Tokens;
  deposited: Tokens;
  withdrawing: Tokens | null;
  withdraw_at: number | null;
  reserves: { payee: string; peer: string | null; amount: Tokens; release_at: number | null }[];
  vouchers: { client: string; payee: string; amount: Tokens; reserved: Tokens }[];
}

export interface Movement {
  block: number;
  transaction: string;
  what: string;
  amount: Tokens;
  with: string;
  voucher: { peer: string | null; fee: Tokens; receipts_root: string } | null;
}

export interface Disclosure {
  text: string;
  hash: string;
}

export interface Packages {
  may_buy: boolean;
  disclosure: Disclosure;
  packages: Package[];
}

export interface Package {
  id: number;
  principal: Tokens;
  unlock_at: number;
  is_unlocked: boolean;
  share: number;
  claimed: Tokens;
  claimable: Tokens;
}

export interface Referral {
  linked: number | null;
  positions: Position[];
  owed: Tokens;
}

export interface Position {
  id: number;
  parent: number | null;
  is_active: boolean;
  headroom: Tokens;
  income_90_days: Tokens;
  claimable: Tokens;
  /** The number of positions on each level below it. */
  below: number[];
}

export interface Auctions {
  may_trade: boolean;
  disclosure: Disclosure;
  auctions: Auction[];
  refund: Tokens;
}

export interface Auction {
  id: number;
  position: Position;
  seller: string;
  bidder: string | null;
  lowest_bid: Tokens;
  end: number;
  has_ended: boolean;
}

export interface Report {
  settled: Tokens;
  fees: Tokens;
  clients: number;
  largest_client: number | null;
  five_largest_clients: number | null;
  treasury_as_client: number | null;
  principal: Tokens;
  paid_to_packages: Tokens;
  paid_to_positions: Tokens;
  positions: number;
  positions_without_income: number | null;
  waiting: Tokens;
  commons: Tokens;
}

interface Views {
  about: About | null;
  funds: Funds;
  history: Movement[];
  packages: Packages;
  referral: Referral;
  auctions: Auctions;
  report: Report;
}

export type ChainAction =
  | { action: "faucet" | "cash" }
  | { action: "deposit"; amount: Tokens }
  | { action: "withdraw"; amount?: Tokens }
  | { action: "buy_package"; years: number; amount: Tokens; disclosure: string }
  | { action: "claim_package" | "close_package"; package: number }
  | { action: "register"; parent?: number }
  | { action: "link"; position?: number }
  | { action: "claim_referral"; all: boolean }
  | { action: "sell"; position: number; price: Tokens; seconds: number }
  | { action: "bid"; auction: number; amount: Tokens; disclosure: string }
  | { action: "settle"; auction?: number };

interface Done {
  text: string;
  transactions: string[];
}

type Json<T> = { content: { "application/json": T } };

const client = api as unknown as Client<{
  "/v1/chain/{view}": {
    get: { parameters: { path: { view: keyof Views } }; responses: { 200: Json<unknown> } };
  };
  "/v1/chain": { post: { requestBody: Json<ChainAction>; responses: { 200: Json<Done> } } };
}>;

export function loadView<Name extends keyof Views>(view: Name) {
  const request = client.GET("/v1/chain/{view}", { params: { path: { view } } });
  return answer(request) as Promise<Views[Name]>;
}

/** Sends one action at a time, because the transactions of two would compete for a nonce. */
export function useSender() {
  const { run, isBusy, error } = useAction();
  const [done, setDone] = useState<Done>();
  const [ended, setEnded] = useState(0);
  function send(body: ChainAction, onDone: () => void) {
    return run(async () => {
      setDone(undefined);
      try {
        setDone(await answer(client.POST("/v1/chain", { body })));
        onDone();
      } finally {
        // A failed action may have sent some of its transactions.
        setEnded((count) => count + 1);
      }
    });
  }
  return { send, isBusy, error, done, ended };
}

/** `App` provides it, so that a pending action outlives its page. */
export const Chain = createContext<{ about?: About | null } & ReturnType<typeof useSender>>(null!);
export const useChain = () => useContext(Chain);

/** Loads a view rarely, and at once after each action. */
export function useView<Name extends keyof Views>(view: Name) {
  return usePoll(() => loadView(view), RARELY_MS, [useChain().ended]);
}
