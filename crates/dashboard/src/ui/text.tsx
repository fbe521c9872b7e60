// Words and names. Text from the daemon may quote peers and programs, so it is never markup.

import type { ComponentChildren } from "preact";
import { printable, shortId, shortPeer } from "../format";
import { useDaemon } from "../hooks";
import { useNames } from "../names";
import type { Finding, JobSummary } from "../schema";

/** What a colour means: well, under way, worth a look, wrong, or nothing special. */
export type Tone = "good" | "busy" | "warn" | "bad" | "plain";

/** A judgement in one sentence. */
export interface Verdict {
  tone: Tone;
  text: string;
}

/** With `isStatus`, screen readers announce each change. */
export function VerdictLine({ tone, text, isStatus }: Verdict & { isStatus?: boolean }) {
  return (
    <span class="verdict" role={isStatus ? "status" : undefined}>
      <span class={`dot ${tone}`} />
      <span>
        <Sentence text={text} />
      </span>
    </span>
  );
}

/** Hides what is about prices and credit, while all members give to each other. */
export function Priced({ children }: { children: ComponentChildren }) {
  return useDaemon().status.is_free ? null : <>{children}</>;
}

/** Text that somebody else chose. It can neither reorder nor cover its surroundings. */
export function Foreign({ text }: { text: string }) {
  return <bdi>{printable(text)}</bdi>;
}

/**
 * A message of the daemon, with a capital letter, a full stop, and names for ids. Its `commands`
 * are set as code, and keep their ids.
 */
export function Sentence({ text }: { text: string }) {
  const names = useNames();
  const named = text.replace(/`[^`]*`|([^`]+)/g, (code, prose) =>
    prose ? names.putIn(prose) : code,
  );
  const sentence = printable(named)
    .replace(/^[a-z](?=[a-z]*[ :;,])/, (first) => first.toUpperCase())
    .replace(/[^.?…]$/, "$&.");
  return <>{sentence.split("`").map((part, at) => (at % 2 ? <code>{part}</code> : part))}</>;
}

/** Shows a failure, if there is one. */
export function Problem({ text }: { text?: string | null }) {
  return text ? (
    <p class="problem" role="alert">
      <Sentence text={text} />
    </p>
  ) : null;
}

/** Shows a limit of something that has worked, if there is one. */
export function Warning({ text }: { text?: string }) {
  return text ? (
    <p class="warning">
      <Sentence text={text} />
    </p>
  ) : null;
}

/** A reason, and the next step. */
export function Reason({ finding }: { finding: Finding }) {
  return (
    <p>
      <Sentence text={finding.text} />
      <small>
        <Sentence text={finding.remedy} />
      </small>
    </p>
  );
}

export function Reasons({ findings }: { findings: Finding[] }) {
  return (
    <ul class="list">
      {findings.map((finding) => (
        <li>
          <Reason finding={finding} />
        </li>
      ))}
    </ul>
  );
}

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** A peer by its name, or by the short id that the command line shows. */
export function PeerName({ peer }: { peer: string }) {
  const { status } = useDaemon();
  const names = useNames();
  const name = peer === status.peer ? "This device" : names.of(peer);
  return (
    <span class="peer" title={peer}>
      {name ? <Foreign text={name} /> : <span class="id">{shortPeer(peer)}</span>}
    </span>
  );
}

/** A link to a job if it is among `jobs`, and otherwise its short id. `id` may be a prefix. */
export function JobName({ id, jobs }: { id: string; jobs?: JobSummary[] }) {
  const job = jobs?.find((job) => job.id.startsWith(id));
  if (!job)
    return (
      <span>
        job <span class="id">{shortId(id)}</span>
      </span>
    );
  return (
    <a href={`#/jobs/${job.id}`}>
      <Foreign text={job.name || shortId(id)} />
    </a>
  );
}

/** A link to a foreign page, which gets no handle on this one. */
export function Outside({ url, children }: { url: string; children: ComponentChildren }) {
  return (
    <a href={url} target="_blank" rel="noopener noreferrer">
      {children}
    </a>
  );
}
