//! Polls the handler of a protocol only when something has happened to it.
//!
//! libp2p runs the handlers of all protocols of a connection in one task, and polls each whenever
//! any is woken. Most of them wait for minutes, while gossip wakes the task for every copy of every
//! offer.
//!
//! Before you wrap a handler, check that it registers a waker for all work that it leaves pending.

use crate::forward::forward;
use futures::task::AtomicWaker;
use libp2p::{
    Multiaddr, PeerId,
    core::Endpoint,
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId,
        NetworkBehaviour, SubstreamProtocol, THandlerInEvent, ToSwarm, handler::ConnectionEvent,
    },
};
use std::{
    ops::{Deref, DerefMut},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

/// The behaviour `B`, with lazy [handlers](Handler).
pub(crate) struct Lazy<B>(pub(crate) B);

impl<B> Deref for Lazy<B> {
    type Target = B;

    fn deref(&self) -> &B {
        &self.0
    }
}

impl<B> DerefMut for Lazy<B> {
    fn deref_mut(&mut self) -> &mut B {
        &mut self.0
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for Lazy<B> {
    type ConnectionHandler = Handler<B::ConnectionHandler>;
    type ToSwarm = B::ToSwarm;

    forward!(0: pending_inbound, established(Handler::new), swarm_event, handler_event);

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        self.0
            .handle_pending_outbound_connection(connection, peer, addresses, role)
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<B::ToSwarm, THandlerInEvent<Self>>> {
        self.0.poll(cx)
    }
}

/// The handler `H`, with a waker of its own.
pub(crate) struct Handler<H> {
    inner: H,
    /// Whether `inner` is new, or has received or returned an event since it was last pending.
    is_active: bool,
    signal: Arc<Signal>,
}

/// Notes a wake-up, and passes it on to the task of the connection.
#[derive(Default)]
struct Signal {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl<H> Handler<H> {
    fn new(inner: H) -> Self {
        Self {
            inner,
            is_active: true,
            signal: Arc::default(),
        }
    }
}

impl<H: ConnectionHandler> ConnectionHandler for Handler<H> {
    type FromBehaviour = H::FromBehaviour;
    type ToBehaviour = H::ToBehaviour;
    type InboundProtocol = H::InboundProtocol;
    type OutboundProtocol = H::OutboundProtocol;
    type InboundOpenInfo = H::InboundOpenInfo;
    type OutboundOpenInfo = H::OutboundOpenInfo;

    fn listen_protocol(&self) -> SubstreamProtocol<H::InboundProtocol, H::InboundOpenInfo> {
        self.inner.listen_protocol()
    }

    fn connection_keep_alive(&self) -> bool {
        self.inner.connection_keep_alive()
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<H::OutboundProtocol, H::OutboundOpenInfo, H::ToBehaviour>>
    {
        // In this order, a wake-up is either seen here or reaches the task.
        self.signal.task.register(cx.waker());
        if !self.signal.is_woken.swap(false, Ordering::AcqRel) && !self.is_active {
            return Poll::Pending;
        }
        let waker = Waker::from(Arc::clone(&self.signal));
        let cx = &mut Context::from_waker(&waker);
        let event = match self.inner.poll(cx) {
            // Having answered a ping, libp2p-ping 0.48 waits for the next only if polled again.
            Poll::Pending => self.inner.poll(cx),
            event => event,
        };
        self.is_active = event.is_ready();
        event
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<Option<H::ToBehaviour>> {
        self.inner.poll_close(cx)
    }

    fn on_behaviour_event(&mut self, event: H::FromBehaviour) {
        self.is_active = true;
        self.inner.on_behaviour_event(event);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<
            '_,
            H::InboundProtocol,
            H::OutboundProtocol,
            H::InboundOpenInfo,
            H::OutboundOpenInfo,
        >,
    ) {
        self.is_active = true;
        self.inner.on_connection_event(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libp2p::{core::upgrade::DeniedUpgrade, swarm::handler::AddressChange};

    /// Returns as many events as it is asked for.
    #[derive(Default)]
    struct Counter {
        polls: usize,
        events: usize,
        waker: Option<Waker>,
    }

    impl ConnectionHandler for Counter {
        type FromBehaviour = usize;
        type ToBehaviour = ();
        type InboundProtocol = DeniedUpgrade;
        type OutboundProtocol = DeniedUpgrade;
        type InboundOpenInfo = ();
        type OutboundOpenInfo = ();

        fn listen_protocol(&self) -> SubstreamProtocol<DeniedUpgrade> {
            SubstreamProtocol::new(DeniedUpgrade, ())
        }

        fn poll(
            &mut self,
            cx: &mut Context<'_>,
        ) -> Poll<ConnectionHandlerEvent<DeniedUpgrade, (), ()>> {
            self.polls += 1;
            if self.events == 0 {
                self.waker = Some(cx.waker().clone());
                return Poll::Pending;
            }
            self.events -= 1;
            Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(()))
        }

        fn on_behaviour_event(&mut self, events: usize) {
            self.events += events;
        }

        fn on_connection_event(&mut self, _: ConnectionEvent<'_, DeniedUpgrade, DeniedUpgrade>) {}
    }

    /// Polls ten times from a new task. Returns how many polls got through, and that task.
    fn poll(handler: &mut Handler<Counter>) -> (usize, Arc<Signal>) {
        let task = Arc::<Signal>::default();
        let waker = Waker::from(Arc::clone(&task));
        for _ in 0..10 {
            let _ = handler.poll(&mut Context::from_waker(&waker));
        }
        (std::mem::take(&mut handler.inner.polls), task)
    }

    #[test]
    fn a_handler_is_polled_after_each_event_until_it_is_pending_twice() {
        let mut handler = Handler::new(Counter::default());
        assert_eq!([poll(&mut handler).0, poll(&mut handler).0], [2, 0]);
        handler.on_behaviour_event(3);
        assert_eq!(poll(&mut handler).0, 3 + 2);
        let new_address = &Multiaddr::empty();
        handler.on_connection_event(ConnectionEvent::AddressChange(AddressChange {
            new_address,
        }));
        assert_eq!(poll(&mut handler).0, 2);
    }

    #[test]
    fn a_wake_up_reaches_the_latest_task_and_then_the_handler() {
        let mut handler = Handler::new(Counter::default());
        let tasks = [poll(&mut handler).1, poll(&mut handler).1];
        handler.inner.waker.take().expect("it waits").wake();
        let woken = tasks.map(|task| task.is_woken.load(Ordering::Acquire));
        assert_eq!((woken, poll(&mut handler).0), ([false, true], 2));
    }
}
