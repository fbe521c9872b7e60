//! The outputs of decided tasks: a result counts only when they are here.
//! specs/protocol/verification.md §3.

use super::task_state::TaskState;
use crate::input::Item;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use pocketmesh_types::{BlobId, Outcome, Output, PeerId, TaskIndex};

/// The outputs that a job fetches from its workers.
///
/// Several tasks may have the same output. It is fetched once, and all of them wait for it.
#[derive(Debug, Default)]
pub struct Outputs {
    awaited: BTreeMap<Item, Awaited>,
    /// The fetched outputs of each task that is not settled yet.
    fetched: BTreeMap<TaskIndex, BTreeSet<Item>>,
    /// What each of these tasks has missed, by the list of files that shows it.
    misses: BTreeMap<TaskIndex, BTreeMap<BlobId, String>>,
    /// The tasks whose outputs are fetched again when their workers are back.
    postponed: BTreeSet<TaskIndex>,
}

/// An output that is being fetched.
#[derive(Debug, Default)]
pub struct Awaited {
    /// The peers that were asked for it.
    pub(crate) asked: BTreeSet<PeerId>,
    /// The tasks that wait for it.
    pub(crate) tasks: BTreeSet<TaskIndex>,
    /// Whether this device has delayed the fetch, so that the peers may have dropped the output.
    pub(crate) was_delayed: bool,
}

impl Outputs {
    /// The outputs of a task that have to be fetched: neither empty, nor attached to a claim, nor
    /// in our store.
    pub fn missing(
        &self,
        task: TaskIndex,
        ballot: &TaskState,
        outcome: &Outcome,
    ) -> Vec<(Item, Output)> {
        let fetched = self.fetched.get(&task);
        let is_here = |(item, output): &(Item, Output)| {
            output.len == 0
                || ballot.own().is_some()
                || fetched.is_some_and(|fetched| fetched.contains(item))
                || matches!(item, Item::Blob(blob) if ballot.inline(blob).is_some())
        };
        let outputs = [
            (Item::Blob(outcome.stdout.id), outcome.stdout),
            (Item::Blob(outcome.stderr.id), outcome.stderr),
            (Item::Tree(outcome.files.id), outcome.files),
        ];
        outputs
            .into_iter()
            .filter(|output| !is_here(output))
            .collect()
    }

    /// Records that a task waits for an output. If no other task does, `from` names the peers that
    /// can serve it, and this returns them, so that the caller starts the fetch.
    pub fn want(
        &mut self,
        task: TaskIndex,
        item: Item,
        from: impl FnOnce() -> Vec<PeerId>,
    ) -> Option<Vec<PeerId>> {
        let awaited = self.awaited.entry(item).or_default();
        let is_first = awaited.tasks.is_empty();
        awaited.tasks.insert(task);
        is_first.then(|| {
            let from = from();
            awaited.asked.extend(&from);
            from
        })
    }

    /// Whether a task waits for this output.
    pub fn awaits(&self, item: &Item) -> bool {
        self.awaited.contains_key(item)
    }

    /// The outputs that are being fetched.
    pub fn awaited(&self) -> impl Iterator<Item = Item> + '_ {
        self.awaited.keys().copied()
    }

    /// This device has delayed the fetch of an output.
    pub fn on_delayed(&mut self, item: &Item) {
        if let Some(awaited) = self.awaited.get_mut(item) {
            awaited.was_delayed = true;
        }
    }

    /// The fetch of an output has ended. `None` if no task waited for it.
    pub fn take_awaited(&mut self, item: &Item) -> Option<Awaited> {
        self.awaited.remove(item)
    }

    /// The fetch for a task has failed while its worker was away.
    pub fn postpone(&mut self, task: TaskIndex) {
        self.postponed.insert(task);
    }

    /// Takes all such tasks.
    pub fn take_postponed(&mut self) -> BTreeSet<TaskIndex> {
        core::mem::take(&mut self.postponed)
    }

    /// An output of a task is in our store.
    pub fn add(&mut self, task: TaskIndex, item: Item) {
        self.fetched.entry(task).or_default().insert(item);
    }

    /// These files of a task, or of all that wait for them, show a miss.
    pub fn on_missed(&mut self, files: BlobId, task: Option<TaskIndex>, why: &str) {
        let awaited = self.awaited.get(&Item::Tree(files));
        let waiting = awaited.into_iter().flat_map(|awaited| &awaited.tasks);
        for &task in waiting.chain(&task) {
            let misses = self.misses.entry(task).or_default();
            misses.insert(files, why.into());
        }
    }

    /// What a task with this outcome has missed.
    pub fn miss(&self, task: TaskIndex, outcome: &Outcome) -> Option<String> {
        self.misses.get(&task)?.get(&outcome.files.id).cloned()
    }

    /// Forgets which outputs of a task were fetched, and what they show.
    pub fn forget(&mut self, task: TaskIndex) {
        self.misses.remove(&task);
        self.fetched.remove(&task);
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}
