//! Blocks on their way to a keeper's disk. One whose stream breaks waits here for its rest.

use super::refusal;
use crate::{
    format::block,
    request::{Answer, UPLOAD_STEP_BYTES},
};
use parking_lot::Mutex;
use pocketmesh_io::{Folder, Framed, atomic_file::PendingFile, blocking};
use pocketmesh_types::{
    Hash, limits,
    rental::{DAY, Refusal},
};
use std::{
    io::Write,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::time::Instant;

/// The broken uploads that wait for each locker. Each has an open file.
const WAITING_MAX: usize = 4;
/// The client's last bytes may spend long in the buffers of a relay, so it gets signs of life.
const SIGN_OF_LIFE_EVERY: Duration = Duration::from_secs(5);

/// The unfinished blocks of one locker, the oldest first.
#[derive(Default)]
pub struct Arrivals(Mutex<Vec<Arc<Arrival>>>);

/// One block. A client may be back before its broken stream has ended here, so streams share it.
pub struct Arrival {
    folder: Folder,
    hash: Hash,
    len: u64,
    began: Instant,
    written: Mutex<Written>,
    outcome: OnceLock<Result<(), Refusal>>,
}

#[derive(Default)]
struct Written {
    file: Option<PendingFile>,
    len: u64,
    list: Vec<u8>,
}

fn has_stream(arrival: &Arc<Arrival>) -> bool {
    Arc::strong_count(arrival) > 1
}

impl Arrivals {
    /// Continues or begins a block, if it fits into `room` beside the others.
    pub fn admit(
        &self,
        folder: &Folder,
        hash: Hash,
        len: u64,
        room: u64,
    ) -> Result<Arc<Arrival>, Refusal> {
        let mut all = self.0.lock();
        let is_same = |it: &&Arc<Arrival>| it.hash == hash && it.len == len && !it.has_ended();
        let known = all.iter().find(is_same).cloned();
        let further = known.as_ref().map_or(block::cost(len), |_| 0);
        while all.iter().map(|it| block::cost(it.len)).sum::<u64>() + further > room {
            let waiting = all.iter().position(|it| !has_stream(it));
            all.remove(waiting.ok_or(Refusal::NoRoom)?);
        }
        if let Some(known) = known {
            return Ok(known);
        }
        let arrival = Arc::new(Arrival {
            folder: folder.clone(),
            hash,
            len,
            began: Instant::now(),
            written: Mutex::default(),
            outcome: OnceLock::new(),
        });
        all.push(Arc::clone(&arrival));
        Ok(arrival)
    }

    /// Forgets the blocks that have ended, and deletes those that may wait no longer.
    pub fn tidy(&self) {
        let mut all = self.0.lock();
        all.retain(|it| has_stream(it) || it.may_wait());
        let waiting = all.iter().filter(|it| !has_stream(it)).count();
        all.extract_if(.., |it| !has_stream(it))
            .take(waiting.saturating_sub(WAITING_MAX))
            .for_each(drop);
    }
}

impl Arrival {
    fn has_ended(&self) -> bool {
        self.outcome.get().is_some()
    }

    fn may_wait(&self) -> bool {
        !self.has_ended() && self.len <= limits::SHARD_BYTES_MAX && self.began.elapsed() < DAY
    }

    /// Writes the block to the disk as it arrives. It reads all of it even if the disk fails, so that
    /// the client gets to hear the refusal. Unless the client `resumes`, it sends from the start.
    pub async fn receive(
        self: &Arc<Self>,
        stream: &mut Framed,
        resumes: bool,
    ) -> Result<(), Refusal> {
        let mut offset = 0;
        let mut invitation = Answer::Send;
        if resumes {
            offset = self.offset().await;
            invitation = Answer::SendFrom { offset };
        }
        stream.send(&invitation).await.or(Err(Refusal::Invalid))?;
        let mut last_answer = Instant::now();
        while offset < self.len {
            let len = UPLOAD_STEP_BYTES.min((self.len - offset) as usize);
            let step = stream.read(len, len).await.or(Err(Refusal::Invalid))?;
            self.append(offset, step).await;
            offset += len as u64;
            if resumes && offset < self.len && last_answer.elapsed() >= SIGN_OF_LIFE_EVERY {
                stream
                    .send(&Answer::Receiving)
                    .await
                    .or(Err(Refusal::Invalid))?;
                last_answer = Instant::now();
            }
        }
        self.outcome()
    }

    /// The bytes that are written.
    pub async fn offset(self: &Arc<Self>) -> u64 {
        let this = Arc::clone(self);
        blocking(move || this.written.lock().len).await
    }

    /// Fails unless the whole block is on the disk, and has its hash.
    pub fn outcome(&self) -> Result<(), Refusal> {
        self.outcome.get().copied().unwrap_or(Err(Refusal::Invalid))
    }

    /// Writes whole steps, or the end of the block.
    pub async fn append(self: &Arc<Self>, mut offset: u64, bytes: Vec<u8>) {
        let this = Arc::clone(self);
        let append = move || {
            for step in bytes.chunks(UPLOAD_STEP_BYTES) {
                this.append_step(offset, step);
                offset += step.len() as u64;
            }
        };
        blocking(append).await;
    }

    fn append_step(&self, offset: u64, step: &[u8]) {
        let mut written = self.written.lock();
        // Another stream may have brought this step.
        if self.has_ended() || offset != written.len {
            return;
        }
        let outcome = self.write(&mut written, step);
        if outcome.is_err() || written.len == self.len {
            self.outcome.get_or_init(|| outcome);
        }
    }

    fn write(&self, written: &mut Written, step: &[u8]) -> Result<(), Refusal> {
        let mut file = match written.file.take() {
            Some(file) => file,
            None => self.folder.begin().map_err(refusal)?,
        };
        file.write_all(step).map_err(refusal)?;
        written.list.extend(block::list(step));
        written.len += step.len() as u64;
        if written.len < self.len {
            written.file = Some(file);
            return Ok(());
        }
        if Hash::of(&written.list) != self.hash {
            return Err(Refusal::Invalid);
        }
        self.folder
            .finish(file, &written.list, self.hash)
            .map_err(refusal)
    }
}
