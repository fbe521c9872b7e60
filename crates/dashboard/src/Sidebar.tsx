// The navigation, and the state of the daemon. On a phone, the navigation is a bar of tabs.

import { count } from "./format";
import { useDaemon } from "./hooks";
import { useNames } from "./names";
import type { Route, Routes } from "./routes";
import { Icon } from "./ui/Icon";
import { Foreign } from "./ui/text";

interface Props {
  routes: Routes;
  /** Absent on the page "More". */
  current?: Route;
  isAnswering: boolean;
}

export function Sidebar({ routes: { tabs, others }, current, isAnswering }: Props) {
  const { status } = useDaemon();
  const name = useNames().label(status.peer);
  const isListed = [...tabs, ...others].some((route) => route === current);
  const link = (route: Route) => (
    <a
      key={route.path}
      href={`#/${route.path}`}
      class={tabs.includes(route) ? "" : "no-tab"}
      aria-current={route === current ? "page" : undefined}
    >
      <Icon name={route.path} />
      {route.title}
    </a>
  );
  return (
    <header class="sidebar">
      <p class="brand">
        <img src="/icon.svg" alt="" /> pocketmesh
      </p>
      <nav aria-label="Pages">
        {[...tabs, ...others].map(link)}
        <a href="#/more" aria-current={isListed ? undefined : "true"}>
          <Icon name="more" />
          More
        </a>
      </nav>
      <p class="presence">
        <span class={`dot ${!isAnswering ? "bad" : status.peers > 0 ? "plain" : "warn"}`} />
        {isAnswering ? count(status.peers, "peer") : "No answer"}
        <small>
          <Foreign text={name} />
        </small>
        <small>Version {status.version}</small>
      </p>
    </header>
  );
}
