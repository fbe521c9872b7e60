// The frame around all pages: navigation, the state of the daemon, and its warnings.

import { alarms } from "./alarms";
import { answer, api, LoggedOut } from "./api";
import { Chain, loadView, useSender } from "./chain";
import { Daemon, OFTEN_MS, usePoll, useRoute } from "./hooks";
import { KnownNames, useLoadedNames } from "./names";
import { Job } from "./pages/Job";
import { More } from "./pages/More";
import { useRoutes } from "./routes";
import type { Status } from "./schema";
import { Sidebar } from "./Sidebar";
import { Badge, Problem } from "./ui/text";

export function App() {
  const { data: status, error } = usePoll(() => answer(api.GET("/v1/status")), OFTEN_MS);
  if (error instanceof LoggedOut) return <Login />;
  return status ? <Frame status={status} error={error} /> : <Problem text={error?.message} />;
}

/** `error` says why `status` is out of date. */
function Frame({ status, error }: { status: Status; error?: Error }) {
  const [path, id] = useRoute();
  const names = useLoadedNames(status);
  // We ask once, and again only if we lose or regain the daemon.
  const { data: about } = usePoll(() => loadView("about"), Infinity, [!error]);
  const sender = useSender();
  const routes = useRoutes(path, status, Boolean(about));
  const all = [...routes.tabs, ...routes.others, ...routes.rare, ...routes.unused];
  const current = path === "more" ? undefined : (all.find((it) => it.path === path) ?? all[0]);
  const page = current ? <current.View /> : <More routes={routes} />;
  return (
    <Daemon.Provider value={{ status }}>
      <KnownNames.Provider value={names}>
        <Sidebar routes={routes} current={current} isAnswering={!error} />
        <main>
          <Problem text={error?.message} />
          {alarms(status).map((text) => (
            <Problem text={text} />
          ))}
          {status.exit?.is_on && (
            <p class="card" role="status">
              <span>
                <Badge tone="warn">The exit is on</Badge> Others reach the internet from your
                address. See <code>pocketmesh exit log</code>, or end it with{" "}
                <code>pocketmesh exit disable</code>.
              </span>
            </p>
          )}
          <Chain.Provider value={{ about, ...sender }}>
            {path === "jobs" && id ? <Job key={id} id={id} /> : page}
          </Chain.Provider>
        </main>
      </KnownNames.Provider>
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
