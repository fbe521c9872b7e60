// Buttons that wait for the daemon, and show its refusal beside them.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { printable } from "../format";
import { useAction } from "../hooks";
import { Icon } from "./Icon";
import { Problem } from "./text";

/** Browsers do not say when they have read a download. Guess. */
const SAVED_WITHIN_MS = 60_000;

interface ActionProps {
  action: () => Promise<unknown>;
  /** The person has to confirm this first. */
  question?: string;
  isPrimary?: boolean;
  children: ComponentChildren;
}

export function Action({ action, question, isPrimary, children }: ActionProps) {
  const { run, isBusy, error } = useAction();
  async function act() {
    if (!question || confirm(printable(question))) await action();
  }
  return (
    <>
      {/* A disabled button would lose the focus. */}
      <button
        type="button"
        class={isPrimary ? "primary" : ""}
        aria-disabled={isBusy}
        onClick={() => run(act)}
      >
        {children}
      </button>
      <Problem text={error?.message} />
    </>
  );
}

export function Copy({ text }: { text: string }) {
  const [copied, setCopied] = useState<string>();
  const copy = () => navigator.clipboard.writeText(text).then(() => setCopied(text));
  return <Action action={copy}>{copied === text ? "Copied" : "Copy"}</Action>;
}

/** Hands bytes to the browser as a download. */
export function save(name: string, bytes?: Blob) {
  // With this type, the browser never takes a program's output for a page of our origin.
  const file = new Blob([bytes ?? ""], { type: "application/octet-stream" });
  const href = URL.createObjectURL(file);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), SAVED_WITHIN_MS);
}

interface DownloadProps {
  /** The name of the file. */
  name: string;
  load: () => Promise<Blob | undefined>;
  children: ComponentChildren;
}

/** Saves a file. A plain link cannot do this, because it would not carry the token. */
export function Download({ name, load, children }: DownloadProps) {
  return (
    <Action action={async () => save(name, await load())}>
      <Icon name="download" />
      {children}
    </Action>
  );
}
