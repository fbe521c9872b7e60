// A conversation with a model. The owner sees who can read a prompt before sending it.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { SELDOM_MS, usePoll } from "../hooks";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { Foreign } from "../ui/text";
import { ask, edit, useConversation } from "./chat/conversation";
import { Exchange } from "./chat/Exchange";
import { chatModels, selected, terms, type Usable, usableModels } from "./chat/models";
import { SharedModels } from "./chat/SharedModels";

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

export function Chat() {
  const models = usePoll(chatModels, SELDOM_MS);
  return (
    <Page
      title="Chat"
      about="Each answer says what it rests on. A check shows that the model wrote it, not that it is true."
    >
      <Loaded from={models}>
        {(loaded) => {
          const usable = usableModels(loaded);
          return (
            <>
              {usable.length > 0 ? <Conversation models={usable} /> : <NoModel />}
              <SharedModels models={loaded.shared} renew={models.renew} />
            </>
          );
        }}
      </Loaded>
      <small>
        Tools for OpenAI’s API work with <code>{location.origin}/v1</code>.{" "}
        <code>pocketmesh api</code> shows the key.
      </small>
    </Page>
  );
}

function NoModel() {
  return (
    <Empty title="No model can chat yet">
      Use a shared one, or add your own: <code>pocketmesh model add --help</code> shows how.
    </Empty>
  );
}

function Conversation({ models }: { models: Usable[] }) {
  const { turns, place, stop, model: key } = useConversation();
  const model = selected(models, key);
  const [prompt, setPrompt] = useState("");
  const composer = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const below = composer.current!.getBoundingClientRect().bottom - innerHeight;
    if (below < FOLLOW_WITHIN_PX) composer.current!.scrollIntoView({ block: "nearest" });
  }, [turns]);

  function send(event: Event) {
    event.preventDefault();
    if (stop || !model || !prompt.trim()) return;
    setPrompt("");
    edit({ model: model.key });
    ask(model, prompt, model.shared ? {} : PLACES[place].options);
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
          <ModelMenu models={models} current={model} />
          <Readers model={model} place={place} />
          <button class={stop ? "" : "primary"} onClick={stop ?? send}>
            {stop ? "Stop" : "Send"}
          </button>
        </div>
      </div>
    </Card>
  );
}

function ModelMenu({ models, current }: { models: Usable[]; current?: Usable }) {
  return (
    <select
      aria-label="Model"
      value={current?.key ?? ""}
      onChange={(event) => edit({ model: event.currentTarget.value })}
    >
      {!current && <option value="">No model</option>}
      {models.map(({ key, name, shared }) => (
        <option key={key} value={key}>
          {shared ? `${name} (shared)` : name}
        </option>
      ))}
    </select>
  );
}

/** Who will read the next prompt. For an own model, the person decides that here. */
function Readers({ model, place }: { model?: Usable; place: keyof typeof PLACES }) {
  if (!model) return <small id="readers">Select a model first.</small>;
  if (model.shared) {
    return (
      <small id="readers">
        <Foreign text={terms(model.shared.holders.filter((holder) => holder.is_chosen))} />
      </small>
    );
  }
  return (
    <>
      <div class="segments" role="group" aria-label="Run on">
        {(["home", "mesh"] as const).map((name) => (
          <button aria-pressed={name === place} onClick={() => edit({ place: name })}>
            {PLACES[name].title}
          </button>
        ))}
      </div>
      <small id="readers">{PLACES[place].readers}</small>
    </>
  );
}
