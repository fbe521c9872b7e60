// A conversation with a model. The owner sees who can read a prompt before sending it.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { answer, api } from "../api";
import { SELDOM_MS, usePoll } from "../hooks";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { ask, edit, useConversation } from "./chat/conversation";
import { Exchange } from "./chat/Exchange";

const PLACES = {
  home: {
    title: "My devices",
    options: { fleet_only: true },
    readers: "Only this device and your fleet can read what you send. It is free.",
  },
  mesh: {
    title: "Other peers",
    options: { mesh: true, fleet_only: false },
    readers: "Strangers can read and keep the whole conversation. It costs credit.",
  },
};
/** The page follows an answer unless the reader has scrolled up further than this. Guess. */
const FOLLOW_WITHIN_PX = 250;

export async function chatModels() {
  const { data } = await answer(api.GET("/v1/models"));
  return data.filter((model) => model.pocketmesh.kind === "generate").map((model) => model.id);
}

export function Chat() {
  const models = usePoll(chatModels, SELDOM_MS);
  return (
    <Page
      title="Chat"
      about="Text is provisional until it is checked. A check shows that the model wrote it, not that it is true."
    >
      <Loaded from={models}>
        {(models) =>
          models.length > 0 ? (
            <Conversation models={models} />
          ) : (
            <Empty title="No model can chat yet">
              Add one in your terminal: <code>pocketmesh model add --help</code> shows how.
            </Empty>
          )
        }
      </Loaded>
      <small>
        Tools for OpenAI’s API work with <code>{location.origin}/v1</code>.{" "}
        <code>pocketmesh api</code> shows the key.
      </small>
    </Page>
  );
}

function Conversation({ models }: { models: string[] }) {
  const { turns, place, stop, model: chosen } = useConversation();
  const model = models.find((name) => name === chosen) ?? models[0]!;
  const [prompt, setPrompt] = useState("");
  const composer = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const below = composer.current!.getBoundingClientRect().bottom - innerHeight;
    if (below < FOLLOW_WITHIN_PX) composer.current!.scrollIntoView({ block: "nearest" });
  }, [turns]);

  function send(event: Event) {
    event.preventDefault();
    if (stop || !prompt.trim()) return;
    setPrompt("");
    ask(model, prompt, PLACES[place].options);
  }

  return (
    <Card
      title="Conversation"
      aside={
        turns.length > 0 && !stop && <button onClick={() => edit({ turns: [] })}>New chat</button>
      }
    >
      <div class="stack" role="log">
        {turns.map((turn) => (
          <Exchange {...turn} />
        ))}
      </div>
      <div ref={composer} class="composer">
        <textarea
          aria-label="Message"
          aria-describedby="readers"
          placeholder="Write a message"
          value={prompt}
          onInput={(event) => setPrompt(event.currentTarget.value)}
          onKeyDown={(event) =>
            event.key === "Enter" && !event.shiftKey && !event.isComposing && send(event)
          }
        />
        <div class="row">
          <select
            aria-label="Model"
            value={model}
            onChange={(event) => edit({ model: event.currentTarget.value })}
          >
            {models.map((name) => (
              <option value={name}>{name}</option>
            ))}
          </select>
          <div class="segments" role="group" aria-label="Run on">
            {(["home", "mesh"] as const).map((name) => (
              <button aria-pressed={name === place} onClick={() => edit({ place: name })}>
                {PLACES[name].title}
              </button>
            ))}
          </div>
          <small id="readers">{PLACES[place].readers}</small>
          <button class={stop ? "" : "primary"} onClick={stop ?? send}>
            {stop ? "Stop" : "Send"}
          </button>
        </div>
      </div>
    </Card>
  );
}
