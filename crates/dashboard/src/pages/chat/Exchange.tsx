// A prompt and its answer, with who computed it and how it was checked.

import { answer, api } from "../../api";
import { count, credits, shortId } from "../../format";
import type { Checked } from "../../schema";
import { Download } from "../../ui/buttons";
import { Badge, Foreign, PeerName, Problem, Sentence } from "../../ui/text";
import type { Turn } from "./stream";

export function Exchange({ prompt, text, isThinking, provenance, usage, isCut, error }: Turn) {
  const checked = provenance?.checked;
  const beforeText = isThinking ? "thinking" : "waiting";
  const stage = error ? "not checked" : text ? "provisional" : beforeText;
  return (
    <article class="exchange">
      <p class="prompt">
        <Foreign text={prompt} />
      </p>
      <p class={checked ? "answer" : "answer unchecked"} aria-busy={!checked && !error}>
        <Foreign text={text} />
      </p>
      <Problem text={error} />
      <div class="evidence">
        <p class="row">
          {checked ? (
            <Badge tone="good">final</Badge>
          ) : (
            <Badge tone={error ? "bad" : "warn"}>{stage}</Badge>
          )}
          {provenance?.correction != null && <Badge tone="warn">corrected</Badge>}
          <small class="grow">
            {usage && count(usage.completion_tokens, "token")}
            {isCut && ", cut off"}
          </small>
          {provenance && (
            <a href={`#/jobs/${provenance.job}`}>
              Job <span class="id">{shortId(provenance.job)}</span>
            </a>
          )}
        </p>
        {checked && <Check {...checked} />}
      </div>
    </article>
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
