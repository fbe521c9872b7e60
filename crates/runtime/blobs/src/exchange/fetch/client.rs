//! The client side of one stream to a provider. It sends requests and reads answers, and checks the
//! frames but not the data.

use super::{Fault, Options};
use crate::{
    Line,
    buffers::{Buffer, Buffers},
    exchange::frames::{ANSWER_BYTES, Answer, Mode, Request},
    store::response::Selection,
    tree,
};
use futures::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use pocketmesh_io::Activity;
use pocketmesh_types::{BlobId, Output, PeerId};
use std::io;

/// The answer of a provider. The length in it matches the one wanted, or the bound if the length is
/// unknown.
#[derive(Debug)]
pub enum Reply {
    /// The requested groups, not verified yet, and the length of the blob.
    Given { len: u64, encoded: Buffer },
    /// The parts that the provider has, one bit each.
    Held { parts: Vec<u8> },
    /// The peer to which the provider has handed the part.
    Elsewhere(PeerId),
}

/// The blob that is requested over a stream.
#[derive(Debug, Clone)]
pub struct Subject {
    pub id: BlobId,
    pub len: Option<u64>,
    pub max_bytes: u64,
    /// Counts its data as it arrives.
    pub activity: Activity,
}

/// Sends requests and reads their answers, in the same order.
#[derive(Debug)]
pub struct Client<S> {
    stream: S,
    /// The blob of the next request, and of the next answer.
    pub subject: Subject,
    options: Options,
    line: Line,
    buffers: Buffers,
    /// Whether the provider has answered at least once on this stream.
    pub answered: bool,
    /// The buffer of an answer that broke off. Its first groups may be whole.
    pub remains: Option<Buffer>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    pub fn new(
        stream: S,
        subject: Subject,
        options: Options,
        line: Line,
        buffers: Buffers,
    ) -> Self {
        Self {
            stream,
            subject,
            options,
            line,
            buffers,
            answered: false,
            remains: None,
        }
    }

    /// Returns the stream for reuse. Call this only when every answer has been read.
    pub fn into_stream(self) -> S {
        self.stream
    }

    pub async fn request(&mut self, selection: Selection, mode: Mode) -> Result<(), Fault> {
        let request = Request {
            id: self.subject.id,
            max_bytes: self.bound(),
            selection,
            mode,
        };
        self.write(&request.encode()).await
    }

    /// Requests the same of several blobs, in one write.
    pub async fn request_each(
        &mut self,
        blobs: &[Output],
        selection: Selection,
        mode: Mode,
    ) -> Result<(), Fault> {
        let request = |blob: &Output| Request {
            id: blob.id,
            max_bytes: blob.len,
            selection,
            mode,
        };
        let bytes = Vec::from_iter(blobs.iter().flat_map(|blob| request(blob).encode()));
        self.write(&bytes).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let writing = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        };
        outcome(self.line.while_moving(self.options.patience, writing).await)
    }

    /// Reads the answer to the oldest pending request, which was `selection`.
    pub async fn answer(&mut self, selection: Selection) -> Result<Reply, Fault> {
        let mut bytes = [0; ANSWER_BYTES];
        self.read_header(&mut bytes).await?;
        self.answered = true;
        let answer = Answer::decode(&bytes).ok_or(Fault::Malformed)?;
        match answer {
            Answer::NotHere => Err(Fault::NotHere),
            Answer::Given(len)
            | Answer::Held(len)
            | Answer::TooLong(len)
            | Answer::Elsewhere(len)
                if !self.fits(len) =>
            {
                Err(self.wrong_length(len))
            }
            Answer::TooLong(_) => Err(Fault::Malformed),
            Answer::Given(len) => {
                let groups = selection.groups(len).ok_or(Fault::Malformed)?;
                let mut encoded = self.buffers.take(tree::encoded_bytes(len, &groups));
                if let Err(fault) = self.read_data(&mut encoded).await {
                    self.remains = Some(encoded);
                    return Err(fault);
                }
                Ok(Reply::Given { len, encoded })
            }
            Answer::Held(len) => {
                let mut parts = vec![0; tree::parts_of(len).div_ceil(8) as usize];
                self.read(&mut parts).await?;
                Ok(Reply::Held { parts })
            }
            Answer::Elsewhere(_) => {
                let mut peer = [0; 32];
                self.read(&mut peer).await?;
                Ok(Reply::Elsewhere(PeerId(peer)))
            }
        }
    }

    /// We give up sooner on a provider that has never sent anything.
    async fn read_header(&mut self, bytes: &mut [u8]) -> Result<(), Fault> {
        let activity = self.line.activity().clone();
        if self.answered || activity.bytes() > 0 {
            return self.read(bytes).await;
        }
        let silence = self.options.silence;
        let read = activity.unless_stalled(silence, self.read(bytes)).await;
        read.unwrap_or(Err(Fault::Unresponsive))
    }

    async fn read(&mut self, bytes: &mut [u8]) -> Result<(), Fault> {
        let reading = self.stream.read_exact(bytes);
        outcome(self.line.while_moving(self.options.patience, reading).await)
    }

    async fn read_data(&mut self, data: &mut [u8]) -> Result<(), Fault> {
        let stream = self.line.activity().watch(&mut self.stream);
        let mut stream = self.subject.activity.watch(stream);
        let reading = stream.read_exact(data);
        outcome(self.line.while_moving(self.options.patience, reading).await)
    }

    /// The greatest length that an answer may announce.
    fn bound(&self) -> u64 {
        self.subject
            .len
            .unwrap_or(self.subject.max_bytes)
            .min(self.subject.max_bytes)
    }

    fn fits(&self, len: u64) -> bool {
        len <= self.bound() && self.subject.len.is_none_or(|wanted| wanted == len)
    }

    fn wrong_length(&self, announced: u64) -> Fault {
        match self.subject.len {
            Some(wanted) => Fault::WrongLength { announced, wanted },
            None => Fault::TooLong {
                len: announced,
                max_bytes: self.subject.max_bytes,
            },
        }
    }
}

/// The outer error is that of the timeout, and the inner one that of the stream.
fn outcome(step: io::Result<io::Result<()>>) -> Result<(), Fault> {
    step.map_err(|_| Fault::Stalled)?
        .map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => Fault::CutShort,
            _ => Fault::Stream(error),
        })
}
