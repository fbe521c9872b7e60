// The frame around all pages: navigation, the state of the daemon, and its warnings.

import { answer, api, LoggedOut } from "./api";
import { Chain, loadView, useSender } from "./chain";
import { count, shortPeer, span } from "./format";
import { Daemon, OFTEN_MS, SELDOM_MS, usePoll, useRoute } from "./hooks";
import { Chat } from "./pages/Chat";
import { Credit } from "./pages/Credit";
import { Device } from "./pages/Device";
import { Earnings } from "./pages/Earnings";
import { Edge } from "./pages/Edge";
import { Files } from "./pages/Files";
import { Investing } from "./pages/Investing";
import { Job } from "./pages/Job";
import { Jobs } from "./pages/Jobs";
import { Keeping } from "./pages/Keeping";
import { Market } from "./pages/Market";
import { Mesh } from "./pages/Mesh";
import { Positions } from "./pages/Positions";
import { Referral } from "./pages/Referral";
import { Sites } from "./pages/Sites";
import { Studies } from "./pages/Studies";
import { Submit } from "./pages/Submit";
import { Trust } from "./pages/Trust";
import { Wallet } from "./pages/Wallet";
import type { Status } from "./schema";
import { Icon } from "./ui/Icon";
import { Badge, Problem } from "./ui/text";

const PAGES = [
  { path: "mesh", title: "Mesh", View: Mesh },
  { path: "device", title: "My device", View: Device },
  { path: "jobs", title: "Jobs", View: Jobs },
  { path: "market", title: "Market", View: Market },
  { path: "earnings", title: "Earnings", View: Earnings },
  { path: "credit", title: "Credit", View: Credit },
  { path: "trust", title: "Trust", View: Trust },
  { path: "submit", title: "Submit", View: Submit },
  { path: "chat", title: "Chat", View: Chat },
  { path: "files", title: "Files", View: Files },
  { path: "keeping", title: "Keeping", View: Keeping },
  { path: "sites", title: "Sites", View: Sites },
  { path: "edge", title: "Edge", View: Edge },
  { path: "studies", title: "Studies", View: Studies },
] as const;

/** Only for a peer that has joined a chain. */
const CHAIN_PAGES = [
  { path: "wallet", title: "Wallet", View: Wallet },
  { path: "investing", title: "Investing", View: Investing },
  { path: "referral", title: "Referral", View: Referral },
  { path: "positions", title: "Positions", View: Positions },
] as const;

export function App() {
  const [path, id] = useRoute();
  const { data: status, error } = usePoll(() => answer(api.GET("/v1/status")), OFTEN_MS);
  const { data: fleet } = usePoll(() => answer(api.GET("/v1/fleet")), SELDOM_MS);
  // We ask once, and again only if we lose or regain the daemon.
  const { data: about } = usePoll(() => loadView("about"), Infinity, [!error]);
  const sender = useSender();
  if (error instanceof LoggedOut) return <Login />;
  if (!status) return <Problem text={error?.message} />;

  const pages = about ? [...PAGES, ...CHAIN_PAGES] : PAGES;
  const current = pages.find((page) => page.path === path) ?? PAGES[0];
  return (
    <Daemon.Provider value={{ status, fleet }}>
      <header class="sidebar">
        <p class="brand">
          <img src="/icon.svg" alt="" /> pocketmesh
        </p>
        <nav aria-label="Pages">
          {pages.map((page) => (
            <a href={`#/${page.path}`} aria-current={page === current ? "page" : undefined}>
              <Icon name={page.path} />
              {page.title}
            </a>
          ))}
        </nav>
        <p class="presence">
          <span class={`dot ${error ? "bad" : status.peers > 0 ? "good" : "warn"}`} />
          {error ? "No answer" : count(status.peers, "peer")}
          <small>
            {shortPeer(status.peer)} · version {status.version}
          </small>
        </p>
      </header>
      <main>
        <Problem text={error?.message} />
        {warnings(status).map((text) => (
          <Problem text={text} />
        ))}
        {status.exit?.is_on && (
          <p class="card" role="status">
            <span>
              <Badge tone="warn">The exit is on</Badge> Others reach the internet from your address.
              See <code>pocketmesh exit log</code>, or end it with{" "}
              <code>pocketmesh exit disable</code>.
            </span>
          </p>
        )}
        <Chain.Provider value={{ about, ...sender }}>
          {path === "jobs" && id ? <Job key={id} id={id} /> : <current.View />}
        </Chain.Provider>
      </main>
    </Daemon.Provider>
  );
}

function Login() {
  return (
    <main class="login">
      <img src="/icon.svg" alt="" />
      <h1>Log in from your terminal</h1>
      <p>
        Run <code>pocketmesh open</code> on this device.
      </p>
      <small>Each link works once, and a login lasts until the daemon stops.</small>
    </main>
  );
}

/** Problems that the owner has to solve. */
function warnings(status: Status): string[] {
  const { config_error, needs_restart } = status.rules;
  return [
    status.payments_stopped && `payments are stopped: ${status.payments_stopped}`,
    status.disk_full && `the disk is full: ${status.disk_full}`,
    status.clock_ahead_ms &&
      `the clock is off by ${span(Math.abs(status.clock_ahead_ms))}: correct it to take part`,
    status.identity_elsewhere && "another device uses the identity of this one: stop that device",
    ...status.damage.map(({ text, remedy }) => `${text}: ${remedy}`),
    ...(status.problems ?? [])
      .filter(({ is_failure }) => is_failure)
      .map(({ service, finding }) => `a failure in ${service}: ${finding.text}: ${finding.remedy}`),
    config_error && `your settings are not in force: ${config_error}`,
    needs_restart.length > 0 && `restart the daemon to apply ${needs_restart.join(", ")}`,
  ].filter((text) => typeof text === "string");
}
