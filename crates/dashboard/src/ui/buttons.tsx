// Buttons that wait for the daemon, and show its refusal beside them.

import type { ComponentChildren } from "preact";
import { useAction } from "../hooks";
import { Icon } from "./Icon";
import { Problem } from "./text";

/** Browsers do not say when they have read a download. Guess. */
const SAVED_WITHIN_MS = 60_000;

interface ActionProps {
  action: () => Promise<unknown>;
  isPrimary?: boolean;
  children: ComponentChildren;
}

export function Action({ action, isPrimary, children }: ActionProps) {
  const { run, isBusy, error } = useAction();
  return (
    <>
      {/* A disabled button would lose the focus. */}
      <button
        type="button"
        class={isPrimary ? "primary" : ""}
        aria-disabled={isBusy}
        onClick={() => run(action)}
      >
        {children}
      </button>
      <Problem text={error?.message} />
    </>
  );
}

interface DownloadProps {
  /** The name of the file. */
  name: string;
  load: () => Promise<Blob | undefined>;
  children: ComponentChildren;
}

/** Saves a file. A plain link cannot do this, because it would not carry the token. */
export function Download({ name, load, children }: DownloadProps) {
  async function save() {
    // With this type, the browser never takes a program's output for a page of our origin.
    const file = new Blob([(await load()) ?? ""], { type: "application/octet-stream" });
    const href = URL.createObjectURL(file);
    Object.assign(document.createElement("a"), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), SAVED_WITHIN_MS);
  }
  return (
    <Action action={save}>
      <Icon name="download" />
      {children}
    </Action>
  );
}
