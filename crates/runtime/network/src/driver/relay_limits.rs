//! A relay tells both ends of a circuit that it has reached a limit. Otherwise each end would take
//! the other for dead. specs/protocol/nat.md §4.

mod notice;

pub(super) use notice::Notice;

use super::{Driver, questions::Heard};
use crate::{hindrance::ReachedLimit, identity, peers::Peer, streams::OPEN_TIMEOUT};
use futures::AsyncWriteExt;
use libp2p::{Stream, relay};
use pocketmesh_types::PeerId;
use std::time::Instant;
use tokio::{sync::oneshot, time::timeout};

/// Notices remembered. Beyond that the oldest is forgotten.
const NOTICES_MAX: usize = 16;
/// The same for circuits.
const CIRCUITS_MAX: usize = 64;

impl Driver {
    pub(super) fn on_relay_event(&mut self, event: &relay::Event) {
        tracing::debug!(?event, "relaying");
        let ends = match event {
            relay::Event::ReservationReqAccepted { src_peer_id, .. } => {
                return self.on_client(src_peer_id);
            }
            relay::Event::CircuitReqAccepted {
                src_peer_id,
                dst_peer_id,
            }
            | relay::Event::CircuitClosed {
                src_peer_id,
                dst_peer_id,
                ..
            }
            | relay::Event::CircuitReqDenied {
                src_peer_id,
                dst_peer_id,
                ..
            } => [src_peer_id, dst_peer_id],
            _ => return,
        };
        if let [Some(source), Some(target)] = ends.map(identity::ours_of) {
            if matches!(event, relay::Event::CircuitReqAccepted { .. }) {
                return self.on_carrying(source, target);
            }
            self.tell_limit(source, source);
            self.tell_limit(source, target);
            // Otherwise anybody could make us wake up a phone, by asking for circuits to it.
            if matches!(event, relay::Event::CircuitClosed { .. }) {
                self.tell_limit(target, source);
                self.tell_limit(target, target);
            }
        }
    }

    /// Sends a notice `to` a peer if we carry no more for `client`.
    pub(super) fn tell_limit(&mut self, to: PeerId, client: PeerId) {
        let prefix = self.peers.get(&client).and_then(Peer::group);
        let left = self.shared.meters.relayed.exhausted_for(client, prefix);
        let Some(left) = left.filter(|_| self.questions.admits(to)) else {
            return;
        };
        let (reply, opened) = oneshot::channel();
        self.open(to, self.names.relay_limit(), reply);
        let sending = timeout(OPEN_TIMEOUT, async move {
            let mut stream = opened.await.ok()?.ok()?;
            stream
                .write_all(&Notice { client, left }.encode())
                .await
                .ok()?;
            stream.close().await.ok()
        });
        self.questions.tasks.spawn(async move {
            // The notice only explains, so its loss does no harm.
            let _ = sending.await;
            None
        });
    }

    pub(super) fn read_limit(&mut self, relay: PeerId, stream: Stream) {
        // A stranger that has merely dialled us has no say in what the owner reads.
        let is_chosen = self.peers.get(&relay).is_some_and(Peer::is_outbound);
        if is_chosen && self.questions.admits(relay) {
            self.questions.tasks.spawn(async move {
                let read = timeout(OPEN_TIMEOUT, Notice::read(stream)).await.ok()?;
                Some(Heard::Limit(relay, read.ok()?))
            });
        }
    }

    pub(super) fn on_limit(&mut self, relay: PeerId, Notice { client, left }: Notice) {
        if client != self.shared.me && !self.behind(relay).any(|peer| peer == client) {
            return;
        }
        tracing::debug!(%relay, %client, ?left, "a relay has reached a limit");
        self.forget_limit(relay, client);
        let until = Instant::now() + left;
        let limits = &mut self.shared.outages.lock().limits;
        limits.insert(
            0,
            ReachedLimit {
                relay,
                client,
                until,
            },
        );
        limits.truncate(NOTICES_MAX);
    }

    /// A circuit through `relay` works in both directions.
    pub(super) fn on_circuit(&mut self, relay: PeerId, peer: PeerId) {
        self.forget_limit(relay, peer);
        self.forget_limit(relay, self.shared.me);
        self.circuits.push_front((relay, peer));
        self.circuits.truncate(CIRCUITS_MAX);
    }

    /// The peers that advertise a relay, and those that have come through it without doing so.
    fn behind(&self, relay: PeerId) -> impl Iterator<Item = PeerId> {
        let circuits = self.circuits.iter();
        let carried = circuits.filter_map(move |&(via, peer)| (via == relay).then_some(peer));
        self.discovery.behind(relay).chain(carried)
    }

    /// A relay carries data for `client` again.
    pub(super) fn forget_limit(&self, relay: PeerId, client: PeerId) {
        let limits = &mut self.shared.outages.lock().limits;
        limits.retain(|limit| limit.relay != relay || limit.client != client);
    }

    /// Forgets the limits whose day is over, and finds the peers that the others keep from us.
    pub(super) fn review_limits(&self, now: Instant) {
        let outages = &mut *self.shared.outages.lock();
        outages.limits.retain(|limit| now < limit.until);
        outages.barred.clear();
        for limit in &outages.limits {
            if limit.client == self.shared.me {
                outages.barred.extend(self.behind(limit.relay));
            } else {
                outages.barred.insert(limit.client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::rental::DAY;
    use std::time::Duration;

    #[tokio::test]
    async fn a_notice_has_forty_fixed_bytes_and_lasts_a_day_at_most() {
        let notice = Notice {
            client: PeerId([7; 32]),
            left: Duration::from_secs(258),
        };
        let bytes = notice.encode();
        assert_eq!(bytes[..32], [7; 32]);
        assert_eq!(bytes[32..], [0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(Notice::read(&bytes[..]).await.unwrap(), notice);
        for length in 0..bytes.len() {
            assert!(Notice::read(&bytes[..length]).await.is_err());
        }
        assert_eq!(Notice::read(&[u8::MAX; 40][..]).await.unwrap().left, DAY);
    }
}
