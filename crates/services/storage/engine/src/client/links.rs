//! Calls to the keepers of one locker, over streams that stay open between them.

mod link;
pub mod passing;
pub mod spread;

pub use link::longest_upload_time;

use crate::{
    Host,
    format::{
        block::{self, GROUP_BYTES},
        papers::{Papers, Pass},
    },
    request::{
        Answer, Ask, BLOCKS_MAX, CALLS_MAX, FRAMING, GROUPS_MAX, Request, UPLOAD_STEP_BYTES,
    },
};
use link::{DAMAGED_FOR, Link};
use parking_lot::Mutex;
use pocketmesh_io::{Activity, BoxStream, Framed, InFlight, Pool, Stream};
use pocketmesh_types::{
    Hash, LockerId, PeerId, limits,
    rental::{Quote, Refusal},
};
use pocketmesh_wire::Signed;
use spread::Spreads;
use std::{collections::HashMap, io, ops::Range, sync::Arc, time::Duration};
use tokio::time::Instant;

/// A keeper may close a stream after 30 s without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The groups of a read with their list, or the names of four million lacking shards.
const GROUPS_BYTES_MAX: usize = 2 * GROUPS_MAX as usize * GROUP_BYTES as usize;
const LACKING_BYTES_MAX: usize = 32 << 20;
/// The most reads of files and shards at once, on a line that is fast enough.
const READS_MAX: usize = 24;
/// Transfers are admitted as if the line were this many times faster. The measured rate lags far
/// behind windows that double in each round trip, and a window grows only while it has work.
pub const HEADROOM: u64 = 4;
/// A shard leaves this much room for commits, so that a full locker can still delete.
pub const SPARE_BYTES: u64 = limits::SHARD_BYTES_MAX / 2;

/// Why a call has failed.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    #[error("it does not answer: {0}")]
    Silent(#[from] io::Error),
    #[error(transparent)]
    Refused(Refusal),
    #[error("its answer is wrong")]
    Wrong,
    /// The fault is not the keeper's.
    #[error(transparent)]
    Here(#[from] crate::Error),
}

impl Fault {
    /// The fault with its peer, for people.
    pub fn at(&self, peer: PeerId) -> String {
        format!("{}: {self}", peer.short())
    }

    /// Whether the keeper cannot be reached, so that waiting may help.
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Silent(error) if error.kind() != io::ErrorKind::PermissionDenied)
    }

    /// Whether the keeper has answered a read, and does not have the right bytes.
    pub fn is_loss(&self) -> bool {
        matches!(
            self,
            Self::Wrong | Self::Refused(Refusal::Missing | Refusal::Disk)
        )
    }
}

/// A keeper's answer about a locker, with verified papers.
pub struct KeeperStatus {
    pub papers: Option<Papers>,
    pub quote: Quote,
    pub bulk: Vec<u8>,
}

/// A block on its way to a keeper.
#[derive(Clone, Copy)]
pub struct Outgoing<'a> {
    pub block: Hash,
    pub bytes: &'a [u8],
    /// Whether no head names it yet.
    pub is_draft: bool,
    /// Gets the number of its bytes that have left so far.
    pub on_progress: &'a (dyn Fn(u64) + Sync),
}

impl<'a> Outgoing<'a> {
    /// A block that a head names, and whose progress nobody follows.
    pub fn new(block: Hash, bytes: &'a [u8]) -> Self {
        Self {
            block,
            bytes,
            is_draft: false,
            on_progress: &drop::<u64>,
        }
    }
}

/// The client side of the protocol, for one locker.
pub struct Links {
    pub host: Arc<dyn Host>,
    pub locker: LockerId,
    /// `None` without the words.
    pub pass: Option<Signed<Pass>>,
    /// The bytes of blocks, to and from all keepers. What they gather counts as uploaded.
    pub uploads: Activity,
    pub downloads: Activity,
    pub reads: InFlight,
    links: Mutex<HashMap<PeerId, Arc<Link>>>,
    spreads: Spreads,
    idle: Pool<PeerId, BoxStream>,
    /// The last valid papers. Most answers repeat their signatures.
    checked: Mutex<Option<Papers>>,
}

impl Links {
    pub fn new(host: Arc<dyn Host>, locker: LockerId, pass: Option<Signed<Pass>>) -> Self {
        let downloads = Activity::default();
        Self {
            host,
            locker,
            pass,
            uploads: Activity::default(),
            reads: InFlight::new(downloads.clone(), READS_MAX),
            downloads,
            links: Mutex::default(),
            spreads: Spreads::default(),
            checked: Mutex::default(),
            idle: Pool::new(CALLS_MAX, Some(IDLE_TIMEOUT)),
        }
    }

    pub fn link(&self, peer: PeerId) -> Arc<Link> {
        let mut links = self.links.lock();
        if !links.contains_key(&peer) {
            links.retain(|_, it| Arc::strong_count(it) > 1 || it.activity.idle() < DAMAGED_FOR);
        }
        Arc::clone(links.entry(peer).or_default())
    }

    fn frame<S: Stream>(&self, peer: PeerId, stream: S) -> Framed<S> {
        Framed::new(stream, FRAMING).with_activity(self.link(peer).activity.clone())
    }

    /// Sends a request, and receives the first answer.
    async fn begin(&self, peer: PeerId, ask: Ask) -> Result<(BoxStream, Answer), Fault> {
        let request = Request {
            locker: self.locker,
            ask,
        };
        loop {
            let idle = self.idle.take(&peer);
            let is_fresh = idle.is_none();
            let mut stream = match idle {
                Some(stream) => stream,
                None => self.host.open(peer).await?,
            };
            let exchange = async {
                let mut stream = self.frame(peer, &mut stream);
                stream.send(&request).await?;
                stream.receive::<Answer>().await
            };
            let answer = exchange.await;
            match answer {
                Ok(Answer::Refused(refusal)) => return Err(Fault::Refused(refusal)),
                Ok(answer) => return Ok((stream, answer)),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(error.into()),
                Err(error) if is_fresh => {
                    tracing::debug!(keeper = %peer.short(), %error, "a request got no answer");
                    return Err(Fault::Silent(io::ErrorKind::ConnectionReset.into()));
                }
                // The keeper may have restarted. Every request can be repeated.
                Err(_) => {}
            }
        }
    }

    /// Sends a request that carries no block. Returns the answer, and its bulk.
    pub async fn call(&self, peer: PeerId, ask: Ask) -> Result<(Answer, Vec<u8>), Fault> {
        self.call_counting(peer, ask, &Activity::default()).await
    }

    async fn call_counting(
        &self,
        peer: PeerId,
        ask: Ask,
        received: &Activity,
    ) -> Result<(Answer, Vec<u8>), Fault> {
        let link = self.link(peer);
        let _permit = link.begin_call().await;
        let bulk_max = match ask {
            Ask::Read { .. } => GROUPS_BYTES_MAX,
            Ask::Lacks { .. } => LACKING_BYTES_MAX,
            _ => 0,
        };
        let (mut stream, answer) = self.begin(peer, ask).await?;
        let bulk = match answer {
            Answer::Groups { bulk, .. } | Answer::Standing { bulk, .. } => {
                let mut stream =
                    self.frame(peer, received.watch(self.downloads.watch(&mut stream)));
                stream.read(bulk, bulk_max).await?
            }
            _ => Vec::new(),
        };
        self.idle.put(peer, stream);
        Ok((answer, bulk))
    }

    /// Sends a request whose answer is [`Answer::Done`].
    pub async fn order(&self, peer: PeerId, ask: Ask) -> Result<(), Fault> {
        match self.call(peer, ask).await? {
            (Answer::Done, _) => Ok(()),
            _ => Err(Fault::Wrong),
        }
    }

    /// Sends a request whose answer is [`Answer::Standing`].
    pub async fn ask(&self, peer: PeerId, ask: Ask) -> Result<KeeperStatus, Fault> {
        match self.call(peer, ask).await? {
            (Answer::Standing { papers, quote, .. }, bulk)
                if papers.iter().all(|it| self.are_valid(it)) =>
            {
                self.link(peer).note_room(quote.room);
                Ok(KeeperStatus {
                    papers: papers.map(|papers| *papers),
                    quote,
                    bulk,
                })
            }
            _ => Err(Fault::Wrong),
        }
    }

    /// Checks the papers in an answer.
    pub fn are_valid(&self, papers: &Papers) -> bool {
        let mut checked = self.checked.lock();
        let are_valid = papers.are_of_given(self.locker, checked.as_ref());
        if are_valid {
            *checked = Some(papers.clone());
        }
        are_valid
    }

    pub async fn put_shard(&self, peer: PeerId, shard: Outgoing<'_>) -> Result<(), Fault> {
        self.put(peer, shard, SPARE_BYTES).await
    }

    pub async fn put_commit(&self, peer: PeerId, block: Hash, bytes: &[u8]) -> Result<(), Fault> {
        self.put(peer, Outgoing::new(block, bytes), 0).await
    }

    /// Sends what the keeper lacks of a block. After a break, it goes on as long as that gains.
    async fn put(&self, peer: PeerId, outgoing: Outgoing<'_>, spare: u64) -> Result<(), Fault> {
        let link = self.link(peer);
        let block = outgoing.block;
        if link.is_damaged(block) {
            // The keeper still takes its copy for whole, and would not ask for the bytes.
            self.order(peer, Ask::Verify { block }).await?;
            link.note_replaced(block);
        }
        let len = outgoing.bytes.len() as u64;
        let upload = Ask::Upload {
            block,
            len,
            spare,
            is_draft: outgoing.is_draft,
        };
        let _permit = link.begin_call().await;
        let mut furthest = None;
        loop {
            let (mut stream, mut answer) = self.begin(peer, upload.clone()).await?;
            if let Answer::SendFrom { offset } = answer {
                let rest = len.checked_sub(offset).ok_or(Fault::Wrong)?;
                let step = Some(offset / UPLOAD_STEP_BYTES as u64);
                let framed = self.frame(peer, self.uploads.watch(&mut stream));
                let began = Instant::now();
                answer = match write_block(framed, outgoing, offset).await {
                    Err(error) if step > furthest && error.kind() != io::ErrorKind::TimedOut => {
                        tracing::debug!(keeper = %peer.short(), %error, "an upload has broken off");
                        furthest = step;
                        continue;
                    }
                    written => written?,
                };
                link.note_upload(rest, began.elapsed());
            }
            return self.end(peer, stream, answer);
        }
    }

    /// Takes the last answer about a block.
    fn end(&self, peer: PeerId, stream: BoxStream, answer: Answer) -> Result<(), Fault> {
        match answer {
            Answer::Done => {
                self.idle.put(peer, stream);
                Ok(())
            }
            Answer::Refused(refusal) => Err(Fault::Refused(refusal)),
            _ => Err(Fault::Wrong),
        }
    }

    /// Those of these blocks that the keeper does not have.
    pub async fn absent(&self, peer: PeerId, blocks: &[Hash]) -> Result<Vec<Hash>, Fault> {
        let mut absent = Vec::new();
        for blocks in blocks.chunks(BLOCKS_MAX) {
            let ask = Ask::Find {
                blocks: blocks.to_vec(),
                pass: self.pass.clone(),
            };
            let (Answer::Absent(some), _) = self.call(peer, ask).await? else {
                return Err(Fault::Wrong);
            };
            absent.extend(some);
        }
        Ok(absent)
    }

    /// Reads and verifies groups of a block. A range beyond its end is cut short.
    pub async fn read(
        &self,
        peer: PeerId,
        block: Hash,
        wanted: Range<u32>,
    ) -> Result<Vec<u8>, Fault> {
        self.read_counting(peer, block, wanted, &Activity::default())
            .await
    }

    /// Like [`read`](Self::read), and counts the bytes as they arrive.
    pub async fn read_counting(
        &self,
        peer: PeerId,
        block: Hash,
        mut wanted: Range<u32>,
        received: &Activity,
    ) -> Result<Vec<u8>, Fault> {
        let mut bytes = Vec::new();
        while !wanted.is_empty() {
            let groups = wanted.start..wanted.end.min(wanted.start + GROUPS_MAX);
            let ask = Ask::Read {
                block,
                groups: groups.clone(),
                pass: self.pass.clone(),
            };
            let (Answer::Groups { len, .. }, bulk) =
                self.call_counting(peer, ask, received).await?
            else {
                return Err(Fault::Wrong);
            };
            let Some(more) = block::verified(block, len, &groups, bulk) else {
                // An honest keeper then lacks the block, and gets it again.
                if self.order(peer, Ask::Inspect { block }).await.is_err() {
                    self.link(peer).note_damaged(block);
                }
                return Err(Fault::Wrong);
            };
            if bytes.is_empty() {
                bytes = more;
            } else {
                bytes.extend(more);
            }
            wanted = groups.end..wanted.end.min(block::groups_of(&(0..len)).end);
        }
        Ok(bytes)
    }
}

/// Writes a block from `offset` on, and returns the keeper's last answer.
async fn write_block<S: Stream>(
    mut stream: Framed<S>,
    outgoing: Outgoing<'_>,
    mut offset: u64,
) -> io::Result<Answer> {
    let rest = outgoing.bytes.get(offset as usize..).unwrap_or_default();
    for step in rest.chunks(UPLOAD_STEP_BYTES) {
        stream.write(step).await?;
        offset += step.len() as u64;
        (outgoing.on_progress)(offset);
    }
    // Each step justifies one sign of life, so a keeper cannot keep us waiting without an end.
    for _ in rest.chunks(UPLOAD_STEP_BYTES) {
        match stream.receive().await? {
            Answer::Receiving => {}
            answer => return Ok(answer),
        }
    }
    stream.receive().await
}
