//! Delivers the answer of a call over one stream after another. specs/protocol/sharing.md §2.
//!
//! A holder cannot tell a closed stream from a broken one. So only a byte from the asker ends a call.

use crate::message::{Call, INPUT_BYTES_MAX, RESUME_WITHIN, Refusal, Reply, input_bytes_max};
use crate::progress::{Form, Progress, Reported};
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use pocketmesh_io::Framed;
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, io};
use tokio::io::AsyncReadExt;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::time::timeout;

/// The memory for all inputs that are longer than a question's.
const LARGE_INPUTS_BYTES_MAX: usize = 64 << 20;

/// A new stream, and how much of the output its asker has.
type Resumed = (Framed, usize);

/// The calls under way.
pub struct Calls {
    open: Mutex<Open>,
    room: Semaphore,
}

#[derive(Default)]
struct Open {
    last_number: u64,
    by_number: BTreeMap<(PeerId, u64), mpsc::Sender<Resumed>>,
}

/// Dropping it frees the memory for another one.
pub struct Input<'a> {
    pub text: String,
    _room: Option<SemaphorePermit<'a>>,
}

/// Dropping it forgets the call.
struct Registered<'a> {
    calls: &'a Calls,
    key: (PeerId, u64),
    resumed: mpsc::Receiver<Resumed>,
}

impl Default for Calls {
    fn default() -> Self {
        Self {
            open: Mutex::default(),
            room: Semaphore::new(LARGE_INPUTS_BYTES_MAX),
        }
    }
}

impl Calls {
    /// Reads the input of a call. `None` if there is no memory for it just now.
    pub async fn read(&self, call: &Call, stream: &mut Framed) -> io::Result<Option<Input<'_>>> {
        let len = call.input_len as usize;
        let _room = match len {
            ..=INPUT_BYTES_MAX => None,
            _ => match self.room.try_acquire_many(call.input_len) {
                Ok(room) => Some(room),
                Err(_) => return Ok(None),
            },
        };
        let bytes = stream.read(len, input_bytes_max(call.route)).await?;
        let text = String::from_utf8(bytes).map_err(|_| io::ErrorKind::InvalidData)?;
        Ok(Some(Input { text, _room }))
    }

    /// Sends the output and then the `last` reply, until the asker has both or stays away.
    pub async fn deliver(
        &self,
        asker: PeerId,
        mut stream: Framed,
        progress: &Progress,
        last: Shared<BoxFuture<'_, Reply>>,
    ) -> io::Result<()> {
        let mut call = self.register(asker);
        stream.send(&Reply::Accepted(call.key.1)).await?;
        let mut offset = 0;
        loop {
            // The asker may notice first that the stream has broken.
            let resumed = tokio::select! {
                resumed = call.resumed.recv() => resumed,
                sent = send(stream, offset, progress, last.clone()) => {
                    let Err(error) = sent else { return Ok(()) };
                    tracing::debug!(%asker, %error, "an answer waits for its asker to return");
                    timeout(RESUME_WITHIN, call.resumed.recv()).await?
                }
            };
            (stream, offset) = resumed.expect("the list of calls has the sender");
        }
    }

    /// Hands a stream to the call that it continues.
    pub async fn resume(&self, call: (PeerId, u64), stream: Framed, offset: u32) -> io::Result<()> {
        let sender = self.open.lock().by_number.get(&call).cloned();
        let resumed = (stream, offset as usize);
        let unsent = match sender {
            Some(sender) => sender.send(resumed).await.err().map(|it| it.0),
            None => Some(resumed),
        };
        let Some((stream, _)) = unsent else {
            return Ok(());
        };
        let reason = "has restarted, or the connection was away for too long: ask again";
        end(stream, &Reply::Explained(Refusal::Full, reason.into())).await
    }

    fn register(&self, asker: PeerId) -> Registered<'_> {
        let (sender, resumed) = mpsc::channel(1);
        let mut open = self.open.lock();
        // After a restart, no call may get the number of an earlier one.
        open.last_number = (open.last_number + 1).max(pocketmesh_io::now().0);
        let key = (asker, open.last_number);
        open.by_number.insert(key, sender);
        Registered {
            calls: self,
            key,
            resumed,
        }
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        self.calls.open.lock().by_number.remove(&self.key);
    }
}

/// Discards the input of a call, since its asker reads no reply before it has sent all.
pub async fn refuse(call: &Call, mut stream: Framed, refusal: Refusal) -> io::Result<()> {
    let mut left = (call.input_len as usize).min(input_bytes_max(call.route));
    while left > 0 {
        let piece = left.min(64 << 10);
        left -= stream.read(piece, piece).await?.len();
    }
    end(stream, &Reply::Refused(refusal)).await
}

async fn end(mut stream: Framed, reply: &Reply) -> io::Result<()> {
    stream.send(reply).await?;
    stream.close().await
}

/// Sends the answer from `offset` on, and waits until the asker has confirmed its end or has
/// cancelled. After an error, the asker may still resume.
async fn send(
    mut stream: Framed,
    offset: usize,
    progress: &Progress,
    last: impl Future<Output = Reply>,
) -> io::Result<()> {
    let form = Form::Deflated { offset };
    if progress.report(&mut stream, form).await? == Reported::All {
        stream.send(&last.await).await?;
        timeout(RESUME_WITHIN, stream.get_mut().read_u8()).await??;
    }
    Ok(())
}
