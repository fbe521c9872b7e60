// The state of the chat. It outlives its page, so that a person can look at a job and come back.

import { useEffect, useState } from "preact/hooks";
import type { JobOptions, Message } from "../../schema";
import type { Usable } from "./models";
import { chat, isFinal, type Turn } from "./stream";

interface Conversation {
  turns: Turn[];
  /** The key of the model that the person has selected or last asked. */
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
export async function ask(model: Usable, prompt: string, pocketmesh: JobOptions) {
  const earlier = conversation.turns;
  // A stranger may have chosen a provisional text, so the model never reads one.
  const messages = earlier.filter(isFinal).flatMap((turn): Message[] => [
    { role: "user", content: turn.prompt },
    { role: "assistant", content: turn.text },
  ]);
  messages.push({ role: "user", content: prompt });
  const request = new AbortController();
  const show = (change: Partial<Turn>) =>
    edit({ turns: [...earlier, { ...conversation.turns.at(-1)!, ...change }] });
  const turn = { prompt, text: "", isShared: Boolean(model.shared) };
  edit({ turns: [...earlier, turn], stop: () => request.abort() });
  try {
    const body = { model: model.name, messages, pocketmesh };
    for await (const change of chat(body, request.signal)) show(change);
  } catch (error) {
    show({ error: request.signal.aborted ? "you stopped this answer" : (error as Error).message });
  }
  edit({ stop: undefined });
}
