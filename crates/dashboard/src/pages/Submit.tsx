// From dropped files to a job. The owner sees the price and the promise before anything is offered.

import { useState } from "preact/hooks";
import { answer, api } from "../api";
import { count, credits, number, printable, promised, span } from "../format";
import { useAction, usePoll } from "../hooks";
import { Action } from "../ui/buttons";
import { Card, Figure, Loaded, Page } from "../ui/layout";
import { Priced, Problem } from "../ui/text";
import { Files } from "./submit/Files";
import { filesFor } from "./submit/parts";
import { firstDraft, prepare, type Draft, type Quoted } from "./submit/request";

export function Submit() {
  const first = usePoll(firstDraft, Infinity);
  return (
    <Page
      title="Submit"
      about="Nothing leaves this device until you have seen the terms and said yes."
    >
      <Loaded from={first}>{(first) => <Form first={first} />}</Loaded>
    </Page>
  );
}

function Form({ first }: { first: Draft }) {
  const [draft, setDraft] = useState(first);
  const [quoted, setQuoted] = useState<Quoted>();
  const { run, isBusy, error } = useAction();
  const edit = (change: Partial<Draft>) => setDraft((draft) => ({ ...draft, ...change }));
  // Any edit withdraws the quote, so nobody agrees to the price of another job.
  const isQuoted = quoted?.draft === draft;

  function onSubmit(event: Event) {
    event.preventDefault();
    run(() => prepare(draft).then(setQuoted));
  }

  return (
    <form class="columns" onSubmit={onSubmit}>
      <Card title="The job">
        <Files parts={draft.parts} onChange={(parts) => edit({ parts })} />
        <Options draft={draft} edit={edit} />
      </Card>
      <Card title="Before you say yes">
        {draft.fleetOnly ? (
          <p>
            <strong>The job stays with you.</strong>
            <small>
              Only this device and your fleet get it. They work for free, however long it takes.
            </small>
          </p>
        ) : (
          <p>
            <strong>Workers see your job.</strong>
            <small>
              Other peers get the program, its name and arguments, the shared files, and the input
              and output of their tasks. They can keep all of it. Submit nothing secret.
            </small>
          </p>
        )}
        <p>
          <strong>This device must stay online, or come back.</strong>
          <small>
            It hands out the tasks and checks the results. While it is away, the job waits. You may
            close this page.
          </small>
        </p>
        <button class={isQuoted ? "" : "primary"} aria-disabled={isBusy}>
          {isBusy ? "Trying one task here…" : "Show the terms"}
        </button>
        <Problem text={error?.message} />
        <div class="stack" aria-live="polite">
          {isQuoted && <Outcome {...quoted} />}
        </div>
      </Card>
    </form>
  );
}

function Options({ draft, edit }: { draft: Draft; edit: (change: Partial<Draft>) => void }) {
  const hasInput = filesFor(draft.parts, "input").length > 0;
  const bind = (name: Exclude<keyof Draft, "parts" | "mesh" | "fleetOnly">) => ({
    id: name,
    value: draft[name],
    onInput: (event: { currentTarget: HTMLInputElement }) =>
      edit({ [name]: event.currentTarget.value }),
  });
  const toggle = (name: "mesh" | "fleetOnly") => ({
    id: name,
    "aria-checked": draft[name],
    onClick: () => edit({ [name]: !draft[name] }),
  });
  return (
    <ul class="list">
      {hasInput ? (
        <li>
          <label for="lines">
            Lines per task<small>Read from standard input</small>
          </label>
          <input {...bind("lines")} class="short" type="number" min={1} placeholder="all" />
        </li>
      ) : (
        <li>
          <label for="tasks">
            Number of tasks<small>Each runs the program once</small>
          </label>
          <input {...bind("tasks")} class="short" type="number" min={1} required />
        </li>
      )}
      <li>
        <label for="args">
          Arguments
          <small>
            <code>{"{index}"}</code> becomes the task’s number
            {hasInput && (
              <>
                , <code>{"{input}"}</code> its input file
              </>
            )}
          </small>
        </label>
        <input {...bind("args")} class="full id" autocapitalize="off" spellcheck={false} />
      </li>
      <Priced>
        <li>
          <label for="maxPrice">
            Highest price<small>Nano-credits per gigafuel</small>
          </label>
          <input {...bind("maxPrice")} class="short" type="number" min={1} placeholder="default" />
        </li>
        <li>
          <label for="budget">
            Budget<small>Nano-credits for the whole job</small>
          </label>
          <input {...bind("budget")} class="short" type="number" min={1} placeholder="none" />
        </li>
      </Priced>
      <li>
        <label for="fleetOnly">
          Only on my devices<small>No stranger sees the job</small>
        </label>
        <button type="button" role="switch" {...toggle("fleetOnly")} />
      </li>
      <li>
        <label for="mesh">
          Only on other peers
          <small>
            {draft.fleetOnly
              ? "The other devices of your fleet"
              : "This device just checks their results"}
          </small>
        </label>
        <button type="button" role="switch" {...toggle("mesh")} />
      </li>
    </ul>
  );
}

/** After a failed trial, the other tasks may still succeed, but the owner has to ask for them. */
function Outcome(quoted: Quoted) {
  const failed = quoted.trial?.failed;
  if (!failed) return <Terms {...quoted} />;
  return (
    <>
      <Problem text={`task ${number(failed.index)} failed in a trial here: ${failed.exit}`} />
      {failed.stderr && <pre tabIndex={0}>{printable(failed.stderr)}</pre>}
      {quoted.quote.tasks > 1 && (
        <details>
          <summary>Show the terms anyway, for the other tasks</summary>
          <div class="stack">
            <Terms {...quoted} trial={null} />
          </div>
        </details>
      )}
    </>
  );
}

function Terms({ job, quote, trial }: Quoted) {
  async function submit() {
    const { id } = await answer(api.POST("/v1/jobs", { body: job }));
    location.hash = `/jobs/${id}`;
  }
  const action = (
    <Action isPrimary action={submit}>
      Run {count(quote.tasks, "task")}
    </Action>
  );
  if (job.fleet_only) {
    return (
      <>
        <small>
          No cost.{" "}
          {trial
            ? `One task took ${span(trial.task_ms)} here.`
            : "No trial here has shown how long a task takes."}
        </small>
        {action}
      </>
    );
  }
  return (
    <>
      <dl class="figures">
        <Priced>
          <Figure
            label={trial ? "Cost, a high estimate" : "Cost, at worst"}
            value={credits(trial?.cost ?? quote.ceiling)}
            note={`nano-credits, at your highest price of ${number(quote.max_price)}`}
          />
        </Priced>
        <Figure label="Wrong results" {...promised(quote.promise)} />
      </dl>
      <small>
        {trial
          ? `One task took ${span(trial.task_ms)} here. `
          : "No trial here has shown what a task uses, so this assumes the limits of every task. "}
        <Priced>
          {job.budget
            ? `The job ends when it has used your budget of ${credits(job.budget)}.`
            : "Set a budget if you want a firm limit."}
        </Priced>
        {quote.starts_here &&
          " If your own devices can finish within a minute, they do so alone and for free."}
      </small>
      {action}
    </>
  );
}
