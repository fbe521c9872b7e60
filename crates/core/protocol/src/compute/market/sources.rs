//! The neighbours that have a job's largest file already. specs/protocol/sources.md §1.
//!
//! A reply proves only that its sender knows the file's id. So no result may rely on it.

use crate::{
    compute::{Effect, Timer},
    context::Context,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{BlobId, Instant, JobId, JobSpec, PeerId};
use pocketmesh_wire::message::{FileQuery, FileReply};

/// How long a job waits for an answer, besides the round trip. *Guess*.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// A slower neighbour would be a poor source, and must not hold the job up.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// The neighbours that one job asks.
const ASKED_MAX: usize = 64;

/// Who was asked for the file of one job, and what each has said.
#[derive(Debug)]
pub struct Sources {
    job: JobId,
    file: File,
    answers: BTreeMap<PeerId, Answer>,
    /// When the job stops waiting for the missing answers.
    deadline: Instant,
    /// The sources whose prices are awaited. `None` until the job has asked for any.
    invited: Option<Vec<PeerId>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum File {
    Unread,
    Reading,
    Large(BlobId),
    /// No file is worth a search.
    Small,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answer {
    Awaited,
    Lacks,
    Holds,
    /// A member tells us of its private files too.
    HoldsInFleet,
}

impl Sources {
    pub fn new(job: JobId, spec: &JobSpec) -> Self {
        Self {
            job,
            file: if spec.files.is_empty() {
                File::Small
            } else {
                File::Unread
            },
            answers: BTreeMap::new(),
            deadline: Instant::default(),
            invited: None,
        }
    }

    /// Whether the job may have a large file.
    pub fn may_exist(&self) -> bool {
        self.file != File::Small
    }

    /// Asks the `candidates` that were not asked yet, unless `enough` of them are known as sources.
    /// The first call only has the driver read the list of files.
    pub fn seek(
        &mut self,
        context: &mut Context,
        spec: &JobSpec,
        candidates: &[PeerId],
        enough: usize,
    ) {
        // A single candidate leaves no choice, and has nobody else to fetch from.
        if candidates.len() < 2 {
            return;
        }
        let known = candidates
            .iter()
            .filter(|peer| self.contains(context, spec, peer))
            .count();
        match self.file {
            File::Unread => {
                self.file = File::Reading;
                self.deadline = context.now + ANSWER_WITHIN;
                context.emit(Effect::FindLargeFile {
                    job: self.job,
                    files: spec.files,
                });
            }
            File::Large(file) if known < enough => self.ask(context, file, candidates),
            File::Large(_) | File::Reading | File::Small => {}
        }
    }

    fn ask(&mut self, context: &mut Context, file: BlobId, candidates: &[PeerId]) {
        let query = FileQuery::new(context.config.me, self.job, file);
        for &peer in candidates {
            if self.answers.len() < ASKED_MAX && !self.answers.contains_key(&peer) {
                self.answers.insert(peer, Answer::Awaited);
                self.deadline = self.deadline.max(answer_due(context, &peer));
                context.send(peer, query);
            }
        }
    }

    /// Whether the driver or a neighbour may still answer in time.
    pub fn are_awaited(&self, now: Instant) -> bool {
        let mut answers = self.answers.values();
        now < self.deadline
            && (self.file == File::Reading || answers.any(|it| *it == Answer::Awaited))
    }

    /// The same, and if so, sets a timer for the end of the wait.
    pub fn wait(&self, context: &mut Context, timer: Timer) -> bool {
        let are_awaited = self.are_awaited(context.now);
        if are_awaited {
            context.timers.set_sooner(timer, self.deadline);
        }
        are_awaited
    }

    /// The driver has read the list of files.
    pub fn on_large_file(&mut self, file: Option<BlobId>) {
        self.file = file.map_or(File::Small, File::Large);
    }

    /// Takes a neighbour's first reply. Returns whether it has ended the wait.
    pub fn on_reply(
        &mut self,
        now: Instant,
        from: PeerId,
        is_member: bool,
        reply: FileReply,
    ) -> bool {
        let (File::Large(file), Some(answer @ Answer::Awaited)) =
            (self.file, self.answers.get_mut(&from))
        else {
            return false;
        };
        let holds = reply == FileReply::new(from, self.job, Some(file));
        *answer = match (holds, is_member) {
            (true, true) => Answer::HoldsInFleet,
            (true, false) => Answer::Holds,
            (false, _) => Answer::Lacks,
        };
        now < self.deadline && !self.are_awaited(now)
    }

    /// Whether a peer has said that it has the file, or has delivered a job with the same files.
    pub fn contains(&self, context: &mut Context, spec: &JobSpec, peer: &PeerId) -> bool {
        let has_said = matches!(
            self.answers.get(peer),
            Some(Answer::Holds | Answer::HoldsInFleet)
        );
        matches!(self.file, File::Large(_))
            && (has_said || context.reputation.deliveries().rank(*peer, spec) < u128::MAX)
    }

    /// The sources of which a worker may learn. What members have stays in the fleet.
    pub fn named_to(&self, worker: PeerId, is_member: bool) -> Vec<PeerId> {
        self.answers
            .iter()
            .filter(|&(_, &it)| it == Answer::Holds || (it == Answer::HoldsInFleet && is_member))
            .map(|(&peer, _)| peer)
            .filter(|&peer| peer != worker)
            .collect()
    }

    /// Whether sources were asked for their prices. A job does that once.
    pub fn were_invited(&self) -> bool {
        self.invited.is_some()
    }

    pub fn on_invited(&mut self, holders: Vec<PeerId>) {
        self.invited = Some(holders);
    }

    /// Returns the invited sources to the first caller.
    pub fn take_invited(&mut self) -> Vec<PeerId> {
        self.invited
            .as_mut()
            .map(core::mem::take)
            .unwrap_or_default()
    }
}

/// Until when a job waits for the answer of a neighbour that it asks now.
pub fn answer_due(context: &Context, peer: &PeerId) -> Instant {
    context.now + ANSWER_WITHIN + context.mesh.round_trip(peer).min(ROUND_TRIP_MAX)
}
