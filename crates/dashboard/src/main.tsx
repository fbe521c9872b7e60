// Logs in, and starts the dashboard.

import { render } from "preact";
import { logIn } from "./api";
import { App } from "./App";
import "./styles/theme.css";
import "./styles/layout.css";
import "./styles/ui.css";
import "./styles/pages.css";

// A login link that is pasted into an open tab changes only the fragment, and loads nothing.
addEventListener("hashchange", () => location.hash.startsWith("#login=") && location.reload());

// If the link is stale, an earlier token may still be good. Otherwise `App` says what to do.
await logIn().catch(console.warn);
render(<App />, document.getElementById("app")!);
