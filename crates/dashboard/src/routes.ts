// Every page that has an address, and which of them a device has a use for.

import type { FunctionComponent } from "preact";
import { answer, api } from "./api";
import { usePoll } from "./hooks";
import { Chat } from "./pages/Chat";
import { chatModels } from "./pages/chat/models";
import { Credit } from "./pages/Credit";
import { Device } from "./pages/Device";
import { Earnings } from "./pages/Earnings";
import { Edge } from "./pages/Edge";
import { Files } from "./pages/Files";
import { Grants } from "./pages/Grants";
import { Investing } from "./pages/Investing";
import { Jobs } from "./pages/Jobs";
import { Keeping } from "./pages/Keeping";
import { Market } from "./pages/Market";
import { Mesh } from "./pages/Mesh";
import { Overview } from "./pages/Overview";
import { Positions } from "./pages/Positions";
import { Referral } from "./pages/Referral";
import { Sharing } from "./pages/Sharing";
import { Sites } from "./pages/Sites";
import { Studies } from "./pages/Studies";
import { Submit } from "./pages/Submit";
import { Trust } from "./pages/Trust";
import { Wallet } from "./pages/Wallet";
import type { Status } from "./schema";
import type { IconName } from "./ui/Icon";

/** A phone has room for six tabs, and the last one leads to all other pages. */
const TABS_MAX = 5;
/** Services are rarely switched on, and each takes a request. */
const SERVICES_EVERY_MS = 60_000;

export interface Route {
  /** What follows `#/`, and the name of its icon. */
  path: IconName;
  title: string;
  View: FunctionComponent;
}

export interface Service extends Route {
  /** What it is for, and how to begin. */
  offer: string;
  isInUse: () => Promise<boolean>;
}

const MAIN: Route[] = [
  { path: "overview", title: "Overview", View: Overview },
  { path: "mesh", title: "Mesh", View: Mesh },
  { path: "device", title: "My device", View: Device },
  { path: "jobs", title: "Jobs", View: Jobs },
];

const SERVICES: Service[] = [
  {
    path: "files",
    title: "Files",
    View: Files,
    offer: "store your files at other peers, encrypted",
    isInUse: () =>
      answer(api.GET("/v1/storage")).then((it) => it.own != null || it.in_custody.length > 0),
  },
  {
    path: "chat",
    title: "Chat",
    View: Chat,
    offer: "talk to a language model: your own, or one that another device shares",
    isInUse: () => chatModels().then(({ own, shared }) => own.length + shared.length > 0),
  },
  {
    path: "sharing",
    title: "Sharing",
    View: Sharing,
    offer: "run a language model for others: type `pocketmesh model share NAME` on this device",
    isInUse: () => answer(api.GET("/v1/model-shares")).then((shares) => shares.length > 0),
  },
  {
    path: "sites",
    title: "Sites",
    View: Sites,
    offer: "publish a folder on the web: begin with `pocketmesh site publish`",
    isInUse: () => answer(api.GET("/v1/sites")).then((it) => it.own.length > 0),
  },
  {
    path: "keeping",
    title: "Keeping",
    View: Keeping,
    offer: "give disk space to others: type `pocketmesh keep space 50GiB` on this device",
    isInUse: () => answer(api.GET("/v1/keep")).then((it) => it.space > 0 || it.rentals.length > 0),
  },
  {
    path: "edge",
    title: "Edge",
    View: Edge,
    offer: "serve the sites of others: type `pocketmesh edge enable` on this device",
    isInUse: () => answer(api.GET("/v1/edge")).then((it) => it.is_on),
  },
  {
    path: "studies",
    title: "Studies",
    View: Studies,
    offer: "learn from data that stays with its owners: see `pocketmesh study --help`",
    isInUse: () => answer(api.GET("/v1/studies")).then((it) => it.own.length + it.data.length > 0),
  },
];

const TRADE: Route[] = [
  { path: "earnings", title: "Earnings", View: Earnings },
  { path: "market", title: "Market", View: Market },
  { path: "credit", title: "Credit", View: Credit },
];

/** In place of those, while all members give to each other. */
const GIFTS: Route = { path: "earnings", title: "Hours given", View: Earnings };

const SUBMIT: Route = { path: "submit", title: "Submit", View: Submit };
const TRUST: Route = { path: "trust", title: "Trust", View: Trust };
const GRANTS: Route = { path: "grants", title: "Grants", View: Grants };

const CHAIN: Route[] = [
  { path: "wallet", title: "Wallet", View: Wallet },
  { path: "investing", title: "Investing", View: Investing },
  { path: "referral", title: "Referral", View: Referral },
  { path: "positions", title: "Positions", View: Positions },
];

/** Each page is in exactly one of these. */
export interface Routes {
  /** In the navigation of every screen. */
  tabs: Route[];
  /** In the navigation of wide screens. */
  others: Route[];
  /** Only on the page "More". */
  rare: Route[];
  /** The same, with a word on how to begin. */
  unused: Service[];
}

/** Sorts the pages, and does so again whenever the person goes to another `path`. */
export function useRoutes(
  path: string | undefined,
  { is_free }: Status,
  hasChain: boolean,
): Routes {
  const inUse = usePoll(servicesInUse, SERVICES_EVERY_MS, [path]).data ?? [];
  const trade = is_free ? [] : [...TRADE, TRUST];
  const listed = [...MAIN, ...inUse, GRANTS, ...trade, ...(hasChain ? CHAIN : [])];
  return {
    tabs: listed.slice(0, TABS_MAX),
    others: listed.slice(TABS_MAX),
    rare: is_free ? [SUBMIT, GIFTS, TRUST] : [SUBMIT],
    unused: SERVICES.filter((service) => !inUse.includes(service)),
  };
}

async function servicesInUse(): Promise<Service[]> {
  // A service that fails stays in sight, because its page says what is wrong.
  const answers = await Promise.all(SERVICES.map(({ isInUse }) => isInUse().catch(() => true)));
  return SERVICES.filter((_, at) => answers[at]);
}
