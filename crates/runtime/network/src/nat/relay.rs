//! This peer as a relay: libp2p's circuit relay v2, with limits in bytes instead of its own.
//!
//! This wrapper avoids two faults of libp2p's relay:
//!
//! - When it is switched on or off, it notifies all connections, and those that are relayed
//!   themselves panic. So they are hidden from it.
//! - It never answers the eleventh of simultaneous requests for one client, and an offer brings a
//!   hundred bidders. So requests wait in a queue.

use super::HasLeft;
use crate::forward::forward;
use libp2p::{
    Multiaddr, PeerId,
    relay::{self, Status},
    swarm::{
        ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm, derive_prelude::Either,
    },
};
use parking_lot::Mutex;
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

/// Circuits through a relay at once. Each takes 16 KiB, and the buffers of its two streams.
const CIRCUITS_MAX: usize = 512;
/// A peer that is an end of so many opens no more. Its workers' circuits to it count too.
const CIRCUITS_PER_PEER_MAX: usize = 128;
/// Circuits to one client that are set up at once.
const OPENING_MAX: usize = 8;
/// Circuits and reservations end with their connections. libp2p wants a time limit too.
const LIFE: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

type Action = ToSwarm<relay::Event, THandlerInEvent<relay::Behaviour>>;
type Order = <THandlerInEvent<relay::Behaviour> as HasLeft>::Left;
type Report = <THandlerOutEvent<relay::Behaviour> as HasLeft>::Left;

/// A relay that can be switched on and off.
pub(crate) struct Behaviour {
    inner: relay::Behaviour,
    /// The number of circuits that are being set up on each connection.
    opening: HashMap<ConnectionId, usize>,
    /// Further ones, oldest first.
    waiting: Vec<(ConnectionId, Action)>,
    /// The only peers that get a reservation. `None` if all do.
    guests: Arc<Mutex<Option<HashSet<PeerId>>>>,
}

impl Behaviour {
    /// A relay for at most `clients` peers. It is switched off.
    pub(crate) fn new(me: PeerId, clients: u32) -> Self {
        let guests = Arc::<Mutex<Option<HashSet<PeerId>>>>::default();
        let list = Arc::clone(&guests);
        let is_guest = move |peer, _: &Multiaddr, _| {
            list.lock().as_ref().is_none_or(|list| list.contains(&peer))
        };
        // Requests and circuits count towards the limits in bytes, which `traffic` enforces.
        let config = relay::Config {
            max_reservations: clients as usize,
            reservation_duration: LIFE,
            max_circuits: CIRCUITS_MAX,
            max_circuits_per_peer: CIRCUITS_PER_PEER_MAX,
            max_circuit_duration: LIFE,
            max_circuit_bytes: 0,
            reservation_rate_limiters: vec![Box::new(is_guest)],
            circuit_src_rate_limiters: Vec::new(),
            ..relay::Config::default()
        };
        let mut relay = Self {
            inner: relay::Behaviour::new(me, config),
            opening: HashMap::new(),
            waiting: Vec::new(),
            guests,
        };
        relay.switch(false);
        relay
    }

    pub(crate) fn set_guests(&mut self, guests: Option<HashSet<PeerId>>) {
        *self.guests.lock() = guests;
    }

    pub(crate) fn switch(&mut self, is_on: bool) {
        let status = if is_on {
            Status::Enable
        } else {
            Status::Disable
        };
        self.inner.set_status(Some(status));
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = THandler<relay::Behaviour>;
    type ToSwarm = relay::Event;

    forward!(inner: established);

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(new) if new.endpoint.is_relayed() => return,
            FromSwarm::ConnectionClosed(closed) => {
                self.opening.remove(&closed.connection_id);
                self.waiting.retain(|(to, _)| *to != closed.connection_id);
            }
            _ => {}
        }
        self.inner.on_swarm_event(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        if let Either::Left(
            Report::OutboundConnectNegotiated { .. }
            | Report::OutboundConnectNegotiationFailed { .. },
        ) = event
            && let Some(opening) = self.opening.get_mut(&connection)
        {
            *opening = opening.saturating_sub(1);
        }
        self.inner
            .on_connection_handler_event(peer, connection, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Action> {
        while let Poll::Ready(action) = self.inner.poll(cx) {
            match action {
                ToSwarm::NotifyHandler {
                    handler: NotifyHandler::One(to),
                    event: Either::Left(Order::NegotiateOutboundConnect { .. }),
                    ..
                } => self.waiting.push((to, action)),
                _ => return Poll::Ready(action),
            }
        }
        // Requests whose senders have left do not count towards libp2p's limit any more.
        self.waiting.truncate(CIRCUITS_MAX);
        let has_room = |(to, _): &(_, _)| self.opening.get(to) < Some(&OPENING_MAX);
        let Some(next) = self.waiting.iter().position(has_room) else {
            return Poll::Pending;
        };
        let (to, action) = self.waiting.remove(next);
        *self.opening.entry(to).or_default() += 1;
        Poll::Ready(action)
    }
}
