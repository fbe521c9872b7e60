//! Connections, and the arrival of direct messages and of gossip.

use super::{Core, Event, Model, State, handle_input, host::Host};
use crate::sealing::seal;
use pocketmesh_protocol::Input;
use pocketmesh_types::{Bytes, OfferId, PeerId, Prefix, Route, Statement, payment::PaymentAck};
use pocketmesh_wire::{Message, Payment, Verified};

/// The epoch of a message that accepts any connection.
pub const ANY_EPOCH: u32 = 0;

/// How the network behaves.
pub trait Network: State {
    /// Decides whether and when a direct message arrives, with [`Core::deliver_at`].
    fn send(&mut self, from: u32, to: PeerId, message: Message, attached: Vec<Bytes>);

    /// Decides who hears a gossip message and when, with [`Core::spread`].
    fn publish(&mut self, from: u32, message: Message, near: OfferId, depth: u8);

    /// Decides whether and when to [`open`] a connection that a peer has asked for.
    fn dial(&mut self, at: u32, peer: PeerId, contacts: &[Bytes]);

    fn ban(&mut self, at: u32, peer: PeerId, reason: &'static str);

    /// The prefix of a peer's address, as another peer sees it.
    fn prefix(&self, at: u32, seen_by: u32) -> Option<Prefix>;

    /// What shows that address.
    fn route(&self, at: u32, seen_by: u32) -> Route {
        Route::Direct(self.prefix(at, seen_by))
    }

    /// Sees a direct message just before its receiver does.
    fn on_message(&mut self, to: u32, from: u32, message: &Verified<Message>);

    /// Whether a direct message that is due gets through.
    fn passes(&mut self, _to: u32, _from: u32) -> bool {
        true
    }

    /// How many times a gossip message that is due reaches a running peer.
    fn times_heard(&mut self, _to: u32, _flight: &Flight) -> u32 {
        1
    }
}

/// A connection, as one of its ends knows it.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    pub peer: u32,
    /// The number of the connection. Each new connection gets a higher one.
    pub epoch: u32,
    /// When the last message sent over it arrives. Later messages arrive no earlier.
    pub last: u64,
}

/// A gossip message on its way. It is one event, which moves on from receiver to receiver.
#[derive(Debug)]
pub struct Flight {
    pub message: Verified<Message>,
    /// Its size on the wire.
    pub bytes: u32,
    /// The depth of its topic.
    pub depth: u8,
    pub published_at: u64,
    /// The time after publication at which it arrives at each remaining receiver, earliest first.
    pub arrivals: std::vec::IntoIter<(u32, u32)>,
}

impl<T> Host<T> {
    /// Its connection with `peer`.
    pub fn link(&self, peer: u32) -> Option<Link> {
        Some(self.links[self.find_link(peer).ok()?])
    }

    /// When a message to `peer` arrives that would arrive at `due` if it could overtake others.
    pub fn keep_order(&mut self, peer: u32, due: u64) -> u64 {
        let Ok(index) = self.find_link(peer) else {
            return due;
        };
        let link = &mut self.links[index];
        link.last = link.last.max(due);
        link.last
    }

    fn find_link(&self, peer: u32) -> Result<usize, usize> {
        self.links.binary_search_by_key(&peer, |link| link.peer)
    }
}

impl<T, E> Core<T, E> {
    /// Delivers a message at the time `due`, if its receiver then has the connection of this epoch.
    pub fn deliver_at(&mut self, due: u64, from: u32, link: Link, message: Verified<Message>) {
        let event = Event::Message {
            to: link.peer,
            from,
            epoch: link.epoch,
            message: Box::new(message),
        };
        self.queue.push(due, event);
    }

    /// Schedules the next arrival of a gossip message.
    pub fn spread(&mut self, flight: Box<Flight>) {
        if let Some(&(after, _)) = flight.arrivals.as_slice().first() {
            let due = flight.published_at + u64::from(after);
            self.queue.push(due.max(self.now), Event::Gossip(flight));
        }
    }
}

/// Opens a connection, and tells both ends. It replaces an earlier one.
pub fn open(model: &mut impl Model, a: u32, b: u32) {
    let core = model.core_mut();
    core.epochs += 1;
    let epoch = core.epochs;
    for (one, other) in [(a, b), (b, a)] {
        let link = Link {
            peer: other,
            epoch,
            last: core.now,
        };
        let host = core.host_mut(one);
        match host.find_link(other) {
            Ok(index) => host.links[index] = link,
            Err(index) => host.links.insert(index, link),
        }
    }
    for (one, other) in [(a, b), (b, a)] {
        let link = model.core().host(one).link(other);
        if link.is_some_and(|link| link.epoch == epoch) {
            let peer = model.core().host(other).id;
            let prefix = model.prefix(other, one);
            let route = model.route(other, one);
            handle_input(
                model,
                one,
                Input::PeerConnected {
                    peer,
                    prefix,
                    route,
                    is_compatible: true,
                },
            );
        }
    }
}

/// Tells one end that its connection of this epoch is gone. Messages on their way to it are lost.
pub fn close(model: &mut impl Model, at: u32, lost: u32, epoch: u32) {
    let host = model.core_mut().host_mut(at);
    if let Ok(index) = host.find_link(lost)
        && host.links[index].epoch == epoch
    {
        host.links.remove(index);
        let peer = model.core().host(lost).id;
        handle_input(model, at, Input::PeerDisconnected { peer });
    }
}

/// Lets a peer hear a gossip message now.
pub fn hear(model: &mut impl Model, to: u32, depth: u8, message: Verified<Message>) {
    model.core_mut().tokens += 1;
    let input = Input::GossipHeard {
        token: model.core().tokens,
        depth,
        message,
    };
    handle_input(model, to, input);
}

/// Signs the acknowledgement of a payment, and sends it to the client.
pub(super) fn acknowledge(model: &mut impl Model, at: u32, ack: PaymentAck) {
    let statements = vec![seal(&Statement::PaymentAck(ack))];
    model.send(at, ack.client, Payment { statements }.into(), Vec::new());
}

pub(super) fn receive(
    model: &mut impl Model,
    to: u32,
    from: u32,
    epoch: u32,
    message: Verified<Message>,
) {
    if !model.passes(to, from) {
        return;
    }
    let host = model.core().host(to);
    let is_meant = |link: Link| epoch == ANY_EPOCH || link.epoch == epoch;
    let is_open = host.is_up() && host.link(from).is_some_and(is_meant);
    // The sender may have taken a new identity since.
    if is_open && model.core().host(from).id == message.signer {
        model.on_message(to, from, &message);
        let from = message.signer;
        handle_input(model, to, Input::MessageReceived { from, message });
    }
}

pub(super) fn pass_on(model: &mut impl Model, mut flight: Box<Flight>) {
    if let Some((_, to)) = flight.arrivals.next()
        && model.core().host(to).is_up()
    {
        for _ in 0..model.times_heard(to, &flight) {
            hear(model, to, flight.depth, flight.message.clone());
        }
    }
    model.core_mut().spread(flight);
}
