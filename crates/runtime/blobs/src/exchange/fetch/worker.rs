//! Fetches parts from one provider. Requests run as far ahead as its line needs, and storing one
//! part overlaps with receiving the next.

use super::{
    Connect, Fault, Job,
    client::{Client, Reply},
    lock,
};
use crate::{
    Line, PART_BYTES,
    buffers::Buffer,
    exchange::frames::Mode,
    store::{PutError, partial::AcceptError, response::Selection},
};
use futures::FutureExt;
use pocketmesh_io::{Permit, Spawned, spawn_blocking};
use pocketmesh_types::PeerId;
use std::{collections::VecDeque, ops::Range, sync::Arc, time::Duration};
use tokio::time::Instant;

/// A taker may have a small file in a moment. The pause doubles with each question.
const FIRST_REFRESH: Duration = Duration::from_millis(10);

/// How a worker ended.
#[derive(Debug)]
pub enum End {
    /// The fetch is complete.
    Done,
    /// The provider failed, perhaps only for now.
    Failed(Fault),
    Store(PutError),
}

impl From<Fault> for End {
    fn from(fault: Fault) -> Self {
        Self::Failed(fault)
    }
}

/// A request that has not been answered yet.
struct Pending {
    mode: Mode,
    /// `None` if it asks which parts the provider has.
    data: Option<Data>,
}

struct Data {
    part: u32,
    groups: Range<u32>,
    _permit: Permit,
}

impl Pending {
    fn selection(&self) -> Selection {
        match &self.data {
            None => Selection::Parts,
            Some(Data { groups, .. }) => Selection::Groups {
                first: groups.start,
                count: groups.end - groups.start,
            },
        }
    }
}

/// A part that is being verified and stored.
struct Storing {
    part: u32,
    task: Spawned<Result<(), AcceptError>>,
}

/// Runs until the fetch is complete or the provider has failed.
pub async fn run<C: Connect>(job: Arc<Job>, connect: C, peer: PeerId, line: Line) -> End {
    let mut is_fresh = false;
    loop {
        let stream = match connect.open(peer, is_fresh).await {
            Ok(stream) => stream,
            Err(error) => return Fault::Unreachable(error).into(),
        };
        let mut worker = Worker::<C>::new(Arc::clone(&job), peer, line.clone(), stream);
        let ended = worker.work().await;
        worker.abandon().await;
        match ended {
            Ok(()) => {
                connect.keep(peer, worker.client.into_stream());
                return End::Done;
            }
            // A reused stream may have died in the meantime. That says nothing about the peer.
            Err(End::Failed(Fault::Stream(_) | Fault::CutShort))
                if !is_fresh && !worker.client.answered =>
            {
                is_fresh = true
            }
            Err(end) => return end,
        }
    }
}

/// The worker on one stream.
struct Worker<C: Connect> {
    job: Arc<Job>,
    peer: PeerId,
    line: Line,
    client: Client<C::Stream>,
    pending: VecDeque<Pending>,
    storing: Option<Storing>,
    /// When the provider last reported which parts it has, and how long that holds.
    parts_known_at: Instant,
    refresh: Duration,
    /// When the provider probably began to work on the oldest pending request. Its rate is measured
    /// from here.
    busy_since: Instant,
}

impl<C: Connect> Worker<C> {
    fn new(job: Arc<Job>, peer: PeerId, line: Line, stream: C::Stream) -> Self {
        let now = Instant::now();
        Self {
            client: Client::new(
                stream,
                job.subject.clone(),
                job.options,
                line.clone(),
                job.buffers.clone(),
            ),
            refresh: FIRST_REFRESH.min(job.options.refresh),
            job,
            peer,
            line,
            pending: VecDeque::new(),
            storing: None,
            parts_known_at: now,
            busy_since: now,
        }
    }

    /// Returns pending requests to the picker, and waits until the part being stored is done.
    async fn abandon(&mut self) {
        self.pending.clear();
        // The remains of a broken answer end in a mismatch, which is no lie.
        let _ = self.finish_storing().await;
        self.job.picker().remove_provider(self.peer);
        self.job.wake.notify_waiters();
    }

    async fn work(&mut self) -> Result<(), End> {
        lock(&self.job.progress.asked).insert(self.peer);
        self.job.picker().add_provider(self.peer, self.line.clone());
        loop {
            self.request_ahead().await?;
            if let Some(pending) = self.pending.pop_front() {
                self.take_answer(pending).await?;
                continue;
            }
            self.finish_storing().await?;
            if self.job.picker().is_done() {
                return Ok(());
            }
            self.wait_for_work().await?;
        }
    }

    /// Requests parts until the line is full or this provider has none that we need.
    async fn request_ahead(&mut self) -> Result<(), End> {
        let bytes = self.job.subject.len.unwrap_or(PART_BYTES).min(PART_BYTES);
        loop {
            let permit = self.line.admit(bytes).now_or_never();
            // The line may be full of our own requests, so only a worker without any may wait.
            if permit.is_none() && !self.pending.is_empty() {
                return Ok(());
            }
            let Some(part) = self.job.picker().next(self.peer, Instant::now()) else {
                return Ok(());
            };
            let _permit = match permit {
                Some(permit) => permit,
                None => self.line.admit(bytes).await,
            };
            match self.job.target.missing(part) {
                Some(groups) => {
                    self.request(Some(Data {
                        part,
                        groups,
                        _permit,
                    }))
                    .await?
                }
                None => self.job.part_done(part),
            }
        }
    }

    async fn request(&mut self, data: Option<Data>) -> Result<(), End> {
        let part = data.as_ref().map(|data| data.part);
        let mode = self
            .job
            .picker()
            .share()
            .map_or(Mode::Plain, |share| share.mode(self.peer, part));
        let pending = Pending { mode, data };
        self.client.request(pending.selection(), mode).await?;
        if self.pending.is_empty() {
            self.busy_since = Instant::now();
        }
        self.pending.push_back(pending);
        Ok(())
    }

    async fn take_answer(&mut self, pending: Pending) -> Result<(), End> {
        let reply = self.client.answer(pending.selection()).await;
        let span = std::mem::replace(&mut self.busy_since, Instant::now()).elapsed();
        match (reply, pending.data) {
            (Ok(Reply::Given { encoded, .. }), Some(data)) => {
                self.job.received(self.peer, encoded.len(), span);
                self.store(data, encoded).await?;
            }
            (Ok(Reply::Held { parts }), data) => self.on_held(parts, data),
            (Ok(Reply::Elsewhere(taker)), Some(data)) if pending.mode == Mode::Referable => {
                self.on_referred(data.part, taker);
            }
            (Ok(_), _) => return Err(Fault::Malformed.into()),
            (Err(Fault::NotHere), _) if pending.mode == Mode::Direct => {
                if let Some(share) = self.job.picker().share() {
                    share.on_refused(self.peer);
                }
                return Err(Fault::NotHere.into());
            }
            (Err(fault), data) => {
                if let Some((data, remains)) = data.zip(self.client.remains.take()) {
                    self.store(data, remains).await?;
                }
                return Err(fault.into());
            }
        }
        Ok(())
    }

    fn on_held(&mut self, parts: Vec<u8>, refused: Option<Data>) {
        self.parts_known_at = Instant::now();
        let mut picker = self.job.picker();
        picker.set_parts(self.peer, parts);
        if let Some(data) = refused {
            picker.put_back(self.peer, data.part);
            self.job.wake.notify_waiters();
        }
    }

    fn on_referred(&self, part: u32, taker: PeerId) {
        let mut picker = self.job.picker();
        if let Some(share) = picker.share() {
            share.on_referred(part, taker);
        }
        picker.put_back(self.peer, part);
        self.job.referred.notify_one();
        self.job.wake.notify_waiters();
    }

    /// Begins to verify and store a part, once the one before it is done.
    async fn store(&mut self, data: Data, encoded: Buffer) -> Result<(), End> {
        let Data { part, groups, .. } = data;
        self.finish_storing().await?;
        let job = Arc::clone(&self.job);
        let guard = Arc::clone(&job.storing).read_owned().await;
        let task = spawn_blocking(move || {
            let accepted = job.target.accept(&groups, &encoded);
            drop(guard);
            accepted
        });
        self.storing = Some(Storing { part, task });
        Ok(())
    }

    /// Waits until the part being stored is done.
    async fn finish_storing(&mut self) -> Result<(), End> {
        let Some(Storing { part, task }) = self.storing.take() else {
            return Ok(());
        };
        match task.await {
            Ok(Ok(())) => self.job.part_done(part),
            Ok(Err(AcceptError::Mismatch(mismatch))) => {
                let group = mismatch.group;
                return Err(Fault::WrongBytes { group }.into());
            }
            Ok(Err(AcceptError::Put(error))) => return Err(End::Store(error)),
            Err(error) => return Err(End::Store(std::io::Error::other(error).into())),
        }
        Ok(())
    }

    /// Waits while there is nothing to request from this provider. That can change: another
    /// provider may fail, this one may get more parts, or a part may become overdue.
    async fn wait_for_work(&mut self) -> Result<(), End> {
        let mut pause = self.job.options.refresh;
        if self.job.picker().is_partial(self.peer) {
            if self.parts_known_at.elapsed() >= self.refresh {
                self.refresh = pause.min(2 * self.refresh);
                return self.request(None).await;
            }
            pause = self.refresh;
        }
        let woken = self.job.wake.notified();
        if !self.job.picker().is_done() {
            // The caller checks again in either case.
            let _ = tokio::time::timeout(pause, woken).await;
        }
        Ok(())
    }
}
