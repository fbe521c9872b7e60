// This device in the middle, and its peers around it. It knows only its own connections.

import { useRef } from "preact/hooks";
import { answer, api, ofJob } from "../../api";
import { count, printable } from "../../format";
import { SELDOM_MS, usePoll, useWidth } from "../../hooks";
import { useNames } from "../../names";
import type { Peer } from "../../schema";

const HEIGHT = 380;
const MARGIN = 36;
const RINGS_MS = [1, 30, 1000];
/** With less of the map's width for each letter of each peer, names would overlap. */
const PIXELS_PER_LETTER = 5.6;
/** The width of a letter, with which names are kept inside the map. */
const LETTER_WIDTH = 8;
const LETTERS_MAX = 16;
/** The workers of this many running jobs are marked. Each job takes a request. */
const JOBS_MAX = 3;

export const isRelayed = (peer: Peer) => peer.address.includes("/p2p-circuit");

/** The share of the map's radius for a round trip: logarithmic from 1 ms to 1 s. */
const distance = (ms: number) => 0.55 + 0.15 * Math.min(3, Math.log10(Math.max(1, ms)));

const shorten = (name: string) =>
  name.length > LETTERS_MAX ? `${name.slice(0, LETTERS_MAX - 1)}…` : name;

async function loadRoles() {
  const roles = new Map<string, "working" | "caught">();
  const jobs = await answer(api.GET("/v1/jobs"));
  for (const job of jobs.filter((job) => job.state === "running").slice(0, JOBS_MAX)) {
    const { workers } = await answer(api.GET("/v1/jobs/{id}", ofJob(job.id)));
    for (const { peer, state } of workers) if (state === "active") roles.set(peer, "working");
  }
  for (const { peer, turned_away } of await answer(api.GET("/v1/reputation"))) {
    if (turned_away) roles.set(peer, "caught");
  }
  return roles;
}

export function PeerMap({ peers }: { peers: Peer[] }) {
  const box = useRef<HTMLElement>(null);
  const width = useWidth(box);
  const roles = usePoll(loadRoles, SELDOM_MS).data;
  const radiusY = HEIGHT / 2 - MARGIN / 2;
  const radiusX = Math.max(0, width / 2 - MARGIN / 2);
  const names = useNames();
  const labelOf = ({ peer }: Peer) => shorten(printable(names.label(peer)));
  const letters = peers.reduce((sum, peer) => sum + labelOf(peer).length, 0);
  const hasNames = letters * PIXELS_PER_LETTER < width;

  function spoke(peer: Peer, at: number) {
    const angle = (2 * Math.PI * (at + 0.25)) / peers.length;
    const x = Math.cos(angle) * radiusX * distance(peer.rtt_ms ?? 1);
    const y = Math.sin(angle) * radiusY * distance(peer.rtt_ms ?? 1);
    const label = labelOf(peer);
    const reach = (width - label.length * LETTER_WIDTH) / 2;
    return (
      <g key={peer.peer} class={roles?.get(peer.peer)}>
        <title>{printable(names.of(peer.peer) ?? peer.peer)}</title>
        <line x2={x} y2={y} class={isRelayed(peer) ? "relayed" : ""} />
        <circle cx={x} cy={y} r={hasNames ? 12 : 6} />
        {hasNames && (
          <text class="id" x={Math.max(-reach, Math.min(reach, x))} y={y < 0 ? y - 20 : y + 29}>
            {label}
          </text>
        )}
      </g>
    );
  }

  return (
    <figure class="card map" ref={box}>
      <svg
        role="img"
        aria-label={`A map of ${count(peers.length, "peer")}. The table below lists them.`}
        height={HEIGHT}
        viewBox={`${-width / 2} ${-HEIGHT / 2} ${width} ${HEIGHT}`}
      >
        {RINGS_MS.map((ms) => (
          <ellipse rx={radiusX * distance(ms)} ry={radiusY * distance(ms)} />
        ))}
        {[...peers].sort((a, b) => a.peer.localeCompare(b.peer)).map(spoke)}
        <g class="me">
          <circle r={25} />
          <text y={5}>You</text>
        </g>
      </svg>
      <figcaption class="legend">
        <span>
          <i class="stroke" />
          Direct
        </span>
        <span>
          <i class="stroke relayed" />
          Through a relay
        </span>
        <span>
          <i class="stroke working" />
          Works for you
        </span>
        <span>
          <i class="stroke caught" />
          Caught with a wrong result
        </span>
        <span>Nearer peers answer faster</span>
      </figcaption>
    </figure>
  );
}
