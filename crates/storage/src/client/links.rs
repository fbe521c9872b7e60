//! Calls to the keepers of one locker, over streams that stay open between them.

use crate::{
    Host,
    format::{
        block::{self, GROUP_BYTES},
        papers::{Papers, Pass, Signed},
    },
    request::{Answer, Ask, CALLS_MAX, FRAMING, GROUPS_MAX, Request},
};
use parking_lot::Mutex;
use pocketmesh_io::{Framed, Pool};
use pocketmesh_types::{
    Hash, LockerId, PeerId, limits,
    rental::{Quote, Refusal},
};
use std::{collections::HashMap, io, ops::Range, sync::Arc, time::Duration};
use tokio::sync::Semaphore;

/// A keeper closes a stream after 30 s without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The groups of a read with their list, or the names of four million lacking shards.
const GROUPS_BYTES_MAX: usize = 2 * GROUPS_MAX as usize * GROUP_BYTES as usize;
const LACKING_BYTES_MAX: usize = 32 << 20;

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
}

/// A keeper's answer about a locker, with verified papers.
pub struct KeeperStatus {
    pub papers: Option<Papers>,
    pub quote: Quote,
    pub bulk: Vec<u8>,
}

/// The client side of the protocol, for one locker.
pub struct Links {
    pub host: Arc<dyn Host>,
    pub locker: LockerId,
    /// `None` without the words.
    pub pass: Option<Signed<Pass>>,
    /// Bounds the calls in flight to each keeper.
    permits: Mutex<HashMap<PeerId, Arc<Semaphore>>>,
    idle: Pool<PeerId, Framed>,
}

impl Links {
    pub fn new(host: Arc<dyn Host>, locker: LockerId, pass: Option<Signed<Pass>>) -> Self {
        Self {
            host,
            locker,
            pass,
            permits: Mutex::default(),
            idle: Pool::new(CALLS_MAX, Some(IDLE_TIMEOUT)),
        }
    }

    fn permits(&self, peer: PeerId) -> Arc<Semaphore> {
        let mut all = self.permits.lock();
        all.retain(|_, permits| Arc::strong_count(permits) > 1);
        Arc::clone(
            all.entry(peer)
                .or_insert_with(|| Arc::new(Semaphore::new(CALLS_MAX))),
        )
    }

    async fn call(&self, peer: PeerId, ask: Ask, block: &[u8]) -> Result<(Answer, Vec<u8>), Fault> {
        let request = Request {
            locker: self.locker,
            ask,
        };
        let _permit = self.permits(peer).acquire_owned().await;
        loop {
            let idle = self.idle.take(&peer);
            let is_fresh = idle.is_none();
            let mut stream = match idle {
                Some(stream) => stream,
                None => Framed::new(self.host.open(peer).await?, FRAMING),
            };
            match exchange(&mut stream, &request, block).await {
                Ok((Answer::Refused(refusal), _)) => return Err(Fault::Refused(refusal)),
                Ok(answer) => {
                    self.idle.put(peer, stream);
                    return Ok(answer);
                }
                // The keeper may have restarted. Every request can be repeated.
                Err(error) if !is_fresh && error.kind() != io::ErrorKind::TimedOut => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Sends a request whose answer is [`Answer::Done`]. `block` is empty except for [`Ask::Put`].
    pub async fn order(&self, peer: PeerId, ask: Ask, block: &[u8]) -> Result<(), Fault> {
        match self.call(peer, ask, block).await? {
            (Answer::Done, _) => Ok(()),
            _ => Err(Fault::Wrong),
        }
    }

    /// Sends a shard. It leaves room for commits, so that a full locker can still delete.
    pub async fn put_shard(&self, peer: PeerId, block: Hash, shard: &[u8]) -> Result<(), Fault> {
        let ask = Ask::Put {
            block,
            len: shard.len() as u64,
            spare: limits::SHARD_BYTES_MAX / 2,
        };
        self.order(peer, ask, shard).await
    }

    /// Sends a request whose answer is [`Answer::Standing`].
    pub async fn ask(&self, peer: PeerId, ask: Ask) -> Result<KeeperStatus, Fault> {
        match self.call(peer, ask, &[]).await? {
            (Answer::Standing { papers, quote, .. }, bulk)
                if papers.iter().all(|it| it.are_of(self.locker)) =>
            {
                Ok(KeeperStatus {
                    papers: papers.map(|papers| *papers),
                    quote,
                    bulk,
                })
            }
            _ => Err(Fault::Wrong),
        }
    }

    /// Reads and verifies groups of a block. A range beyond its end is cut short.
    pub async fn read(
        &self,
        peer: PeerId,
        block: Hash,
        mut wanted: Range<u32>,
    ) -> Result<Vec<u8>, Fault> {
        let mut bytes = Vec::new();
        while !wanted.is_empty() {
            let groups = wanted.start..wanted.end.min(wanted.start + GROUPS_MAX);
            let ask = Ask::Read {
                block,
                groups: groups.clone(),
                pass: self.pass.clone(),
            };
            let (Answer::Groups { len, .. }, bulk) = self.call(peer, ask, &[]).await? else {
                return Err(Fault::Wrong);
            };
            let Some(more) = block::verified(block, len, &groups, bulk) else {
                // An honest keeper then lacks the block, and gets it again.
                let _ = self.order(peer, Ask::Verify { block }, &[]).await;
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

async fn exchange(
    stream: &mut Framed,
    request: &Request,
    block: &[u8],
) -> io::Result<(Answer, Vec<u8>)> {
    stream.send(request).await?;
    let mut answer = stream.receive().await?;
    if let Answer::Send = answer {
        stream.write(block).await?;
        answer = stream.receive().await?;
    }
    let bulk = match (&request.ask, &answer) {
        (Ask::Read { .. }, &Answer::Groups { bulk, .. }) => {
            stream.read(bulk, GROUPS_BYTES_MAX).await?
        }
        (Ask::Lacks { .. }, &Answer::Standing { bulk, .. }) => {
            stream.read(bulk, LACKING_BYTES_MAX).await?
        }
        _ => Vec::new(),
    };
    Ok((answer, bulk))
}
