//! Starts a session once a peer is identified, and a new one whenever it breaks.

use super::{Driver, Finished};
use crate::{
    dial::DialError,
    discovery::backoff,
    door,
    event::Event,
    identity, outbox,
    peers::{Activity, Live, Peer, Phase},
    read_budget::ReadBudget,
    session::{End, Inbound, Session},
    streams::{self, OpenError},
};
use libp2p::{Stream, StreamProtocol};
use pocketmesh_types::{Exclusion, PeerId};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// Delay before a broken stream is opened again on a live connection. Doubled each time.
const REOPEN_FIRST: Duration = Duration::from_millis(100);
const REOPEN_LAST: Duration = Duration::from_secs(5);
/// After this many attempts without a stable session we close the connection: about 20 s.
const REOPENED_MAX: u32 = 8;
/// A session that lasted this long resets the delays.
const STABLE_SESSION: Duration = Duration::from_secs(10);
/// A peer that was too slow, or with which no session lasts, is not dialled for this long.
const REDIAL_PAUSE: Duration = Duration::from_secs(60);

impl Driver {
    /// Handles the timers of all peers.
    pub(super) fn advance_all(&mut self, now: Instant) {
        let waiting = |phase: &Phase| !matches!(phase, Phase::Opening | Phase::Live(_));
        let due: Vec<_> = self
            .peers
            .iter()
            .filter(|(_, entry)| waiting(&entry.phase))
            .map(|(peer, _)| *peer)
            .collect();
        due.into_iter().for_each(|peer| self.advance(peer, now));
    }

    /// Handles the timer of one peer.
    pub(super) fn advance(&mut self, peer: PeerId, now: Instant) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        match entry.phase {
            Phase::Waiting { until } if until <= now && !entry.origin.is_awaited() => {
                entry.phase = Phase::Opening;
                self.open_direct(peer);
            }
            Phase::Rejected { at: due } | Phase::Unidentified { until: due } if due <= now => {
                self.disconnect(peer, Duration::ZERO, "rejected, or not identified in time");
            }
            _ => {}
        }
    }

    /// Closes connections that were opened for one bid or offer and have carried no message and
    /// no bulk data for a while.
    pub(super) fn close_idle(&mut self, now: Instant) {
        let mut idle = Vec::new();
        for (peer, entry) in &mut self.peers {
            let (Phase::Live(live), Some(transient)) = (&entry.phase, &mut entry.transient) else {
                continue;
            };
            let messages = live.messages.load(Ordering::Relaxed);
            if messages != transient.messages || entry.transferred_at > Some(transient.since) {
                *transient = Activity {
                    messages,
                    since: now,
                };
            } else if transient.since + self.config.limits.transient_idle <= now && !entry.is_kept()
            {
                idle.push(*peer);
            }
        }
        if idle.is_empty() {
            return;
        }
        let mut needed = self.relays_in_use(|relay| !relay.roles.is_home);
        needed.extend(self.source_of_offers());
        idle.retain(|peer| !needed.contains(peer) && !self.partners.contains(peer));
        for peer in idle {
            self.disconnect(peer, Duration::ZERO, "no longer needed");
        }
    }

    /// Opens a stream on the best connection with a peer. Without one, `reply` is dropped.
    pub(super) fn open(&mut self, peer: PeerId, protocol: StreamProtocol, reply: streams::Reply) {
        if let Some((connection, _)) = self.peers.get(&peer).and_then(Peer::best_link) {
            let streams = &mut self.swarm.behaviour_mut().streams;
            streams.open(identity::libp2p_of(peer), connection, protocol, reply);
        }
    }

    fn open_direct(&mut self, peer: PeerId) {
        let (reply, outcome) = oneshot::channel();
        self.open(peer, self.names.direct(), reply);
        let asked = Instant::now();
        self.tasks.spawn(async move {
            let outcome = outcome.await.unwrap_or(Err(OpenError::NotConnected));
            Finished::Opened(peer, outcome, asked.elapsed())
        });
    }

    pub(super) fn on_direct_opened(
        &mut self,
        peer: PeerId,
        outcome: Result<Stream, OpenError>,
        round_trip: Duration,
    ) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        if !matches!(entry.phase, Phase::Opening) {
            return;
        }
        match outcome {
            Ok(stream) => self.begin_session(peer, stream, round_trip),
            Err(error) => {
                tracing::debug!(%peer, %error, "failed to open the stream for messages");
                self.retry_later(peer);
            }
        }
    }

    /// Opens the stream again after a delay, or disconnects the peer after too many attempts.
    fn retry_later(&mut self, peer: PeerId) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        entry.phase = Phase::Waiting {
            until: Instant::now() + backoff(REOPEN_FIRST, entry.broken, REOPEN_LAST),
        };
        entry.broken += 1;
        if entry.broken > REOPENED_MAX {
            self.disconnect(peer, REDIAL_PAUSE, "its sessions keep breaking");
        }
    }

    fn begin_session(&mut self, peer: PeerId, outbound: Stream, round_trip: Duration) {
        let prefix = self.shared_prefix(peer);
        let Some(route) = self.route_to(peer) else {
            return;
        };
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let Some((_, link)) = entry.best_link() else {
            return;
        };
        let (outbox, queue) = outbox::outbox(&self.config.limits);
        let (inbound_sender, inbound) = oneshot::channel();
        let (stop_sender, stop) = oneshot::channel();
        let messages = Arc::<AtomicU64>::default();
        let read_budget = Arc::new(ReadBudget::new(&self.config.limits));
        let session = Session {
            peer,
            address: link.address.clone(),
            prefix,
            route,
            protocols: entry.protocols.clone(),
            round_trip,
            outbound,
            inbound,
            queue,
            events: self.events.clone(),
            stop,
            write_stall: self.config.limits.write_stall,
            messages: Arc::clone(&messages),
            read_budget: Arc::clone(&read_budget),
        };
        let live = Live {
            inbound: Some(inbound_sender),
            stop: Some(stop_sender),
            since: Instant::now(),
            messages,
            messages_seen: 0,
        };
        entry.phase = Phase::Live(live);
        entry.session_prefix = prefix;
        entry.answer(&Ok(peer));
        entry.round_trip.get_or_insert(round_trip);
        // After a break, the waiting stream may be that of a session which the peer has ended too.
        // It would end this one, whose stream would then end the peer's next one, and so on.
        if entry.broken > 0 {
            entry.early.take_if(Inbound::has_ended);
        }
        let early = entry.early.take();
        self.shared.outboxes.insert(peer, outbox);
        self.shared.read_budgets.set(peer, Some(read_budget));
        self.tasks.spawn(async move {
            let (peer, end) = session.run().await;
            Finished::Session(peer, end)
        });
        if let Some(stream) = early {
            self.on_direct_inbound(peer, stream);
        }
        self.report_reached();
        let connected = crate::connectivity::Event::Connected(peer);
        self.connectivity.note(Instant::now(), connected);
        self.tell_limit(peer, peer);
        self.send_listings(peer, |_| true);
    }

    pub(super) fn on_inbound_stream(
        &mut self,
        streams::Inbound {
            peer,
            protocol,
            stream,
        }: streams::Inbound,
    ) {
        let Some(peer) = identity::ours_of(&peer) else {
            return;
        };
        if protocol == self.names.direct() {
            return self.on_direct_inbound(peer, Inbound::new(stream));
        }
        if protocol == self.names.introductions() {
            return self.read_question(peer, stream);
        }
        if protocol == self.names.crowded() {
            return self.on_turned_away(peer, DialError::Crowded);
        }
        if protocol == door::NOTICE {
            return self.on_turned_away(peer, DialError::Excluded(Exclusion::Uninvited));
        }
        if protocol == self.names.relay_limit() {
            return self.read_limit(peer, stream);
        }
        if protocol == self.names.listings() {
            return self.read_listings(peer, stream);
        }
        if protocol == self.names.origin() {
            return self.tell_origin(peer, stream);
        }
        if protocol == self.names.size() {
            return self.tell_size(peer, stream);
        }
        if protocol == self.names.instance() {
            self.notify(Event::Double);
            return;
        }
        let name = self
            .shared
            .streams
            .iter()
            .find(|name| self.names.protocol(name) == protocol)
            .copied();
        if let Some(protocol) = name {
            // If the caller is far behind, the event is dropped, which resets the stream.
            self.notify(Event::Stream {
                peer,
                protocol,
                stream,
            });
        }
    }

    /// Handles the peer's stream for messages. A second one while a session has one means that the
    /// peer started a new session, so ours ends too: messages may have been lost in between.
    fn on_direct_inbound(&mut self, peer: PeerId, stream: Inbound) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        if let Phase::Live(live) = &mut entry.phase {
            match live.inbound.take() {
                // If the session has just ended, `send` returns the stream. The next session gets
                // it.
                Some(session) => entry.early = session.send(stream).err(),
                None => {
                    live.stop = None;
                    entry.early = Some(stream);
                }
            }
        } else {
            entry.early = Some(stream);
            entry.end_wait_for_hole();
        }
    }

    pub(super) fn on_session_ended(&mut self, peer: PeerId, end: &End) {
        self.shared.outboxes.remove(&peer);
        self.shared.read_budgets.set(peer, None);
        tracing::debug!(%peer, ?end, "a session ended");
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        if let Phase::Live(live) = &entry.phase
            && live.since.elapsed() >= STABLE_SESSION
        {
            entry.broken = 0;
        }
        self.retry_later(peer);
        match end {
            End::Misbehaved(reason) => {
                self.ban(peer, "a peer violated the transport protocol", reason);
                self.notify(Event::Misbehaved {
                    peer,
                    reason: *reason,
                });
            }
            End::Unproductive => self.ban(
                peer,
                "a peer sends too many useless messages",
                &"far more than its work has earned, for too long",
            ),
            End::TooSlow => {
                self.warn_once(
                    peer,
                    "disconnecting a peer that is too slow",
                    &"too many messages are queued for it",
                );
                self.disconnect(peer, REDIAL_PAUSE, "too slow");
            }
            End::Stopped | End::Broken | End::ReceiverDropped => {}
        }
        self.remove_if_gone(peer);
    }
}
