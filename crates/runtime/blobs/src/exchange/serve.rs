//! The server side of an exchange.

use super::{
    STEP_BYTES,
    frames::{Answer, Mode, REQUEST_BYTES, Request},
    uplink::{Recipient, Uplink},
};
use crate::{InPlace, Store, offload::blocking, store::response::Response, tree::PART_GROUPS};
use futures::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufWriter};
use pocketmesh_io::Activity;
use pocketmesh_types::{BlobId, PeerId};
use std::{io, sync::Arc, time::Duration};

/// A stream without requests holds one of a few places, so it ends sooner than a stalled one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
const PACKET_BYTES: usize = 1200;

/// The blobs that are served on a stream.
#[derive(Debug, Clone)]
pub enum Content {
    Stored(Store),
    InPlace(InPlace),
}

impl From<&Store> for Content {
    fn from(store: &Store) -> Self {
        Self::Stored(store.clone())
    }
}

impl Content {
    fn len(&self, id: BlobId) -> Option<u64> {
        match self {
            Self::Stored(store) => store.len(id),
            Self::InPlace(files) => files.len(id),
        }
    }

    /// Blocks.
    fn respond(&self, request: Request) -> io::Result<Response> {
        let Request {
            id,
            max_bytes,
            selection,
            mode,
        } = request;
        match self {
            Self::Stored(store) if mode == Mode::Direct => {
                store.respond_to_waiting(id, max_bytes, selection)
            }
            Self::Stored(store) => store.respond(id, max_bytes, selection),
            Self::InPlace(files) => files.respond(id, max_bytes, selection),
        }
    }
}

/// What was sent over a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Served {
    /// Answered requests, including refused ones.
    pub requests: u64,
    /// Bytes sent of blobs and their hashes.
    pub bytes: u64,
}

/// Why serving a stream failed. The caller must drop the stream.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("the peer sent an invalid blob request")]
    Malformed,
    /// The peer neither completes its request nor takes any data.
    #[error("the peer stalled")]
    Stalled,
    #[error("the stream to the peer broke: {0}")]
    Stream(io::Error),
    #[error("failed to read a requested blob: {0}")]
    Disk(#[source] io::Error),
}

/// Answers the requests of a peer until it closes the stream or leaves it idle.
///
/// `authorise` decides about each blob; a refusal looks to the peer as if the blob were not here.
/// It may also put the blob into the store.
///
/// An answer fails if the peer takes no byte for `patience`, on any stream. While one answer is
/// being sent the next is read from disk, so two parts are held in memory.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin, F: Future<Output = bool>>(
    stream: &mut S,
    peer: PeerId,
    content: impl Into<Content>,
    uplink: &Uplink,
    authorise: impl Fn(BlobId) -> F,
    patience: Duration,
) -> Result<Served, ServeError> {
    let server = Server {
        peer,
        content: content.into(),
        uplink,
        recipient: uplink.recipient(peer),
        authorise,
        patience,
        stream: Activity::default(),
    };
    let (mut reader, writer) = server.stream.watch(stream).split();
    let mut writer = server.recipient.activity.watch(writer);
    let mut served = Served::default();
    let mut next = server.prepare(&mut reader).await?;
    let mut last = None;
    while let Some((id, response)) = next {
        // A large blob takes thousands of requests.
        if last.replace(id) != Some(id) {
            let is_refused = matches!(response, Response::NotHere);
            tracing::debug!(blob = %id.short(), is_refused, "asked for a blob");
        }
        served.requests += 1;
        let sending = server.send(&mut writer, id, response);
        let (sent, following) = futures::try_join!(sending, server.prepare(&mut reader))?;
        served.bytes += sent;
        next = following;
    }
    Ok(served)
}

/// The server of one stream.
struct Server<'a, A> {
    peer: PeerId,
    content: Content,
    uplink: &'a Uplink,
    recipient: Arc<Recipient>,
    authorise: A,
    patience: Duration,
    /// What moves on this stream.
    stream: Activity,
}

impl<A: Fn(BlobId) -> F, F: Future<Output = bool>> Server<'_, A> {
    /// Reads a request and prepares the answer. `None` if the peer sends no more requests.
    async fn prepare(
        &self,
        reader: &mut (impl AsyncRead + Unpin),
    ) -> Result<Option<(BlobId, Response)>, ServeError> {
        let Some(request) = self.next_request(reader).await? else {
            return Ok(None);
        };
        let response = self.respond(request).await.map_err(ServeError::Disk)?;
        Ok(Some((request.id, response)))
    }

    async fn next_request(
        &self,
        reader: &mut (impl AsyncRead + Unpin),
    ) -> Result<Option<Request>, ServeError> {
        let mut bytes = [0; REQUEST_BYTES];
        // A timeout between requests ends an idle stream. A timeout within a request is a fault.
        let idle_timeout = self.patience.min(IDLE_TIMEOUT);
        let first = self
            .stream
            .unless_stalled(idle_timeout, reader.read(&mut bytes));
        let count = first.await.unwrap_or(Ok(0)).map_err(ServeError::Stream)?;
        if count == 0 {
            return Ok(None);
        }
        let rest = reader.read_exact(&mut bytes[count..]);
        match self.stream.unless_stalled(self.patience, rest).await {
            Ok(Ok(())) => Request::decode(&bytes)
                .map(Some)
                .ok_or(ServeError::Malformed),
            Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(ServeError::Malformed)
            }
            Ok(Err(error)) => Err(ServeError::Stream(error)),
            Err(_) => Err(ServeError::Stalled),
        }
    }

    async fn respond(&self, request: Request) -> io::Result<Response> {
        let Request {
            id,
            max_bytes,
            selection,
            mode,
        } = request;
        if !(self.authorise)(id).await {
            return Ok(Response::NotHere);
        }
        if mode != Mode::Plain
            && let Some(len) = self.content.len(id).filter(|&len| len <= max_bytes)
            && let Some(groups) = selection.groups(len)
        {
            let part = groups.start / PART_GROUPS;
            let peer = self.uplink.taker(id, part, self.peer, mode == Mode::Direct);
            if peer != self.peer {
                return Ok(Response::Elsewhere { len, peer });
            }
        }
        let content = self.content.clone();
        blocking(move || content.respond(request)).await?
    }

    /// Sends one answer, and returns the length of its body.
    async fn send(
        &self,
        writer: &mut (impl AsyncWrite + Unpin),
        id: BlobId,
        response: Response,
    ) -> Result<u64, ServeError> {
        let (answer, body): (_, &[u8]) = match &response {
            Response::Given { len, encoded } => (Answer::Given(*len), encoded),
            Response::Held { len, parts } => (Answer::Held(*len), parts),
            Response::Elsewhere { len, peer } => (Answer::Elsewhere(*len), &peer.0),
            Response::TooLong(len) => (Answer::TooLong(*len), &[]),
            Response::NotHere => (Answer::NotHere, &[]),
        };
        // A short answer leaves in one packet, and a long one is not copied.
        let mut writer = BufWriter::with_capacity(PACKET_BYTES, writer);
        self.unless_stalled(writer.write_all(&answer.encode()))
            .await?;
        if body.len() > PACKET_BYTES {
            // The body may wait for the uplink, and the header shows that we are alive.
            self.unless_stalled(writer.flush()).await?;
        }
        let writer = self.uplink.activity().watch(writer);
        let mut writer = self.uplink.activity_of(id).watch(writer);
        for step in body.chunks(STEP_BYTES) {
            self.uplink.take(&self.recipient, step.len()).await;
            self.unless_stalled(writer.write_all(step)).await?;
        }
        self.unless_stalled(writer.flush()).await?;
        Ok(body.len() as u64)
    }

    async fn unless_stalled(
        &self,
        write: impl Future<Output = io::Result<()>>,
    ) -> Result<(), ServeError> {
        let written = self
            .recipient
            .activity
            .unless_stalled(self.patience, write)
            .await;
        written
            .map_err(|_| ServeError::Stalled)?
            .map_err(ServeError::Stream)
    }
}
