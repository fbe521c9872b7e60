// What the pages about the chain share.

import type { ComponentChildren as Children } from "preact";
import { useState } from "preact/hooks";
import { MAIN_CHAIN, useChain } from "../../chain";
import type { Polled } from "../../hooks";
import { Page } from "../../ui/layout";
import { Badge, Problem, Sentence } from "../../ui/text";

interface Props {
  title: string;
  about: string;
  /** The page says so if it cannot renew one of these, because old amounts would mislead. */
  views: Polled<unknown>[];
  children: Children;
}

export function ChainPage({ title, about, views, children }: Props) {
  const isTest = useChain().about?.chain_id !== MAIN_CHAIN;
  const failure = views.find(({ data, error }) => data && error)?.error;
  const aside = isTest && <Badge tone="warn">Test tokens without value</Badge>;
  return (
    <Page title={title} about={about} aside={aside}>
      <Outcome />
      <Problem text={failure && `this page may be out of date: ${failure.message}`} />
      {children}
    </Page>
  );
}

/** The state of the last action. It stays in view while the page scrolls. */
function Outcome() {
  const { isBusy, error, done, ended } = useChain();
  // An action that ended before this page opened is old news, unless it failed.
  const [dismissed, setDismissed] = useState(error ? undefined : ended);
  const hasNews = !isBusy && dismissed !== ended;
  return (
    <div class="outcome" role="status">
      {isBusy && <p>Waiting until the transactions are final. This can take minutes…</p>}
      {hasNews && (
        <>
          <Problem text={error?.message} />
          {done && (
            <p>
              <Sentence text={done.text} />
              {done.transactions.map((hash) => (
                <small>
                  <Hex kind="tx" value={hash} />
                </small>
              ))}
            </p>
          )}
          <button type="button" class="quiet" onClick={() => setDismissed(ended)}>
            Dismiss
          </button>
        </>
      )}
    </div>
  );
}

/** An address or a transaction. It links to the chain's explorer if there is one. */
export function Hex({ kind, value }: { kind: "address" | "tx"; value: string }) {
  const explorer = useChain().about?.explorer;
  if (!explorer) return <span class="id hex">{value}</span>;
  return (
    <a class="id hex" href={`${explorer}/${kind}/${value}`} target="_blank" rel="noreferrer">
      {value}
    </a>
  );
}

/** Replaces a form that the owner has not allowed. */
export function Off({ what }: { what: string }) {
  return (
    <p>
      {what} is off on the main chain, because it may be regulated where you live.{" "}
      <code>pocketmesh chain join --help</code> says how to switch it on.
    </p>
  );
}

/** Names with their values, one on each line. */
export function Facts({ of }: { of: Record<string, Children> }) {
  return (
    <ul class="list amounts">
      {Object.entries(of).map(([name, value]) => (
        <li>
          <span>{name}</span>
          <b>{value}</b>
        </li>
      ))}
    </ul>
  );
}

/** A time of the chain, in the local time zone. */
export const date = (seconds: number) =>
  new Date(seconds * 1000).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });
