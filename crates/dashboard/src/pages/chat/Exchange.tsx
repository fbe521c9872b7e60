// A prompt and its answer, with who computed it and how it was checked.

import { answer, api } from "../../api";
import { count, credits, shortId } from "../../format";
import type { Assurance, Basis, Checked } from "../../schema";
import { Download } from "../../ui/buttons";
import { Badge, Foreign, PeerName, Problem, Sentence, type Tone } from "../../ui/text";
import { isFinal, type Turn } from "./stream";

const TONES: Record<Assurance, Tone> = {
  checked: "good",
  trusted: "good",
  signed: "warn",
  unchecked: "warn",
};

export function Exchange(turn: Turn) {
  const { prompt, text, isShared, provenance, usage, isCut, error } = turn;
  return (
    <article class="exchange">
      <p class="prompt">
        <Foreign text={prompt} />
      </p>
      <p
        class={isFinal(turn) ? "answer" : "answer provisional"}
        aria-busy={!isFinal(turn) && !error}
      >
        <Foreign text={text} />
      </p>
      <Problem text={error} />
      <div class="evidence">
        <p class="row">
          <Stage {...turn} />
          {provenance?.correction != null && <Badge tone="warn">corrected</Badge>}
          <small class="grow">
            {usage && count(usage.completion_tokens, "token")}
            {isCut && ", cut off"}
          </small>
          {provenance && !isShared && (
            <a href={`#/jobs/${provenance.job}`}>
              Job <span class="id">{shortId(provenance.job)}</span>
            </a>
          )}
        </p>
        {provenance?.checked && <Check {...provenance.checked} />}
        {provenance?.shared && <SharedBasis basis={provenance.shared} job={provenance.job} />}
      </div>
    </article>
  );
}

function Stage({ text, isThinking, provenance, error }: Turn) {
  const { shared, checked, queue } = provenance ?? {};
  if (shared) return <Badge tone={TONES[shared.assurance]}>{shared.assurance}</Badge>;
  if (checked) return <Badge tone="good">final</Badge>;
  if (error) return <Badge tone="bad">not checked</Badge>;
  if (queue) return <Badge tone="busy">place {queue} in the queue</Badge>;
  if (text) return <Badge tone="warn">provisional</Badge>;
  return <Badge tone="warn">{isThinking ? "thinking" : "waiting"}</Badge>;
}

function SharedBasis({ basis: { assurance, summary, cost }, job }: { basis: Basis; job: string }) {
  const params = { query: { job, line: 0 } };
  const load = () => answer(api.GET("/v1/shared-models/receipt", { params, parseAs: "blob" }));
  return (
    <div class="heading">
      <div>
        <Sentence text={summary} />
        <small>{cost === "0" ? "It cost nothing." : `Cost: ${credits(cost)} nano-credits.`}</small>
      </div>
      {assurance !== "unchecked" && (
        <Download name="answer.receipt" load={load}>
          Receipt
        </Download>
      )}
    </div>
  );
}

function Check({ summary, workers, cost, receipts }: Checked) {
  const load = (id: string) =>
    answer(api.GET("/v1/blobs/{id}", { params: { path: { id } }, parseAs: "blob" }));
  return (
    <div class="heading">
      <div>
        <Sentence text={summary} />
        <small>
          {workers.length === 0 ? "No other device saw the conversation" : "Seen by "}
          {workers.map(({ peer }, at) => (
            <>
              {at > 0 && ", "}
              <PeerName peer={peer} />
            </>
          ))}
          . {receipts ? `Cost: ${credits(cost)} nano-credits.` : "It cost nothing."}
        </small>
      </div>
      {receipts && (
        <Download name="receipts.cbor" load={() => load(receipts)}>
          Receipt <span class="id">{shortId(receipts)}</span>
        </Download>
      )}
    </div>
  );
}
