//! Wraps a connection, so that each of its streams passes the meters, and fails when it closes.
//!
//! Yamux does not wake the streams of a connection that we close ourselves, and waits for a dead
//! peer to take its last bytes.

use super::{
    Meters,
    negotiation::Negotiation,
    pacer::{Pacer, Queue},
    pulse::{Pulse, Pulses},
    relayed::{Remote, Role},
    scheduler::{Prioritised, Scheduler, Writer},
};
use crate::{address, uplink::Distance};
use futures::{
    AsyncRead, AsyncWrite, FutureExt,
    channel::oneshot,
    future::{FusedFuture, Shared},
};
use libp2p::core::{
    ConnectedPoint,
    muxing::{StreamMuxer, StreamMuxerEvent, StreamMuxerExt},
};
use pocketmesh_types::{Direction, PeerId, Prefix};
use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::time::{Instant, Sleep, sleep, sleep_until};

/// How often a circuit that waits for a payment looks whether it has arrived.
const PAYMENT_POLL: Duration = Duration::from_millis(50);
/// How long it waits before it breaks. A payment takes a round trip and two syncs.
const PAYMENT_PATIENCE: Duration = Duration::from_secs(10);

/// Time for a peer to take our last bytes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A connection of any transport.
pub(crate) trait Carrier:
    StreamMuxer<Substream: Prioritised + Send + 'static, Error = io::Error> + Unpin + Send + 'static
{
    fn pulse(&self) -> &Pulse;
}

/// A connection whose streams are scheduled, counted and limited.
pub(crate) struct Metered<C: Carrier> {
    inner: C,
    scheduler: Scheduler,
    distance: Distance,
    pulses: Arc<Pulses>,
    meters: Arc<Meters>,
    remote: Remote,
    /// Set when we can carry no more circuits to this peer. The connection then fails, which is the
    /// only way to end its reservation, and the peer looks for another relay.
    is_exhausted: Arc<AtomicBool>,
    /// Dropping it completes `closed`.
    open: Option<oneshot::Sender<()>>,
    closed: Closed,
    close_timeout: Option<Pin<Box<Sleep>>>,
}

type Closed = Shared<oneshot::Receiver<()>>;

impl<C: Carrier> Metered<C> {
    pub(crate) fn new(
        inner: C,
        mut meters: Arc<Meters>,
        peer: PeerId,
        owner: Option<Prefix>,
        endpoint: &ConnectedPoint,
    ) -> Self {
        let pulses = Arc::clone(&meters.pulses);
        pulses.offer(peer, endpoint, inner.pulse().clone());
        // The bytes of a circuit are counted on the connection with its relay.
        if endpoint.is_relayed() {
            meters = Meters::new(Arc::clone(&meters.transfers));
        }
        let address = endpoint.get_remote_address();
        let distance = address::direct_ip(address).map_or(Distance::Internet, Distance::to);
        let prefix = owner.or(address::prefix(address));
        let remote = Remote { peer, prefix };
        let (open, closed) = oneshot::channel();
        Self {
            inner,
            scheduler: Scheduler::new(distance),
            distance,
            pulses,
            meters,
            remote,
            is_exhausted: Arc::default(),
            open: Some(open),
            closed: closed.shared(),
            close_timeout: None,
        }
    }

    fn wrap(&self, inner: C::Substream, direction: Direction) -> Stream<C::Substream> {
        Stream {
            inner,
            writer: self.scheduler.writer(),
            negotiation: Some(Negotiation::default()),
            account: Account {
                meters: Arc::clone(&self.meters),
                remote: self.remote,
                distance: self.distance,
                role: None,
                is_transfer: false,
                direction,
                is_exhausted: Arc::clone(&self.is_exhausted),
            },
            reading: Half::new(|meters| &meters.download, self.closed.clone()),
            writing: Half::new(|meters| &meters.upload, self.closed.clone()),
        }
    }
}

impl<C: Carrier> Drop for Metered<C> {
    fn drop(&mut self) {
        self.pulses.withdraw(self.inner.pulse());
    }
}

impl<C: Carrier> StreamMuxer for Metered<C> {
    type Substream = Stream<C::Substream>;
    type Error = io::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Self::Substream>> {
        let opened = self.inner.poll_inbound_unpin(cx);
        opened.map_ok(|stream| self.wrap(stream, Direction::Inbound))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Self::Substream>> {
        let opened = self.inner.poll_outbound_unpin(cx);
        opened.map_ok(|stream| self.wrap(stream, Direction::Outbound))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open = None;
        self.pulses.withdraw(self.inner.pulse());
        let timeout = self
            .close_timeout
            .get_or_insert_with(|| Box::pin(sleep(CLOSE_TIMEOUT)));
        if timeout.poll_unpin(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.inner.poll_close_unpin(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        if self.is_exhausted.load(Ordering::Relaxed) {
            return Poll::Ready(Err(io::ErrorKind::QuotaExceeded.into()));
        }
        self.inner.poll_unpin(cx)
    }
}

/// A stream of a [`Metered`] connection.
pub(crate) struct Stream<S> {
    inner: S,
    writer: Writer,
    /// `None` once the protocol is known.
    negotiation: Option<Negotiation>,
    account: Account,
    reading: Half,
    writing: Half,
}

/// Where the bytes of a stream are counted.
struct Account {
    meters: Arc<Meters>,
    remote: Remote,
    distance: Distance,
    /// `None` unless the stream belongs to the relay protocol.
    role: Option<Role>,
    is_transfer: bool,
    direction: Direction,
    is_exhausted: Arc<AtomicBool>,
}

impl Account {
    fn on_protocol(&mut self, protocol: &[u8]) {
        let Meters {
            relayed, transfers, ..
        } = &*self.meters;
        self.role = relayed.on_stream(self.remote.peer, protocol, self.direction);
        self.is_transfer = transfers.watches(protocol);
    }

    /// Whether the owner's lists forbid this stream.
    fn is_refused(&self) -> bool {
        match self.role {
            Some(Role::Relay) => self.meters.relayed.refuses_client(&self.remote.peer),
            Some(Role::Client) => self.meters.relayed.is_denied(&self.remote.peer),
            None => false,
        }
    }

    fn queue(&self) -> Queue {
        match (self.distance, self.role) {
            (Distance::Home, _) => Queue::Exempt,
            (_, Some(Role::Relay)) => Queue::Relayed,
            _ => Queue::Own,
        }
    }
}

/// The reading or the writing half of a stream.
struct Half {
    pacer: fn(&Meters) -> &Pacer,
    pause: Option<Pin<Box<Sleep>>>,
    unpaid_since: Option<Instant>,
    closed: Closed,
}

impl Half {
    fn new(pacer: fn(&Meters) -> &Pacer, closed: Closed) -> Self {
        Self {
            pacer,
            pause: None,
            unpaid_since: None,
            closed,
        }
    }

    /// Waits until this half may move bytes. Returns how many, at most `wanted`.
    fn poll_turn(
        &mut self,
        cx: &mut Context<'_>,
        account: &Account,
        wanted: usize,
    ) -> Poll<io::Result<usize>> {
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.poll_unpin(cx));
                self.pause = None;
            }
            if account.is_refused() {
                return Poll::Ready(Err(io::ErrorKind::PermissionDenied.into()));
            }
            let allowance = match account.role {
                Some(Role::Relay) => account.meters.relayed.allowance(account.remote),
                _ => Some(u64::MAX),
            };
            match allowance {
                Some(0) if self.still_waits() => self.pause = Some(Box::pin(sleep(PAYMENT_POLL))),
                Some(0) | None => {
                    let has_reserved = account.direction == Direction::Outbound;
                    account
                        .is_exhausted
                        .fetch_or(has_reserved, Ordering::Relaxed);
                    return Poll::Ready(Err(io::ErrorKind::QuotaExceeded.into()));
                }
                Some(bytes) => {
                    self.unpaid_since = None;
                    let pacer = (self.pacer)(&account.meters);
                    let turn = pacer.turn(bytes.min(wanted as u64), account.queue());
                    return Poll::Ready(Ok(turn as usize));
                }
            }
        }
    }

    /// Turns waiting into an error if the connection is closed.
    fn unless_closed(
        &mut self,
        cx: &mut Context<'_>,
        moved: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if moved.is_pending()
            && (self.closed.is_terminated() || self.closed.poll_unpin(cx).is_ready())
        {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        moved
    }

    fn still_waits(&mut self) -> bool {
        self.unpaid_since.get_or_insert_with(Instant::now).elapsed() < PAYMENT_PATIENCE
    }

    fn count(&mut self, account: &Account, bytes: usize) {
        let is_relayed = account.role == Some(Role::Relay);
        let next_turn =
            (self.pacer)(&account.meters).charge(bytes as u64, account.queue(), Instant::now());
        self.pause = next_turn.map(|at| Box::pin(sleep_until(at)));
        if account.is_transfer || is_relayed {
            account
                .meters
                .transfers
                .note(account.remote.peer, bytes as u64);
        }
        if let Some(role) = account.role {
            account
                .meters
                .relayed
                .count(account.remote, role, bytes as u64);
        }
    }
}

impl<S: Prioritised> AsyncRead for Stream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let most = ready!(this.reading.poll_turn(cx, &this.account, buffer.len()))?;
        let read = Pin::new(&mut this.inner).poll_read(cx, &mut buffer[..most]);
        let read = ready!(this.reading.unless_closed(cx, read))?;
        this.reading.count(&this.account, read);
        Poll::Ready(Ok(read))
    }
}

impl<S: Prioritised> AsyncWrite for Stream<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let most = ready!(this.writing.poll_turn(cx, &this.account, bytes.len()))?;
        let written = this
            .writer
            .poll_write(cx, &bytes[..most], |cx, bytes, priority| {
                this.inner.set_priority(priority);
                Pin::new(&mut this.inner).poll_write(cx, bytes)
            });
        let written = ready!(this.writing.unless_closed(cx, written))?;
        this.writing.count(&this.account, written);
        if let Some(negotiation) = &mut this.negotiation
            && let Some(protocol) = negotiation.feed(&bytes[..written])
        {
            this.account.on_protocol(&protocol);
            if this.account.is_transfer || this.account.role.is_some() {
                this.writer.mark_as_bulk();
                this.inner.mark_as_bulk();
            }
            this.negotiation = None;
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}
