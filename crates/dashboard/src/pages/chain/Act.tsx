// The form for every action on the chain, and its fields.

import type { ComponentChildren as Children } from "preact";
import { useId, useState } from "preact/hooks";
import { type ChainAction, type Disclosure, useChain } from "../../chain";
import { printable } from "../../format";

interface Props {
  /** The text of the button. */
  label: string;
  /** Builds the action. `field` returns the value of the field with this name. */
  action: (field: (name: string) => string) => ChainAction;
  /** The button stays disabled until the person confirms this text. */
  disclosure?: Disclosure;
  children?: Children;
}

/** `ChainPage` shows the outcome, because an action may remove its own form. */
export function Act({ label, action, disclosure, children }: Props) {
  const { send, isBusy } = useChain();
  const [confirmed, setConfirmed] = useState<string>();
  const isUnread = disclosure && confirmed !== disclosure.hash;
  function submit(form: HTMLFormElement) {
    const fields = new FormData(form);
    send(
      action((name) => String(fields.get(name))),
      () => {
        form.reset();
        setConfirmed(undefined);
      },
    );
  }
  return (
    <form
      class="act"
      onSubmit={(event) => {
        event.preventDefault();
        submit(event.currentTarget);
      }}
    >
      {disclosure && (
        <div class="disclosure stack">
          {disclosure.text.split("\n\n").map((paragraph) => (
            <p>{printable(paragraph)}</p>
          ))}
          <label class="row">
            <input
              type="checkbox"
              checked={!isUnread}
              onChange={() => setConfirmed(isUnread ? disclosure.hash : undefined)}
            />
            <strong>I have read this text</strong>
          </label>
        </div>
      )}
      {children}
      <button disabled={isUnread} aria-disabled={isBusy}>
        {label}
      </button>
    </form>
  );
}

interface Named {
  name: string;
  label: string;
}

/** A text field, because a number field may round an amount. */
export function AmountField({ name, label }: Named) {
  return (
    <label>
      <small>{label}</small>
      <input
        name={name}
        inputMode="decimal"
        pattern="\d+(\.\d{1,18})?"
        title="A number of tokens, such as 2.5"
        placeholder="tokens"
        autocomplete="off"
        required
      />
    </label>
  );
}

/** The person has to choose: no option is preselected. */
export function Choice({ name, label, options }: Named & { options: [number, string][] }) {
  const id = useId();
  return (
    <div>
      <label for={id}>
        <small>{label}</small>
      </label>
      <select id={id} name={name} required>
        <option value="">Choose…</option>
        {options.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}
