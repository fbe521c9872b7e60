//! Which batches close because their results have waited for long enough.
//! specs/protocol/verification.md §4.
//!
//! A batch needs about as many audits whether it is short or long. So closing early costs little
//! where tasks are short, and nearly a second run of everything where they are long.

use super::batches::BatchId;
use crate::compute::status::Sample;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::Instant;

/// How long a batch fills before it is old.
const AGE_MAX: Duration = Duration::from_secs(180);
/// The same for a pool that is not cheap. Each pool costs this device some hundred runs, so only a
/// campaign is worth several. *Guess*.
const DEAR_POOL_AGE_MAX: Duration = Duration::from_secs(6 * 3_600);
/// A batch is cheap if it has this many results for each of its audits.
const CHEAP_RESULTS_PER_AUDIT: u32 = 5;
/// Workers are paid for no later batch while a closed one is audited. So batches that take turns
/// wait this many times as long as the audits before them took.
const REST_PER_AUDIT: u32 = 2;

/// How a job stands when its batches are reviewed.
#[derive(Debug, Clone, Copy)]
pub struct Outlook {
    /// Whether a closed batch still waits for its audits.
    pub is_behind: bool,
    /// Whether the batches are likely to close by themselves before they are twice as old.
    pub ends_soon: bool,
    /// Whether they close as a pool, all of which was delivered since the last start. Otherwise a
    /// device that is restarted every few hours would never find its pool old.
    pub is_new_pool: bool,
}

/// The ages of the batches that still fill. They begin anew at a restart.
#[derive(Debug, Default)]
pub struct Ages {
    first_seen: BTreeMap<BatchId, Instant>,
    due: BTreeSet<BatchId>,
    /// When the last batch became due.
    last_due: Instant,
    behind_since: Option<Instant>,
    next_turn: Instant,
}

impl Ages {
    /// Whether a batch is to close now.
    pub fn is_due(&self, window: BatchId) -> bool {
        self.due.contains(&window)
    }

    /// Looks at the batches that fill, each with its number of results. `sample` says how such a
    /// number is audited.
    ///
    /// Old batches close if they are cheap and workers audit them. Of the others only the oldest
    /// does, and only if the audits keep up. A dear one closes only if none has
    /// for [`AGE_MAX`], and a dear pool only after [`DEAR_POOL_AGE_MAX`].
    pub fn review(
        &mut self,
        now: Instant,
        filling: &BTreeMap<BatchId, u32>,
        outlook: Outlook,
        sample: impl Fn(u32) -> Sample,
    ) {
        self.first_seen.retain(|id, _| filling.contains_key(id));
        self.due.clear();
        self.behind_since = outlook.is_behind.then(|| self.behind_since.unwrap_or(now));
        if let Some(since) = self.behind_since {
            self.next_turn = now + now.since(since) * REST_PER_AUDIT;
        }
        let age_max = if outlook.ends_soon {
            2 * AGE_MAX
        } else {
            AGE_MAX
        };
        let old: Vec<(&BatchId, &u32)> = filling
            .iter()
            .filter(|&(&id, _)| now.since(*self.first_seen.entry(id).or_insert(now)) >= age_max)
            .collect();
        for (&id, &results) in old {
            let Sample { count, is_own } = sample(results);
            let has_turn = now > self.next_turn && self.due.is_empty();
            let is_due = if count <= results / CHEAP_RESULTS_PER_AUDIT {
                has_turn || !is_own
            } else if outlook.is_new_pool {
                has_turn && now.since(self.first_seen[&id]) >= DEAR_POOL_AGE_MAX
            } else {
                has_turn && now.since(self.last_due) >= AGE_MAX
            };
            if is_due {
                self.due.insert(id);
                self.last_due = now;
            }
        }
    }
}
