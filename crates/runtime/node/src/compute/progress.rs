//! Carries the news of the native tasks on this device to their requesters.
//! specs/protocol/native.md §7.

use pocketmesh_native::Progress;
use pocketmesh_protocol::{Peer, RunId};
use pocketmesh_types::{Bytes, LeaseId, PeerId, TaskIndex, limits};
use pocketmesh_wire::message::{NativeProgress, TaskProgress};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The time between two messages about running tasks.
pub const EVERY: Duration = Duration::from_millis(250);
/// What the news of a task takes besides its output and its notes.
const TASK_BYTES: usize = 128;

type News = (LeaseId, TaskIndex, TaskProgress);

/// The news that waits for the next message to each requester.
#[derive(Default)]
pub struct Outbox {
    waiting: BTreeMap<PeerId, Vec<News>>,
    /// The requesters with news from a time when they were connected. Other news waits for the
    /// task's claim, because a requester that has restarted may not know of the task before.
    due: BTreeSet<PeerId>,
}

impl Outbox {
    /// Takes the news of a run for another peer. Of the news for one that
    /// is away, only each task's latest figures wait.
    pub fn add(&mut self, peer: &Peer, run: RunId, mut progress: TaskProgress) {
        let Some((requester, lease, task)) = peer.follower_of(run) else {
            return;
        };
        let waiting = self.waiting.entry(requester).or_default();
        if peer.peers().any(|other| *other == requester) {
            self.due.insert(requester);
        } else {
            let leases = BTreeSet::from_iter(peer.taken_leases().map(|(&lease, _)| lease));
            waiting.retain(|news| leases.contains(&news.0) && (news.0, news.1) != (lease, task));
            (progress.stdout, progress.stderr) = Default::default();
        }
        waiting.push((lease, task, progress));
    }

    pub fn requesters(&self) -> Vec<PeerId> {
        self.due.iter().copied().collect()
    }

    /// All that waits for a requester.
    pub fn take(&mut self, requester: &PeerId) -> Vec<NativeProgress> {
        let mut messages: Vec<NativeProgress> = Vec::new();
        let mut bytes = 0;
        self.due.remove(requester);
        for news in self.waiting.remove(requester).unwrap_or_default() {
            let TaskProgress {
                stdout,
                stderr,
                notes,
                ..
            } = &news.2;
            let notes: usize = notes.iter().map(String::len).sum();
            let len = TASK_BYTES + stdout.1.len() + stderr.1.len() + notes;
            bytes += len;
            match messages.last_mut() {
                Some(last) if bytes <= limits::MESSAGE_BYTES_TARGET => last.tasks.push(news),
                Some(_) | None => {
                    messages.push(NativeProgress { tasks: vec![news] });
                    bytes = len;
                }
            }
        }
        messages
    }
}

/// The runner's news as a message has it.
pub fn of(progress: Progress) -> TaskProgress {
    TaskProgress {
        // Zero means that the command has not started.
        ran_ms: progress.ran.as_micros().div_ceil(1000) as u64,
        peak_memory: progress.peak_memory,
        stdout: (progress.stdout.0, Bytes(progress.stdout.1)),
        stderr: (progress.stderr.0, Bytes(progress.stderr.1)),
        notes: progress.notes,
    }
}
