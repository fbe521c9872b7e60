//! Audit batches: results of one worker that become final or are invalidated together.
//! specs/protocol/verification.md §4.
//!
//! ```text
//!              deliver        draw_fresh       draw               agree, for each audit
//! Filling ───────────────► some newest ───► Drawn (closed) ─────────────────────────────► final
//!                          results drawn        │ an audit differs
//!                                               └───────────────────────────────────────► void
//! ```
//!
//! A batch fills as results are delivered. While it fills, some of the newest results are drawn at
//! random from time to time. When it closes, as many more are drawn as its size needs. Somebody
//! else then executes the drawn tasks again. If all of these executions agree, the batch becomes
//! final. If one differs, it is invalidated.
//!
//! This module only keeps the task numbers. Its caller has the outcomes, and compares them.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::ops::Range;
use pocketmesh_types::{PeerId, RangeSet, TaskIndex};
use serde::{Deserialize, Serialize};

/// Identifies a batch within its job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BatchId(pub u32);

/// Whether a batch still accepts results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Filling,
    /// It accepts no more results, and all its audits are drawn.
    Drawn,
}

/// Results of one worker that become final or are invalidated together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditBatch {
    owner: PeerId,
    stage: Stage,
    results: RangeSet,
    /// Results that were delivered after the last draw.
    fresh: RangeSet,
    /// All results that were drawn so far.
    drawn: BTreeSet<TaskIndex>,
    /// Drawn results whose audits have not agreed yet.
    open: BTreeSet<TaskIndex>,
}

impl AuditBatch {
    fn new(owner: PeerId) -> Self {
        Self {
            owner,
            stage: Stage::Filling,
            results: RangeSet::default(),
            fresh: RangeSet::default(),
            drawn: BTreeSet::new(),
            open: BTreeSet::new(),
        }
    }

    /// The worker that delivered the results.
    pub fn owner(&self) -> PeerId {
        self.owner
    }

    /// Whether it still accepts results.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// The results in it.
    pub fn results(&self) -> &RangeSet {
        &self.results
    }

    /// The number of results that were delivered after the last draw.
    pub fn fresh(&self) -> u32 {
        self.fresh.len()
    }

    /// These results.
    pub fn fresh_results(&self) -> &RangeSet {
        &self.fresh
    }

    /// The number of results drawn so far.
    pub fn audits(&self) -> u32 {
        u32::try_from(self.drawn.len()).expect("no more than results")
    }

    /// Whether a result was drawn.
    pub fn has_drawn(&self, task: TaskIndex) -> bool {
        self.drawn.contains(&task)
    }

    /// The results that can still be drawn: a second audit of one proves nothing.
    pub fn undrawn(&self) -> RangeSet {
        let mut undrawn = self.results.clone();
        for &task in &self.drawn {
            undrawn.remove(task);
        }
        undrawn
    }

    /// Drawn results whose audits have not agreed yet.
    pub fn open_audits(&self) -> impl Iterator<Item = TaskIndex> + '_ {
        self.open.iter().copied()
    }

    /// Whether it is closed and all its audits have agreed.
    pub fn has_passed(&self) -> bool {
        self.stage == Stage::Drawn && self.open.is_empty()
    }
}

/// The batches of a job that are neither final nor invalidated.
#[derive(Debug, Clone, Default)]
pub struct AuditBatches {
    windows: BTreeMap<BatchId, AuditBatch>,
    filling: BTreeMap<PeerId, BatchId>,
    next: u32,
}

impl AuditBatches {
    /// The batch for a worker's next results.
    pub fn of(&mut self, worker: PeerId) -> BatchId {
        if let Some(&id) = self.filling.get(&worker) {
            return id;
        }
        let id = BatchId(self.next);
        self.add(id, worker);
        id
    }

    fn add(&mut self, id: BatchId, owner: PeerId) {
        self.next = self.next.max(id.0 + 1);
        self.windows.insert(id, AuditBatch::new(owner));
        self.filling.insert(owner, id);
    }

    /// Restores a batch from before the restart.
    pub fn restore(&mut self, id: BatchId, owner: PeerId) {
        if !self.windows.contains_key(&id) {
            self.add(id, owner);
        }
    }

    /// One batch.
    pub fn get(&self, id: BatchId) -> Option<&AuditBatch> {
        self.windows.get(&id)
    }

    /// All batches.
    pub fn iter(&self) -> impl Iterator<Item = (BatchId, &AuditBatch)> {
        self.windows.iter().map(|(&id, window)| (id, window))
    }

    /// The batches that still accept results.
    pub fn filling(&self) -> impl Iterator<Item = (BatchId, &AuditBatch)> {
        self.filling
            .values()
            .filter_map(|id| Some((*id, self.windows.get(id)?)))
    }

    /// Adds results that are delivered and on disk. Returns whether it did: a closed batch accepts
    /// none, and no batch accepts a result twice.
    pub fn deliver(&mut self, id: BatchId, tasks: Range<TaskIndex>) -> bool {
        match self.windows.get_mut(&id) {
            Some(window) if window.stage == Stage::Filling => {
                let is_new = window.results.insert_range(tasks.clone());
                is_new && window.fresh.insert_range(tasks)
            }
            _ => false,
        }
    }

    /// Removes a result that was decided by other means. It no longer shares the fate of its
    /// batch.
    pub fn take_out(&mut self, id: BatchId, task: TaskIndex) {
        if let Some(window) = self.windows.get_mut(&id) {
            window.results.remove(task);
            window.fresh.remove(task);
            window.open.remove(&task);
        }
    }

    /// Draws `count` of the results that were delivered after the last draw, or all if there are
    /// fewer. The batch stays open. `below(m)` must return a number below m that nobody could
    /// predict.
    pub fn draw_fresh(
        &mut self,
        id: BatchId,
        count: u32,
        below: impl FnMut(u32) -> u32,
    ) -> Vec<TaskIndex> {
        let Some(window) = self.filling_now(id) else {
            return Vec::new();
        };
        let audits = window.fresh.at(sample(window.fresh.len(), count, below));
        self.restore_drawn(id, &audits, false);
        audits
    }

    /// Closes a batch and draws `count` of the results that were not drawn before, or all if there
    /// are fewer.
    pub fn draw(
        &mut self,
        id: BatchId,
        count: u32,
        below: impl FnMut(u32) -> u32,
    ) -> Vec<TaskIndex> {
        if self.filling_now(id).is_none() {
            return Vec::new();
        }
        let undrawn = self.get(id).map(AuditBatch::undrawn).unwrap_or_default();
        let audits = undrawn.at(sample(undrawn.len(), count, below));
        self.restore_drawn(id, &audits, true);
        audits
    }

    fn filling_now(&self, id: BatchId) -> Option<&AuditBatch> {
        self.windows
            .get(&id)
            .filter(|window| window.stage == Stage::Filling)
    }

    /// Records that these results of a batch were drawn, and whether it was closed.
    pub fn restore_drawn(&mut self, id: BatchId, audits: &[TaskIndex], is_closed: bool) {
        let Some(window) = self.windows.get_mut(&id) else {
            return;
        };
        let audits = audits
            .iter()
            .copied()
            .filter(|&task| window.results.contains(task));
        for task in audits {
            window.drawn.insert(task);
            window.open.insert(task);
        }
        window.fresh = RangeSet::default();
        if is_closed {
            window.stage = Stage::Drawn;
            if self.filling.get(&window.owner) == Some(&id) {
                self.filling.remove(&window.owner);
            }
        }
    }

    /// Records that an audit agreed with the result.
    pub fn agree(&mut self, id: BatchId, task: TaskIndex) {
        if let Some(window) = self.windows.get_mut(&id) {
            window.open.remove(&task);
        }
    }

    /// Removes and returns a batch that has passed, to be made final.
    pub fn take_passed(&mut self, id: BatchId) -> Option<AuditBatch> {
        if self.windows.get(&id)?.has_passed() {
            self.remove(id)
        } else {
            None
        }
    }

    /// Removes and returns all batches of a worker, because one of its claims was refuted.
    pub fn invalidate(&mut self, owner: &PeerId) -> Vec<(BatchId, AuditBatch)> {
        let ids: Vec<BatchId> = self
            .windows
            .iter()
            .filter(|(_, window)| window.owner == *owner)
            .map(|(&id, _)| id)
            .collect();
        ids.into_iter()
            .filter_map(|id| Some((id, self.remove(id)?)))
            .collect()
    }

    /// Removes and returns a batch.
    pub fn remove(&mut self, id: BatchId) -> Option<AuditBatch> {
        let window = self.windows.remove(&id)?;
        if self.filling.get(&window.owner) == Some(&id) {
            self.filling.remove(&window.owner);
        }
        Some(window)
    }
}

/// Draws `count` different numbers below `len`, with equal probability for every selection (R. W.
/// Floyd's algorithm).
fn sample(len: u32, count: u32, mut below: impl FnMut(u32) -> u32) -> BTreeSet<u32> {
    let mut chosen = BTreeSet::new();
    for last in len.saturating_sub(count)..len {
        let place = below(last + 1);
        if !chosen.insert(place) {
            chosen.insert(last);
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    fn rng(seed: u64) -> impl FnMut(u32) -> u32 {
        let mut state = seed;
        move |bound| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            u32::try_from((state >> 33) % u64::from(bound)).expect("below a u32")
        }
    }

    #[test]
    fn every_result_is_drawn_equally_often() {
        let mut hits = [0_u32; 10];
        let mut roll = rng(1);
        for _ in 0..20_000 {
            let chosen = sample(10, 3, &mut roll);
            assert_eq!(chosen.len(), 3);
            chosen.iter().for_each(|&place| hits[place as usize] += 1);
        }
        assert!(
            hits.iter().all(|&hits| (5_700..6_300).contains(&hits)),
            "{hits:?}"
        );
    }

    #[test]
    fn a_window_is_final_only_after_all_that_was_drawn_agreed() {
        let mut windows = AuditBatches::default();
        let id = windows.of(peer(1));
        assert!(windows.deliver(id, 10..30) && !windows.deliver(id, 29..31));
        let audits = windows.draw(id, 5, rng(2));
        assert_eq!(
            (audits.len(), windows.get(id).map(AuditBatch::audits)),
            (5, Some(5))
        );
        assert!(!windows.deliver(id, 40..41), "closed");
        for &task in &audits {
            assert_eq!(windows.take_passed(id), None);
            windows.agree(id, task);
        }
        assert_eq!(
            windows.take_passed(id).map(|window| window.results.len()),
            Some(20)
        );
        assert_eq!(windows.take_passed(id), None, "once");
    }

    #[test]
    fn each_draw_from_a_filling_window_takes_new_results_and_none_twice() {
        let mut windows = AuditBatches::default();
        let id = windows.of(peer(1));
        let mut drawn = BTreeSet::new();
        for part in 0..4 {
            assert!(windows.deliver(id, part * 10..part * 10 + 10));
            let audits = windows.draw_fresh(id, 2, rng(u64::from(part)));
            assert!(
                audits.len() == 2 && audits.iter().all(|task| task / 10 == part),
                "{audits:?}"
            );
            drawn.extend(audits);
        }
        assert!(
            windows.draw_fresh(id, 2, rng(9)).is_empty(),
            "nothing was delivered since"
        );
        drawn.iter().for_each(|&task| windows.agree(id, task));
        assert_eq!(windows.take_passed(id), None, "it still fills");
        let rest = windows.draw(id, 100, rng(10));
        assert!(rest.len() == 32 && rest.iter().all(|task| drawn.insert(*task)));
        assert_eq!(windows.get(id).map(AuditBatch::audits), Some(40));
        rest.iter().for_each(|&task| windows.agree(id, task));
        assert!(windows.take_passed(id).is_some());
    }

    #[test]
    fn a_refuted_worker_loses_all_its_windows_and_no_other_does() {
        let mut windows = AuditBatches::default();
        let (first, other) = (windows.of(peer(1)), windows.of(peer(2)));
        windows.deliver(first, 0..5);
        windows.draw(first, 1, rng(3));
        let second = windows.of(peer(1));
        assert_ne!(first, second);
        windows.deliver(second, 5..7);
        let voided: Vec<BatchId> = windows
            .invalidate(&peer(1))
            .into_iter()
            .map(|(id, _)| id)
            .collect();
        assert_eq!(voided, [first, second]);
        assert_eq!(
            windows.iter().map(|(id, _)| id).collect::<Vec<_>>(),
            [other]
        );
        assert!(windows.of(peer(1)) > second, "a number is never used again");
    }

    #[test]
    fn a_removed_result_is_not_audited_and_leaves_its_window() {
        let mut windows = AuditBatches::default();
        let id = windows.of(peer(1));
        windows.deliver(id, 0..3);
        windows.draw(id, 3, rng(5));
        windows.agree(id, 0);
        windows.take_out(id, 2);
        let open: Vec<TaskIndex> = windows
            .get(id)
            .expect("not final yet")
            .open_audits()
            .collect();
        assert_eq!(open, [1]);
        windows.agree(id, 1);
        let passed = windows
            .take_passed(id)
            .expect("all remaining audits have agreed");
        assert_eq!(passed.results().iter().collect::<Vec<TaskIndex>>(), [0, 1]);
    }

    #[test]
    fn short_windows_are_drawn_whole() {
        let mut windows = AuditBatches::default();
        let id = windows.of(peer(1));
        windows.deliver(id, 3..6);
        windows.deliver(id, 9..10);
        assert_eq!(windows.draw(id, 100, rng(4)), [3, 4, 5, 9]);
    }
}
