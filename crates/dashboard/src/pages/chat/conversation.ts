// The state of the chat. It outlives its page, so that a person can look at a job and come back.

import { useEffect, useState } from "preact/hooks";
import type { JobOptions, Message } from "../../schema";
import { chat, type Turn } from "./stream";

interface Conversation {
  turns: Turn[];
  model?: string;
  place: "home" | "mesh";
  /** Stops the answer that is under way, if there is one. */
  stop?: () => void;
}

let conversation: Conversation = { turns: [], place: "home" };
let onChange: ((conversation: Conversation) => void) | undefined;

/** Only one component may use this at a time. */
export function useConversation() {
  const [, setShown] = useState(conversation);
  useEffect(() => {
    onChange = setShown;
    setShown(conversation);
    return () => {
      onChange = undefined;
    };
  }, []);
  return conversation;
}

export function edit(change: Partial<Conversation>) {
  conversation = { ...conversation, ...change };
  onChange?.(conversation);
}

/** Adds a turn, and streams its answer. */
export async function ask(model: string, prompt: string, pocketmesh: JobOptions) {
  const earlier = conversation.turns;
  // A stranger may have chosen an unchecked text, so the model never reads one.
  const messages = earlier
    .filter((turn) => turn.provenance?.checked)
    .flatMap((turn): Message[] => [
      { role: "user", content: turn.prompt },
      { role: "assistant", content: turn.text },
    ]);
  messages.push({ role: "user", content: prompt });
  const request = new AbortController();
  const show = (change: Partial<Turn>) =>
    edit({ turns: [...earlier, { ...conversation.turns.at(-1)!, ...change }] });
  edit({ turns: [...earlier, { prompt, text: "" }], stop: () => request.abort() });
  try {
    for await (const change of chat({ model, messages, pocketmesh }, request.signal)) show(change);
  } catch (error) {
    show({ error: request.signal.aborted ? "you stopped this answer" : (error as Error).message });
  }
  edit({ stop: undefined });
}
