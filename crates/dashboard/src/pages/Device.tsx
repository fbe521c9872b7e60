// What this device gives to others, why it does not give more, and the owner's rules.

import { api } from "../api";
import { bytes, clock, count, number } from "../format";
import { useAction, useDaemon } from "../hooks";
import type { Mode, Status } from "../schema";
import { Action } from "../ui/buttons";
import { Card, Figure, Page } from "../ui/layout";
import { Badge, Foreign, PeerName, Priced, Problem, Reason, Sentence } from "../ui/text";
import { Settings } from "./device/Settings";
import { Support } from "./device/Support";

const MODES: [Mode, string][] = [
  ["auto", "By my rules"],
  ["always", "Always"],
  ["finish", "Finish up"],
  ["never", "Pause"],
];

export function Device() {
  const { status } = useDaemon();
  const { provide, offers, work, rules, storage, working = [] } = status;
  const causes = status.why.filter(({ code }) => code !== "won");
  // No mode has an effect then.
  const isDisabled = causes.some(({ code }) => code === "disabled");
  const enable = () => api.POST("/v1/config", { body: { key: "provide.enabled", value: "true" } });
  return (
    <Page title="My device" about="What it gives to others. Your own jobs always go first.">
      <Card
        title={headline(status)}
        about={
          <>
            <Sentence text={provide.reason} />{" "}
            {rules.until && `This mode ends at ${clock(rules.until)}.`}
          </>
        }
        aside={
          isDisabled ? (
            <Action action={enable}>Run tasks again</Action>
          ) : (
            <Modes current={rules.mode} />
          )
        }
      />
      <dl class="figures">
        <Figure
          label="Cores at work"
          value={`${Math.min(provide.running, provide.cores)} of ${provide.cores}`}
          note={`with up to ${bytes(provide.memory)} of memory`}
        />
        <Priced>
          <Figure
            label="Bids"
            value={number(offers.bid)}
            note={`${count(offers.heard, "offer")} heard, ${number(offers.won)} won`}
          />
        </Priced>
        <Figure
          label="Tasks since the start"
          value={number(work.executed)}
          note={`${number(work.accepted)} accepted, ${number(work.voided)} void`}
        />
        <Figure
          label="Data today"
          value={bytes(rules.traffic_today)}
          note={`${bytes(storage.used)} of ${bytes(storage.quota)} stored`}
        />
      </dl>
      {working.length > 0 && (
        <Card title="Working for" aside={<a href="#/earnings">Earlier work</a>}>
          <ul class="list">
            {working.map(({ client, what, since }) => (
              <li>
                <span>
                  <PeerName peer={client} />: <Foreign text={what} />
                </span>
                <Badge tone="plain">since {clock(since)}</Badge>
              </li>
            ))}
          </ul>
        </Card>
      )}
      {causes.length > 0 && (
        <Card title="Why not more?">
          <ul class="list">
            {causes.map((cause) => (
              <li>
                <Reason finding={cause} />
                <Badge tone="plain">
                  {cause.offers > 0 ? count(cause.offers, "offer") : "now"}
                </Badge>
              </li>
            ))}
          </ul>
        </Card>
      )}
      <Support />
      <Settings />
    </Page>
  );
}

function headline({ provide }: Status): string {
  if (!provide.active) return "Taking no tasks";
  return provide.running > 0 ? "Working for others" : "Ready for work";
}

function Modes({ current }: { current: Mode }) {
  const { run, error } = useAction();
  const choose = (mode: Mode) => run(() => api.POST("/v1/rules/mode", { body: { mode } }));
  return (
    <>
      <span class="segments" role="group" aria-label="When to work for others">
        {MODES.map(([mode, label]) => (
          <button aria-pressed={mode === current} onClick={() => choose(mode)}>
            {label}
          </button>
        ))}
      </span>
      <Problem text={error?.message} />
    </>
  );
}
