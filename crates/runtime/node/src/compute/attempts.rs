//! The attempts at the tasks of our native jobs: the news of those that run, and a record of each
//! that has ended. specs/protocol/native.md §7.
//!
//! Nothing is decided here.

pub mod file;

use super::{names::device_name, pins, results::Results, story::Stories};
use file::{AttemptFile, line_of};
use pocketmesh_api::{
    ATTACHED_BYTES_MAX, Attached,
    attempt::{Attempt, AttemptState, OutputPiece},
};
use pocketmesh_blobs::Store;
use pocketmesh_io::now;
use pocketmesh_protocol::{
    Peer,
    compute::{self, job::view::JobView},
};
use pocketmesh_types::{Bytes, Instant, JobId, PeerId, TaskIndex, UnixTime};
use pocketmesh_wire::message::TaskProgress;
use std::collections::{BTreeMap, VecDeque};

/// The newest output that is kept of a running attempt, of both streams together.
const OUTPUT_BYTES_MAX: usize = 256 << 10;
/// The same for one that is lost.
const LOST_BYTES_MAX: usize = 64 << 10;
/// What a piece counts for besides its bytes.
const PIECE_BYTES: usize = 64;
const NOTES_MAX: usize = 8;
const NOTE_CHARS_MAX: usize = 1000;

/// A task on a device.
pub type Seat = (JobId, TaskIndex, PeerId);

pub struct Attempts {
    store: Store,
    results: Results,
    running: BTreeMap<Seat, Running>,
    /// Numbers attempts and pieces. It begins at the time, so it also grows across a restart.
    count: u64,
    /// Why each device has last lost an attempt at a running job, if it has said so.
    complaints: BTreeMap<(JobId, PeerId), String>,
}

struct Running {
    attempt: Attempt,
    /// When a worker got the task. Another time means another attempt.
    assigned: Option<Instant>,
    /// When its command began, if it has.
    began: Option<UnixTime>,
    pieces: VecDeque<(u64, OutputPiece)>,
    bytes: usize,
}

impl Attempts {
    /// Pins what the failed attempts of earlier runs have written.
    pub fn new(store: Store, results: Results, jobs: &compute::jobs::Jobs) -> Self {
        let native = jobs.iter().filter(|job| job.spec().is_native());
        for job in native.map(JobView::id) {
            if jobs.releases().get(&job).is_none() {
                AttemptFile::of(&results, &job).pin_failed(&store, &job);
            }
        }
        Self {
            store,
            results,
            running: BTreeMap::new(),
            count: now().0.saturating_mul(1000),
            complaints: BTreeMap::new(),
        }
    }

    pub fn are_any_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Takes the news of a device about a task, if it has that task. Returns its new notes.
    pub fn on_progress(&mut self, peer: &Peer, seat: Seat, progress: TaskProgress) -> Vec<String> {
        let Some(assigned) = assignment(peer, seat) else {
            return Vec::new();
        };
        if self
            .running
            .get(&seat)
            .is_some_and(|it| it.assigned != assigned)
        {
            self.lose(seat);
        }
        if !self.running.contains_key(&seat) {
            let begun = self.begin(peer, seat, assigned);
            self.running.insert(seat, begun);
        }
        self.count += 1;
        let running = self.running.get_mut(&seat);
        running.map_or(Vec::new(), |it| it.add(self.count, progress))
    }

    /// Records an attempt that has an outcome, and pins its outputs.
    pub fn keep(&mut self, peer: &Peer, ended: compute::Attempt, stories: &mut Stories) {
        let compute::Attempt {
            job,
            device,
            took,
            result,
        } = ended;
        let Some((view, outcome)) = peer.jobs().get(&job).zip(result.outcome) else {
            return;
        };
        let seat = (job, result.task, device);
        let mut attempt = match self.running.remove(&seat) {
            Some(running) => running.attempt,
            None => {
                let ran_ms = took.unwrap_or_default().as_millis() as u64;
                let begun = self.begin(peer, seat, None).attempt;
                let started = UnixTime(begun.started.0.saturating_sub(ran_ms));
                Attempt {
                    ran_ms,
                    started,
                    ..begun
                }
            }
        };
        attempt.outcome = Some(outcome);
        if view.spec().is_success(outcome.exit) {
            attempt.state = AttemptState::Succeeded;
            // Once the file has begun, readers count on the length of what precedes it.
            if AttemptFile::of(&self.results, &job).len() == 0
                && line_of(&attempt).is_ok_and(|line| stories.add_attempt(job, &line))
            {
                return;
            }
        } else {
            attempt.state = AttemptState::Failed;
            let streams = [(false, result.stdout), (true, result.stderr)].into_iter();
            let pieces = streams.flat_map(|(is_stderr, bytes)| {
                pieces_of(is_stderr, (0, bytes.unwrap_or_default()))
            });
            attempt.output = pieces.collect();
            pins::pin_outcome(&self.store, &outcome, &job);
        }
        self.write(&job, &attempt);
    }

    /// Records the attempts whose devices no longer have their tasks.
    pub fn sweep(&mut self, peer: &Peer) {
        let running = self.running.iter();
        let lost = running.filter(|(seat, it)| assignment(peer, **seat) != Some(it.assigned));
        for seat in Vec::from_iter(lost.map(|(seat, _)| *seat)) {
            self.lose(seat);
        }
        let is_running = |job: &JobId| peer.jobs().get(job).is_some_and(JobView::is_running);
        self.complaints.retain(|(job, _), _| is_running(job));
    }

    /// The running attempts of a job with their output `since` a count, and the present count.
    pub fn running(&self, job: &JobId, since: u64) -> (Vec<Attempt>, u64) {
        let attempts = self.of(job).map(|running| {
            let newer = running.pieces.iter().filter(|(count, _)| *count > since);
            Attempt {
                ran_ms: running.ran_ms(),
                output: newer.map(|(_, piece)| piece.clone()).collect(),
                ..running.attempt.clone()
            }
        });
        (attempts.collect(), self.count)
    }

    /// The running attempts of a job, without their output.
    pub fn outlines(&self, job: &JobId) -> impl Iterator<Item = &Attempt> {
        self.of(job).map(|running| &running.attempt)
    }

    /// Why a device has last lost an attempt at a job.
    pub fn complaint_of(&self, job: JobId, device: PeerId) -> Option<&String> {
        self.complaints.get(&(job, device))
    }

    fn of(&self, job: &JobId) -> impl Iterator<Item = &Running> {
        let from = self.running.range((*job, 0, PeerId([0; 32]))..);
        from.map_while(move |((of, ..), running)| (of == job).then_some(running))
    }

    fn begin(
        &mut self,
        peer: &Peer,
        (job, task, device): Seat,
        assigned: Option<Instant>,
    ) -> Running {
        self.count += 1;
        let attempt = Attempt {
            number: self.count,
            index: peer
                .jobs()
                .get(&job)
                .map_or(0, |it| it.spec().index_of(task)),
            device,
            device_name: device_name(peer, &device),
            state: AttemptState::Running,
            started: now(),
            ran_ms: 0,
            peak_memory: None,
            notes: Vec::new(),
            outcome: None,
            output: Vec::new(),
        };
        Running {
            attempt,
            assigned,
            began: None,
            pieces: VecDeque::new(),
            bytes: 0,
        }
    }

    fn lose(&mut self, seat @ (job, _, device): Seat) {
        let Some(mut running) = self.running.remove(&seat) else {
            return;
        };
        // A device that could not start the command has said why.
        if let Some(note) = running
            .attempt
            .notes
            .last()
            .filter(|_| running.began.is_none())
        {
            self.complaints.insert((job, device), note.clone());
        }
        running.keep_output(LOST_BYTES_MAX);
        let attempt = Attempt {
            state: AttemptState::Lost,
            ran_ms: running.ran_ms(),
            output: running.pieces.into_iter().map(|(_, it)| it).collect(),
            ..running.attempt
        };
        self.write(&job, &attempt);
    }

    fn write(&self, job: &JobId, attempt: &Attempt) {
        if let Err(error) = AttemptFile::of(&self.results, job).append(attempt) {
            tracing::warn!(%error, "failed to record an attempt at a task");
        }
        self.results.on_written(job);
    }
}

impl Running {
    fn add(&mut self, count: u64, progress: TaskProgress) -> Vec<String> {
        let attempt = &mut self.attempt;
        attempt.ran_ms = progress.ran_ms;
        attempt.peak_memory = Some(progress.peak_memory).filter(|&bytes| bytes > 0);
        if progress.ran_ms > 0 && self.began.is_none() {
            attempt.started = UnixTime(now().0.saturating_sub(progress.ran_ms));
            self.began = Some(attempt.started);
        }
        let notes = progress.notes.iter().take(NOTES_MAX - attempt.notes.len());
        let one_line = |note: &String| note.replace(char::is_control, " ");
        let notes =
            Vec::from_iter(notes.map(|note| one_line(note).chars().take(NOTE_CHARS_MAX).collect()));
        attempt.notes.extend_from_slice(&notes);
        let pieces = [
            pieces_of(false, progress.stdout),
            pieces_of(true, progress.stderr),
        ];
        for piece in pieces.into_iter().flatten() {
            self.bytes += PIECE_BYTES + piece.bytes.0.len();
            self.pieces.push_back((count, piece));
        }
        self.keep_output(OUTPUT_BYTES_MAX);
        notes
    }

    fn ran_ms(&self) -> u64 {
        self.began
            .map_or(0, |began| now().0.saturating_sub(began.0))
    }

    /// Drops the oldest pieces beyond so many bytes, but never the last one.
    fn keep_output(&mut self, bytes: usize) {
        while self.bytes > bytes
            && self.pieces.len() > 1
            && let Some((_, oldest)) = self.pieces.pop_front()
        {
            self.bytes -= PIECE_BYTES + oldest.bytes.0.len();
        }
    }
}

/// The API attaches only few bytes at a time.
fn pieces_of(is_stderr: bool, (offset, Bytes(bytes)): (u64, Bytes)) -> Vec<OutputPiece> {
    let chunks = (0..).zip(bytes.chunks(ATTACHED_BYTES_MAX as usize));
    let pieces = chunks.map(|(number, chunk)| OutputPiece {
        is_stderr,
        offset: offset.saturating_add(number * ATTACHED_BYTES_MAX),
        bytes: Attached(chunk.into()),
    });
    pieces.collect()
}

/// `None` unless the device has this task. For a worker, it says since when.
fn assignment(peer: &Peer, (job, task, device): Seat) -> Option<Option<Instant>> {
    let job = peer.jobs().get(&job).filter(|job| job.spec().is_native())?;
    let ballot = job
        .task_states()
        .get(&task)
        .filter(|it| job.is_running() && !it.is_settled())?;
    if device == peer.me() {
        return (ballot.is_checking() || ballot.own().is_some()).then_some(None);
    }
    let seat = ballot
        .assignments()
        .values()
        .find(|seat| seat.worker == device)?;
    Some(Some(seat.assigned))
}
