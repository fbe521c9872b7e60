// The models that others share, and the owner's consent to send prompts to their holders.

import { useEffect, useState } from "preact/hooks";
import { api } from "../../api";
import { bytes } from "../../format";
import { useAction } from "../../hooks";
import type { HolderState, ModelHolder, SharedModel } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { useFirst } from "../../ui/Table";
import { Badge, Foreign, Problem, type Tone } from "../../ui/text";
import { edit } from "./conversation";
import { highestPrice, terms, tokenPrice } from "./models";

const STATES: Record<HolderState, { tone: Tone; label: string }> = {
  // Beside a price, "free" would mean something else.
  free: { tone: "good", label: "ready" },
  busy: { tone: "busy", label: "busy" },
  paused: { tone: "warn", label: "paused" },
  away: { tone: "plain", label: "away" },
  refuted: { tone: "bad", label: "gave a wrong answer" },
};

/** A search asks many devices, so it runs only when the card appears, and on request. */
export function SharedModels({ models, renew }: { models: SharedModel[]; renew: () => void }) {
  const { run, isBusy, error } = useAction();
  const search = () => void run(() => api.GET("/v1/shared-models").then(renew));
  useEffect(search, []);
  const { shown, more } = useFirst(models);
  const outcome =
    models.length > 0
      ? "They run on other devices, which get no prompt until you agree."
      : "No device in reach shares one with you.";
  return (
    <Card
      title="Shared models"
      about={isBusy ? <span aria-busy="true">Asking other devices…</span> : !error && outcome}
      aside={
        <button aria-disabled={isBusy} onClick={search}>
          Search again
        </button>
      }
    >
      <Problem text={error?.message} />
      {shown.map((model) => (
        <Offer key={model.id} model={model} isStale={isBusy} renew={renew} />
      ))}
      {more}
    </Card>
  );
}

interface OfferProps {
  model: SharedModel;
  /** Whether the states of its holders are about to be replaced. */
  isStale?: boolean;
  renew: () => void;
}

function Offer({ model, isStale, renew }: OfferProps) {
  const { id, name, file, is_chosen, holders } = model;
  const [isChoosing, setChoosing] = useState(false);
  const { shown, more } = useFirst(holders);
  const forget = () => api.POST("/v1/shared-models/rm", { body: { id } }).then(renew);

  async function choose(readers: ModelHolder[]) {
    const body = { id, holders: readers.map(({ peer }) => peer), price_max: highestPrice(readers) };
    await api.POST("/v1/shared-models/use", { body });
    if (!is_chosen) edit({ model: id });
    setChoosing(false);
    renew();
  }

  return (
    <div class="offer" role="group" aria-label={name}>
      <p>
        <strong>
          <Foreign text={name} />
        </strong>{" "}
        {is_chosen && <Badge tone="good">in use</Badge>}
        <small>
          {file
            ? `${bytes(file.len)}, which stay at its hosts. They sign their answers.`
            : "It runs in a host’s own server. Nobody can check its answers."}
        </small>
      </p>
      {shown.map((holder) => (
        <p class="row">
          <Holder {...holder} />
          {is_chosen && !holder.is_chosen && holder.state !== "refuted" && (
            <Badge tone="warn">not chosen</Badge>
          )}
          {!isStale && <Badge tone={STATES[holder.state].tone}>{STATES[holder.state].label}</Badge>}
        </p>
      ))}
      {more}
      <div class="row">
        <button aria-expanded={isChoosing} onClick={() => setChoosing(!isChoosing)}>
          {isChoosing ? "Cancel" : is_chosen ? "Choose hosts…" : "Use…"}
        </button>
        {is_chosen && !isChoosing && <Action action={forget}>Stop using</Action>}
      </div>
      {isChoosing && <Consent model={model} choose={choose} />}
    </div>
  );
}

function Holder({ peer, name, price }: ModelHolder) {
  return (
    <span class="holder" title={peer}>
      <Foreign text={name} />
      <small>{tokenPrice(price)}</small>
    </span>
  );
}

interface ConsentProps {
  model: SharedModel;
  choose: (readers: ModelHolder[]) => Promise<void>;
}

function Consent({ model, choose }: ConsentProps) {
  const candidates = model.holders.filter(({ state }) => state !== "refuted");
  // A holder that appears while the person reads gets no tick.
  const [ticked, setTicked] = useState(() =>
    candidates.filter((it) => it.is_chosen || !model.is_chosen).map(({ peer }) => peer),
  );
  const toggle = (peer: string) =>
    setTicked(ticked.includes(peer) ? ticked.filter((it) => it !== peer) : [...ticked, peer]);
  const readers = candidates.filter(({ peer }) => ticked.includes(peer));
  return (
    <div class="disclosure stack">
      <strong>Who may answer?</strong>
      {candidates.map(({ peer, name }) => (
        <label key={peer} class="row">
          <input type="checkbox" checked={ticked.includes(peer)} onChange={() => toggle(peer)} />
          <span class="holder">
            <Foreign text={name} />
          </span>
        </label>
      ))}
      <p aria-live="polite">
        <Foreign text={terms(readers)} />
        <small>Your choice also holds for the commands and programs on this device.</small>
      </p>
      {readers.length > 0 && (
        <div class="row">
          <Action isPrimary action={() => choose(readers)}>
            Agree
          </Action>
        </div>
      )}
    </div>
  );
}
