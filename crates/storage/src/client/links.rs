//! Calls to the keepers of one locker, over streams that stay open between them.

use crate::{
    Host,
    format::{
        block::{self, GROUP_BYTES},
        papers::{Papers, Pass, Signed},
    },
    request::{Answer, Ask, CALLS_MAX, GROUPS_MAX, Line, Request},
};
use parking_lot::Mutex;
use pocketmesh_types::{
    Hash, LockerId, PeerId, limits,
    rental::{Quote, Refusal},
};
use std::{
    collections::HashMap,
    io,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Semaphore;

/// A keeper closes a stream after 30 s without a request.
const IDLE_MAX: Duration = Duration::from_secs(20);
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

/// What a keeper says of a locker. The papers are checked.
pub struct Standing {
    pub papers: Option<Papers>,
    pub quote: Quote,
    pub bulk: Vec<u8>,
}

pub struct Links {
    pub host: Arc<dyn Host>,
    pub locker: LockerId,
    /// `None` without the words.
    pub pass: Option<Signed<Pass>>,
    links: Mutex<HashMap<PeerId, Link>>,
}

struct Link {
    calls: Arc<Semaphore>,
    idle: Vec<(Instant, Line)>,
}

impl Links {
    pub fn new(host: Arc<dyn Host>, locker: LockerId, pass: Option<Signed<Pass>>) -> Self {
        Self {
            host,
            locker,
            pass,
            links: Mutex::default(),
        }
    }

    fn link<T>(&self, peer: PeerId, look: impl FnOnce(&mut Link) -> T) -> T {
        let mut links = self.links.lock();
        links.retain(|_, link| {
            link.idle.retain(|(since, _)| since.elapsed() < IDLE_MAX);
            !link.idle.is_empty() || Arc::strong_count(&link.calls) > 1
        });
        look(links.entry(peer).or_insert_with(|| Link {
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            idle: Vec::new(),
        }))
    }

    async fn call(&self, peer: PeerId, ask: Ask, block: &[u8]) -> Result<(Answer, Vec<u8>), Fault> {
        let request = Request {
            locker: self.locker,
            ask,
        };
        let _permit = self
            .link(peer, |link| Arc::clone(&link.calls))
            .acquire_owned()
            .await;
        loop {
            let idle = self.link(peer, |link| link.idle.pop());
            let is_fresh = idle.is_none();
            let mut line = match idle {
                Some((_, line)) => line,
                None => Line(self.host.open(peer).await?),
            };
            match exchange(&mut line, &request, block).await {
                Ok((Answer::Refused(refusal), _)) => return Err(Fault::Refused(refusal)),
                Ok(answer) => {
                    self.link(peer, |link| link.idle.push((Instant::now(), line)));
                    return Ok(answer);
                }
                // The keeper may have restarted. Every request can be repeated.
                Err(error) if !is_fresh && error.kind() != io::ErrorKind::TimedOut => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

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

    pub async fn ask(&self, peer: PeerId, ask: Ask) -> Result<Standing, Fault> {
        match self.call(peer, ask, &[]).await? {
            (Answer::Standing { papers, quote, .. }, bulk)
                if papers.iter().all(|it| it.are_of(self.locker)) =>
            {
                Ok(Standing {
                    papers: papers.map(|papers| *papers),
                    quote,
                    bulk,
                })
            }
            _ => Err(Fault::Wrong),
        }
    }

    /// Reads and verifies those of these groups that a block has.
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
    line: &mut Line,
    request: &Request,
    block: &[u8],
) -> io::Result<(Answer, Vec<u8>)> {
    line.send(request).await?;
    let mut answer = line.receive().await?;
    if let Answer::Send = answer {
        line.write(block).await?;
        answer = line.receive().await?;
    }
    let bulk = match (&request.ask, &answer) {
        (Ask::Read { .. }, &Answer::Groups { bulk, .. }) => {
            line.read(bulk, GROUPS_BYTES_MAX).await?
        }
        (Ask::Lacks { .. }, &Answer::Standing { bulk, .. }) => {
            line.read(bulk, LACKING_BYTES_MAX).await?
        }
        _ => Vec::new(),
    };
    Ok((answer, bulk))
}
