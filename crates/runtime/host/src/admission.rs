//! The one gate through which every stream of a service or of blobs passes, in both directions.
//!
//! A service never sees a bare stream, so it cannot forget the owner's deny list. Messages of the
//! protocol do not pass here: debts with a denied peer are still settled.
//! specs/protocol/admission.md.

use futures::{AsyncRead, AsyncWrite, task::AtomicWaker};
use parking_lot::Mutex;
use pocketmesh_network::{Handle, OpenError, Stream};
use pocketmesh_types::PeerId;
use std::{
    collections::BTreeSet,
    io,
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

/// The time between two attempts while too many streams to one peer are being opened.
const REOPEN_AFTER: Duration = Duration::from_millis(10);

/// The owner has denied a peer. As an [`io::Error`], it has the kind `PermissionDenied`.
#[derive(Debug, thiserror::Error)]
#[error("you have denied {}, or the mesh has removed it: see `pocketmesh deny list`", .0.short())]
pub struct Denied(PeerId);

impl From<Denied> for io::Error {
    fn from(denied: Denied) -> Self {
        Self::new(io::ErrorKind::PermissionDenied, denied)
    }
}

/// Admits streams, and ends them when their peer is denied. Clones share all state.
#[derive(Clone, Default)]
pub struct Gate(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    denied: BTreeSet<PeerId>,
    permits: Vec<Weak<Permit>>,
}

/// The right of one stream to go on.
struct Permit {
    peer: PeerId,
    is_revoked: AtomicBool,
    /// Two tasks may wait for the two halves of a stream.
    reader: AtomicWaker,
    writer: AtomicWaker,
}

impl Gate {
    /// Replaces the denied peers. Their open streams fail from now on, also those that wait.
    pub fn set_denied(&self, denied: &BTreeSet<PeerId>) {
        let mut state = self.0.lock();
        if state.denied == *denied {
            return;
        }
        state.denied.clone_from(denied);
        for permit in state.permits.iter().filter_map(Weak::upgrade) {
            if denied.contains(&permit.peer) {
                permit.is_revoked.store(true, Ordering::Release);
                permit.reader.wake();
                permit.writer.wake();
            }
        }
    }

    /// Fails if the peer is denied now.
    pub fn check(&self, peer: PeerId) -> Result<(), Denied> {
        self.0.lock().check(peer)
    }

    /// Takes an open stream, and drops it if its peer is denied.
    pub fn admit<S>(&self, peer: PeerId, stream: S) -> Result<Admitted<S>, Denied> {
        let mut state = self.0.lock();
        state.check(peer)?;
        // Only before the list would grow, so that most streams cost no pass over it.
        if state.permits.len() == state.permits.capacity() {
            state.permits.retain(|permit| permit.strong_count() > 0);
        }
        let permit = Arc::new(Permit {
            peer,
            is_revoked: false.into(),
            reader: AtomicWaker::new(),
            writer: AtomicWaker::new(),
        });
        state.permits.push(Arc::downgrade(&permit));
        Ok(Admitted { stream, permit })
    }

    /// Opens a stream to a connected peer.
    pub async fn open(
        &self,
        network: &Handle,
        peer: PeerId,
        protocol: &'static str,
    ) -> io::Result<Admitted> {
        loop {
            self.check(peer)?;
            match network.open(peer, protocol).await {
                Ok(stream) => return Ok(self.admit(peer, stream)?),
                // The streams before this one open or time out.
                Err(OpenError::Busy) => tokio::time::sleep(REOPEN_AFTER).await,
                Err(error) => return Err(io::Error::other(error)),
            }
        }
    }
}

impl State {
    fn check(&self, peer: PeerId) -> Result<(), Denied> {
        if self.denied.contains(&peer) {
            return Err(Denied(peer));
        }
        Ok(())
    }
}

impl Permit {
    fn check(&self, half: &AtomicWaker, context: &Context<'_>) -> io::Result<()> {
        half.register(context.waker());
        if self.is_revoked.load(Ordering::Acquire) {
            return Err(Denied(self.peer).into());
        }
        Ok(())
    }
}

/// A stream that has passed the [`Gate`]. It carries bytes until its peer is denied.
pub struct Admitted<S = Stream> {
    stream: S,
    permit: Arc<Permit>,
}

impl<S> Admitted<S> {
    /// The peer at the other end.
    pub fn peer(&self) -> PeerId {
        self.permit.peer
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Admitted<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        self.permit.check(&self.permit.reader, context)?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Admitted<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.permit.check(&self.permit.writer, context)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.permit.check(&self.permit.writer, context)?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.permit.check(&self.permit.writer, context)?;
        Pin::new(&mut self.stream).poll_close(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncReadExt, AsyncWriteExt};
    use tokio_util::compat::TokioAsyncReadCompatExt;

    const DENIED: PeerId = PeerId([1; 32]);
    const OTHER: PeerId = PeerId([2; 32]);

    #[tokio::test]
    async fn a_denial_wakes_and_fails_both_halves_of_a_waiting_stream() {
        let gate = Gate::default();
        let (ours, _theirs) = tokio::io::duplex(1);
        let (mut reader, mut writer) = gate.admit(DENIED, ours.compat()).expect("admitted").split();
        let halves = [
            tokio::spawn(async move { reader.read_exact(&mut [0]).await }),
            tokio::spawn(async move { writer.write_all(b"more than fits").await }),
        ];
        tokio::task::yield_now().await;
        gate.set_denied(&[DENIED].into());
        for half in halves {
            let error = half.await.expect("no panic").expect_err("denied");
            assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        }
    }

    #[tokio::test]
    async fn a_denial_concerns_one_peer_until_it_is_lifted() {
        let gate = Gate::default();
        let mut other = gate.admit(OTHER, Vec::<u8>::new()).expect("admitted");
        gate.set_denied(&[DENIED].into());
        other.write_all(b"goes on").await.expect("written");
        assert!(gate.admit(DENIED, ()).is_err());
        gate.set_denied(&BTreeSet::new());
        assert!(gate.admit(DENIED, ()).is_ok());
    }

    #[test]
    fn closed_streams_are_forgotten() {
        let gate = Gate::default();
        for _ in 0..1000 {
            gate.admit(OTHER, ()).expect("admitted");
        }
        assert!(gate.0.lock().permits.len() < 10);
    }
}
