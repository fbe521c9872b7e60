//! How much faster than the others a worker has filled its batch.
//! specs/protocol/verification.md §4.
//!
//! Saboteurs hold a share of the leases. But a worker that computes nothing is fast, and delivers
//! more than its share of the results. So the faster a batch was filled, the more of it is
//! audited. The pace is measured against the slower workers. Saboteurs cannot push that average up,
//! however fast they are.

use super::{batches::BatchId, sizing::Ppm};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::PeerId;

/// The number of results that each worker of a job has delivered, now and when each batch began.
#[derive(Debug, Default)]
pub struct Paces {
    delivered: BTreeMap<PeerId, u64>,
    agreed: BTreeMap<PeerId, u32>,
    /// What each worker had delivered when a batch that still fills got its first result.
    before: BTreeMap<BatchId, BTreeMap<PeerId, u64>>,
}

impl Paces {
    /// A worker has delivered the first result of a task, into this batch.
    pub fn on_delivered(&mut self, worker: PeerId, window: BatchId) {
        if !self.before.contains_key(&window) {
            self.before.insert(window, self.delivered.clone());
        }
        *self.delivered.entry(worker).or_default() += 1;
    }

    /// A batch takes no more results.
    pub fn on_closed(&mut self, window: BatchId) {
        self.before.remove(&window);
    }

    /// An audit has agreed with a worker.
    pub fn on_agreed(&mut self, worker: PeerId) {
        *self.agreed.entry(worker).or_default() += 1;
    }

    /// The number of audits that have agreed with a worker.
    pub fn agreed(&self, worker: &PeerId) -> u32 {
        self.agreed.get(worker).copied().unwrap_or_default()
    }

    /// How many times as fast as the average a worker has filled a batch, at least 1. The average
    /// leaves out the fastest `workers`: as many as there may be `saboteurs`.
    pub fn of(&self, worker: &PeerId, window: BatchId, workers: &[PeerId], saboteurs: Ppm) -> f64 {
        let before = self.before.get(&window);
        let since = |peer: &PeerId| {
            let now = self.delivered.get(peer).copied().unwrap_or_default();
            now - before
                .and_then(|before| before.get(peer))
                .copied()
                .unwrap_or_default()
        };
        let mut counts: Vec<u64> = workers.iter().map(since).collect();
        if !workers.contains(worker) {
            counts.push(since(worker));
        }
        counts.sort_unstable();
        let mut left = counts.len() as f64 * (1.0 - f64::from(saboteurs.0.min(999_999)) / 1e6);
        let slower = left;
        let mut sum = 0.0;
        for count in counts {
            // The last worker may count in part. If a fifth may be saboteurs, four of five workers
            // count, and 2.4 of three.
            let part = left.clamp(0.0, 1.0);
            sum += part * count as f64;
            left -= part;
        }
        (since(worker) as f64 * slower / sum).max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIFTH: Ppm = Ppm(200_000);

    fn workers(count: u8) -> Vec<PeerId> {
        (0..count).map(|name| PeerId([name; 32])).collect()
    }

    fn filled(counts: &[u32]) -> (Paces, Vec<PeerId>) {
        let mut paces = Paces::default();
        let workers = workers(u8::try_from(counts.len()).expect("a few"));
        for (at, (worker, &count)) in workers.iter().zip(counts).enumerate() {
            (0..count).for_each(|_| paces.on_delivered(*worker, BatchId(at as u32)));
        }
        (paces, workers)
    }

    /// Measures all batches from the beginning, whichever worker delivered first.
    fn of(counts: &[u32], worker: usize) -> f64 {
        let (mut paces, workers) = filled(counts);
        paces.before.values_mut().for_each(BTreeMap::clear);
        paces.of(&workers[worker], BatchId(worker as u32), &workers, FIFTH)
    }

    #[test]
    fn equal_workers_are_as_fast_as_the_others_however_many_there_are() {
        for count in [1, 2, 3, 5, 20] {
            assert!(
                (of(&alloc::vec![100; count], 0) - 1.0).abs() < 1e-9,
                "{count}"
            );
        }
    }

    #[test]
    fn a_fifth_of_the_workers_cannot_hide_its_pace_behind_itself() {
        let mut counts = [100; 20];
        counts[..4].fill(100_000);
        assert!((of(&counts, 0) - 1_000.0).abs() < 1e-6);
        assert_eq!(of(&counts, 10), 1.0, "the others are not slower for it");
        assert!(
            of(&[100_000, 0, 0, 0, 0], 0).is_infinite(),
            "nothing to compare with"
        );
    }

    #[test]
    fn only_what_came_while_the_window_filled_counts() {
        let (mut paces, workers) = filled(&[1_000, 1_000, 1_000, 1_000, 1_000]);
        paces.on_closed(BatchId(0));
        for worker in &workers {
            (0..10).for_each(|_| paces.on_delivered(*worker, BatchId(9)));
        }
        (0..10).for_each(|_| paces.on_delivered(workers[0], BatchId(9)));
        assert!((paces.of(&workers[0], BatchId(9), &workers, FIFTH) - 2.0).abs() < 1e-9);
    }
}
