// The projects that get a share of this device without debt. specs/protocol/support.md.

import { useState } from "preact/hooks";
import { answer, api } from "../../api";
import { coreHours } from "../../format";
import { SELDOM_MS, useAction, usePoll } from "../../hooks";
import type { Project } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card, Loaded } from "../../ui/layout";
import { PeerForm } from "../../ui/PeerForm";
import { PeerName, Problem, Reasons } from "../../ui/text";
import { Received } from "../earnings/Gifts";

/** What a project gets, as it was typed. */
interface Terms {
  share: string;
  hasLongTasks: boolean;
}

const save = (project: string, { share, hasLongTasks }: Terms) =>
  api.POST("/v1/support", {
    body: { project, share: Number.parseInt(share), long_tasks: hasLongTasks },
  });

export function Support() {
  const support = usePoll(() => answer(api.GET("/v1/support")), SELDOM_MS);
  const [terms, setTerms] = useState<Terms>({ share: "50", hasLongTasks: false });
  return (
    <Loaded from={support}>
      {({ projects, findings, gifts }) => (
        <>
          <Card
            title="Support a project"
            about="It gets its share while others wait too, more if they do not, and owes you nothing."
          >
            <PeerForm
              label="Project"
              verb="Support"
              action={(project) => save(project, terms).then(support.renew)}
            >
              <Fields terms={terms} onChange={setTerms} />
            </PeerForm>
            <ul class="list">
              {projects.map((project) => (
                <Supported
                  key={project.project}
                  project={project}
                  hours={gifts.given.find(({ peer }) => peer === project.project)?.core_hours}
                  onChanged={support.renew}
                />
              ))}
            </ul>
            <Reasons findings={findings} />
          </Card>
          <Received gifts={gifts.received} />
        </>
      )}
    </Loaded>
  );
}

interface SupportedProps {
  project: Project;
  /** Absent until the project has paid for a task. */
  hours?: number;
  onChanged: () => void;
}

function Supported({ project: { project, share, long_tasks }, hours, onChanged }: SupportedProps) {
  const [edited, setEdited] = useState<Terms>();
  const { run, isBusy, error } = useAction();
  const edit = () => setEdited({ share: String(share), hasLongTasks: long_tasks ?? false });
  const end = () => api.DELETE("/v1/support/{project}", { params: { path: { project } } });

  function onSubmit(event: Event) {
    event.preventDefault();
    run(async () => {
      await save(project, edited!);
      setEdited(undefined);
      onChanged();
    });
  }

  return (
    <li>
      <p class="roomy">
        <PeerName peer={project} />
        <small>
          Gets {share}&nbsp;%{long_tasks && ", also for long tasks"} ·{" "}
          {hours === undefined ? "nothing" : coreHours(hours)} given so far
        </small>
      </p>
      <div class="row">
        <button onClick={edited ? () => setEdited(undefined) : edit}>
          {edited ? "Cancel" : "Change"}
        </button>
        <Action action={() => end().then(onChanged)}>End</Action>
      </div>
      {edited && (
        <form class="fields" onSubmit={onSubmit}>
          <Fields terms={edited} onChange={setEdited} />
          <button aria-disabled={isBusy}>Save</button>
          <Problem text={error?.message} />
        </form>
      )}
    </li>
  );
}

function Fields({ terms, onChange }: { terms: Terms; onChange: (terms: Terms) => void }) {
  return (
    <>
      <label>
        <small>Share in %</small>
        <input
          class="short"
          inputMode="numeric"
          pattern=" *(100|[1-9][0-9]?) *%? *"
          title="From 1 to 100"
          required
          value={terms.share}
          onInput={(event) => onChange({ ...terms, share: event.currentTarget.value })}
        />
      </label>
      <label class="check">
        <input
          type="checkbox"
          checked={terms.hasLongTasks}
          onChange={(event) => onChange({ ...terms, hasLongTasks: event.currentTarget.checked })}
        />
        Allow long tasks
      </label>
    </>
  );
}
