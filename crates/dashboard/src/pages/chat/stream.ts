// One answer of a model, as it arrives. specs/protocol/api.md §9.

import { answer, api } from "../../api";
import type { ChatChunk, ChatRequest, Problem, Provenance, Usage } from "../../schema";

/** A prompt, and its answer so far. */
export interface Turn {
  prompt: string;
  text: string;
  /** Whether a shared model answers. `provenance.job` then names only its receipt. */
  isShared: boolean;
  /** Whether the model is writing thoughts, which come before its answer. */
  isThinking?: boolean;
  provenance?: Provenance;
  usage?: Usage | null;
  /** Whether the answer has ended at its limit of tokens. */
  isCut?: boolean;
  /** Why the answer will never be final. */
  error?: string;
}

export const isFinal = (turn: Turn) => turn.provenance?.provisional === false;

/** Yields the answer whenever it changes. Throws if it does not become final. */
export async function* chat(
  request: ChatRequest,
  signal: AbortSignal,
): AsyncGenerator<Partial<Turn>> {
  const body = { ...request, stream: true };
  const bytes = await answer(api.POST("/v1/chat/completions", { body, signal, parseAs: "stream" }));
  let text = "";
  for await (const data of events(bytes!)) {
    const chunk: ChatChunk | Problem = JSON.parse(data);
    if ("error" in chunk) throw new Error(chunk.error.message);
    const { delta, finish_reason } = chunk.choices[0]!;
    text = chunk.pocketmesh.correction ?? text + delta.content;
    yield {
      text,
      isThinking: Boolean(delta.reasoning),
      provenance: chunk.pocketmesh,
      usage: chunk.usage,
      isCut: finish_reason === "length",
    };
    if (!chunk.pocketmesh.provisional) return;
  }
  throw new Error("the answer broke off before it was final");
}

/** The data of each server-sent event. */
async function* events(bytes: ReadableStream<BufferSource>) {
  const reader = bytes.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    const whole = (rest + piece.value).split("\n\n");
    rest = whole.pop()!;
    yield* whole.map((event) => event.slice("data: ".length));
  }
}
