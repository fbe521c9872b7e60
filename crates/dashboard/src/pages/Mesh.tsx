// The mesh: who belongs to it, invitations to it, and how each connected peer is reached.

import { useState } from "preact/hooks";
import { answer, api } from "../api";
import { number, span } from "../format";
import { OFTEN_MS, SELDOM_MS, useAction, useDaemon, usePoll } from "../hooks";
import type { Nat, Peer, Status, Via } from "../schema";
import { Card, Empty, Loaded, Page } from "../ui/layout";
import { Table } from "../ui/Table";
import { Foreign, PeerName, Problem, Sentence, VerdictLine } from "../ui/text";
import { Invite } from "./mesh/Invite";
import { Invited } from "./mesh/Invited";
import { Members } from "./mesh/Members";
import { isRelayed, PeerMap } from "./mesh/PeerMap";
import { Replies } from "./mesh/Replies";
import { Undecided } from "./mesh/Undecided";
import { connection } from "./overview/Devices";

const REACH: Record<Nat, string> = {
  unknown: "On the local network only: no peer on the internet is connected.",
  open: "Others can connect directly.",
  firewall: "Behind a firewall. Others connect directly once a relay has introduced them.",
  cone: "Behind an ordinary router. Others connect directly once a relay has introduced them.",
  symmetric: "Behind a strict router, as is usual on mobile data. Most peers need a relay.",
};

export const FOUND: Record<Via["how"], string> = {
  bootstrap: "Bootstrap list",
  kademlia: "Another peer",
  mdns: "Local network",
  inbound: "It found us",
  saved: "Saved address",
  manual: "You added it",
};

function reachOf({ rules, reach, addresses }: Status) {
  if (rules.offline) return "Offline to save data. It connects only for your own jobs.";
  if (reach.nat === "open" && !reach.is_tested) {
    return "It seems to have a public address, but no peer has tested that yet.";
  }
  const isLocal = addresses.every((address) => /^\/ip(4\/127\.|6\/::1\/)/.test(address));
  return reach.nat === "unknown" && isLocal
    ? "On this machine only: it listens on no network address."
    : REACH[reach.nat];
}

export function Mesh() {
  const { status } = useDaemon();
  const mesh = usePoll(() => answer(api.GET("/v1/mesh")), SELDOM_MS, [status.peers]);
  const peers = usePoll(() => answer(api.GET("/v1/peers")), OFTEN_MS);
  const addresses = status.reach.advertised.length > 0 ? status.reach.advertised : status.addresses;
  return (
    <Page
      title={`Mesh “${status.network}”`}
      about={mesh.data && <VerdictLine {...connection(status, mesh.data)} />}
    >
      <Loaded from={mesh}>
        {(data) => (
          <>
            <Undecided mesh={data} onChanged={mesh.renew} />
            {data.is_closed && (
              <Members mesh={data} peers={peers.data ?? []} onChanged={mesh.renew} />
            )}
            {/* Any peer can invite to an open mesh. */}
            {(!data.is_closed || data.role !== "member") && (
              <Invite mesh={data} onInvited={mesh.renew} />
            )}
            <Invited mesh={data} onChanged={mesh.renew} />
            {data.is_closed ? (
              <Replies />
            ) : (
              <Loaded from={peers}>{(peers) => <Neighbours peers={peers} />}</Loaded>
            )}
          </>
        )}
      </Loaded>
      <div class="columns">
        <Card title="How others reach this device" about={reachOf(status)}>
          {addresses.slice(0, 3).map((address) => (
            <code class="address">{address}</code>
          ))}
        </Card>
        <AddPeer />
      </div>
    </Page>
  );
}

/** An open mesh has no list of members. */
function Neighbours({ peers }: { peers: Peer[] }) {
  const { status } = useDaemon();
  return peers.length > 0 ? (
    <>
      <PeerMap peers={peers} />
      <Peers peers={peers} />
    </>
  ) : (
    <div class="card">
      <Empty title="Nobody here yet">
        <Sentence text={status.unreached ?? "invite a second device, or add a peer below"} />
      </Empty>
    </div>
  );
}

function Peers({ peers }: { peers: Peer[] }) {
  return (
    <Card title="Peers">
      <Table
        rows={peers}
        columns={[
          {
            title: "Peer",
            cell: ({ peer, agent }) => (
              <>
                <PeerName peer={peer} />
                <small>
                  <Foreign text={agent?.slice(0, 40) ?? ""} />
                </small>
              </>
            ),
          },
          {
            title: "Reached",
            kind: "wide",
            cell: (peer) => (
              <>
                {route(peer)}
                <small>
                  <Foreign text={peer.address.replace(/\/p2p\/.*/, "")} />
                </small>
              </>
            ),
          },
          { title: "Found by", cell: ({ via }) => FOUND[via.how] },
          {
            title: "Round trip",
            kind: "number",
            cell: ({ rtt_ms }) => (rtt_ms == null ? "–" : `${number(rtt_ms)} ms`),
          },
          { title: "Connected", kind: "number", cell: ({ since }) => span(Date.now() - since) },
        ]}
      />
    </Card>
  );
}

function route(peer: Peer) {
  if (!isRelayed(peer)) return `Directly, over ${peer.address.includes("/quic") ? "QUIC" : "TCP"}`;
  const relay = /\/p2p\/(\w+)\/p2p-circuit/.exec(peer.address)?.[1];
  return relay ? (
    <>
      Through the relay <PeerName peer={relay} />
    </>
  ) : (
    "Through a relay"
  );
}

function AddPeer() {
  const [address, setAddress] = useState("");
  const { run, isBusy, error } = useAction();
  function connect(event: Event) {
    event.preventDefault();
    run(async () => {
      await api.POST("/v1/peers/connect", { body: { address: address.trim() } });
      setAddress("");
    });
  }
  return (
    <Card title="Add a peer" about="Paste an address from the Mesh page of another device.">
      <form class="row" onSubmit={connect}>
        <input
          class="grow"
          aria-label="Address"
          placeholder="/ip4/203.0.113.7/tcp/24001"
          required
          value={address}
          onInput={(event) => setAddress(event.currentTarget.value)}
        />
        <button aria-disabled={isBusy}>Connect</button>
      </form>
      <Problem text={error?.message} />
    </Card>
  );
}
