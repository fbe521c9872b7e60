//! Messages on a stream: a big-endian length, followed by canonical CBOR.

use crate::{Activity, Watched};
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::{io, time::Duration};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// A reliable, ordered stream of bytes in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A [`Stream`] over any transport.
pub type BoxStream = Box<dyn Stream>;

/// The size of the length that precedes each message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Width {
    /// Two bytes.
    U16,
    /// Four bytes.
    U32,
}

/// How a protocol frames its messages.
#[derive(Debug, Clone, Copy)]
pub struct Framing {
    /// Part of the wire format: both sides must agree on it.
    pub width: Width,
    /// The longest message that [`Framed::receive`] accepts.
    pub bytes_max: usize,
    /// How long a call may go without moving a byte. With `None`, the caller sets deadlines.
    pub timeout: Option<Duration>,
}

/// A stream that carries messages, and raw bytes between them.
///
/// It never reads ahead, so another protocol can take over the stream after any message. After an
/// error or a cancelled call, the position in the stream is unknown: drop it.
///
/// A message that is too long or malformed fails with [`io::ErrorKind::InvalidData`], and a silent
/// peer with [`io::ErrorKind::TimedOut`].
pub struct Framed<S = BoxStream> {
    stream: Watched<S>,
    framing: Framing,
    activity: Activity,
}

impl<S: Stream> Framed<S> {
    /// Frames a stream, or a mutable reference to one.
    pub fn new(stream: S, framing: Framing) -> Self {
        let activity = Activity::default();
        Self {
            stream: activity.watch(stream),
            framing,
            activity,
        }
    }

    /// Counts into `activity`, and goes on waiting while any of its streams moves bytes: this one may
    /// be queued behind them.
    pub fn with_activity(self, activity: Activity) -> Self {
        Self {
            stream: activity.watch(self.stream.into_inner()),
            framing: self.framing,
            activity,
        }
    }

    /// What this stream counts its bytes into.
    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Sends and flushes a message.
    pub async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let body = cbor::encode(message);
        let length = match self.framing.width {
            Width::U16 => u16::try_from(body.len()).map(|len| len.to_be_bytes().to_vec()),
            Width::U32 => u32::try_from(body.len()).map(|len| len.to_be_bytes().to_vec()),
        };
        // One write, so that the length does not travel in a packet of its own.
        let mut frame = length.map_err(|_| too_long(body.len()))?;
        frame.extend(body);
        self.write(&frame).await
    }

    /// Receives a message within the protocol's bound.
    pub async fn receive<T: Serialize + DeserializeOwned>(&mut self) -> io::Result<T> {
        self.receive_up_to(self.framing.bytes_max).await
    }

    /// Receives a message that has a bound of its own.
    pub async fn receive_up_to<T: Serialize + DeserializeOwned>(
        &mut self,
        bytes_max: usize,
    ) -> io::Result<T> {
        let timeout = self.framing.timeout;
        let len = match self.framing.width {
            Width::U16 => {
                usize::from(within(&self.activity, timeout, self.stream.read_u16()).await?)
            }
            Width::U32 => within(&self.activity, timeout, self.stream.read_u32()).await? as usize,
        };
        let body = self.read(len, bytes_max).await?;
        cbor::decode(&body, bytes_max)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    /// Sends and flushes raw bytes.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        within(
            &self.activity,
            self.framing.timeout,
            self.stream.write_all(bytes),
        )
        .await?;
        within(&self.activity, self.framing.timeout, self.stream.flush()).await
    }

    /// Receives the `len` raw bytes that the peer has announced, unless they exceed `bytes_max`.
    pub async fn read(&mut self, len: usize, bytes_max: usize) -> io::Result<Vec<u8>> {
        if len > bytes_max {
            return Err(too_long(len));
        }
        let mut bytes = vec![0; len];
        within(
            &self.activity,
            self.framing.timeout,
            self.stream.read_exact(&mut bytes),
        )
        .await?;
        Ok(bytes)
    }

    /// Ends the stream in order. Merely dropping it may discard the last message.
    pub async fn close(mut self) -> io::Result<()> {
        within(&self.activity, self.framing.timeout, self.stream.shutdown()).await
    }

    /// The stream itself, without bound or timeout.
    pub fn get_mut(&mut self) -> &mut S {
        self.stream.get_mut()
    }

    /// Hands the rest of the stream to another protocol.
    pub fn into_inner(self) -> S {
        self.stream.into_inner()
    }
}

async fn within<T>(
    activity: &Activity,
    timeout: Option<Duration>,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    match timeout {
        Some(timeout) => activity.unless_stalled(timeout, step).await?,
        None => step.await,
    }
}

fn too_long(len: usize) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("a message of {len} bytes is too long"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{DuplexStream, duplex};

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn pair(width: Width) -> (Framed<DuplexStream>, DuplexStream) {
        let (ours, theirs) = duplex(64);
        let framing = Framing {
            width,
            bytes_max: 3,
            timeout: Some(TIMEOUT),
        };
        (Framed::new(ours, framing), theirs)
    }

    #[tokio::test]
    async fn a_frame_is_its_length_and_cbor_and_nothing_beyond_it_is_read() {
        for (width, frame) in [
            (Width::U16, "\0\x03\x62hi"),
            (Width::U32, "\0\0\0\x03\x62hi"),
        ] {
            let (mut ours, mut theirs) = pair(width);
            theirs
                .write_all(format!("{frame}!").as_bytes())
                .await
                .unwrap();
            assert_eq!(ours.receive::<String>().await.unwrap(), "hi");
            assert_eq!(ours.get_mut().read_u8().await.unwrap(), b'!');

            ours.send(&"hi").await.unwrap();
            ours.close().await.unwrap();
            let mut sent = String::new();
            theirs.read_to_string(&mut sent).await.unwrap();
            assert_eq!(sent, frame);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn long_malformed_and_stalled_frames_fail() {
        for (bytes, kind) in [
            ("\0\x04", io::ErrorKind::InvalidData),
            ("\0\x01\x62", io::ErrorKind::InvalidData),
            ("\0\x03\x62", io::ErrorKind::TimedOut),
            ("", io::ErrorKind::TimedOut),
        ] {
            let (mut ours, mut theirs) = pair(Width::U16);
            theirs.write_all(bytes.as_bytes()).await.unwrap();
            assert_eq!(ours.receive::<String>().await.unwrap_err().kind(), kind);
        }
    }

    #[tokio::test]
    async fn a_message_whose_length_does_not_fit_is_not_sent() {
        let (mut ours, _theirs) = pair(Width::U16);
        let error = ours.send(&"x".repeat(1 << 16)).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }

    #[tokio::test(start_paused = true)]
    async fn any_byte_is_a_sign_of_life() {
        let (mut ours, mut theirs) = pair(Width::U32);
        tokio::spawn(async move {
            for _ in 0..4 {
                tokio::time::sleep(TIMEOUT / 2).await;
                theirs.write_all(&[1]).await.unwrap();
            }
        });
        assert_eq!(ours.read(4, 4).await.unwrap(), [1; 4]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_may_wait_behind_the_bytes_of_another_stream() {
        let activity = Activity::default();
        let (ours, mut theirs) = pair(Width::U16);
        let mut ours = ours.with_activity(activity.clone());
        let other = activity.clone();
        tokio::spawn(async move {
            for _ in 0..4 {
                tokio::time::sleep(TIMEOUT / 2).await;
                other.note(1);
            }
            theirs.write_all(b"\0\x03\x62hi").await.unwrap();
        });
        assert_eq!(ours.receive::<String>().await.unwrap(), "hi");
        assert_eq!(activity.bytes(), 9);
    }
}
