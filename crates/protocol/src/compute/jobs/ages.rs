//! Which windows close because their results have waited for long enough. specs/verification.md §4.
//!
//! A window needs about as many audits whether it is short or long. So closing early costs little
//! where tasks are short, and nearly a second run of everything where they are long.

use crate::compute::{status::Sample, verification::windows::WindowId};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::Instant;

/// How long a window fills before it is old.
const AGE_MAX: Duration = Duration::from_secs(180);
/// A window is cheap if it has this many results for each of its audits.
const CHEAP_RESULTS_PER_AUDIT: u32 = 5;

/// The ages of the windows that still fill. They begin anew at a restart.
#[derive(Debug, Default)]
pub struct Ages {
    first_seen: BTreeMap<WindowId, Instant>,
    due: BTreeSet<WindowId>,
    /// When the last window became due.
    last_due: Instant,
}

impl Ages {
    /// Whether a window is to close now.
    pub fn is_due(&self, window: WindowId) -> bool {
        self.due.contains(&window)
    }

    /// Looks at the windows that fill, each with its number of results. `sample` says how such a
    /// number is audited, and `is_behind` whether a closed window still waits for its audits.
    ///
    /// Old windows close if they are cheap and workers audit them. Of the others only the oldest
    /// does, and only if the audits keep up, so that they never hold up the job. A dear one closes
    /// only if none has for [`AGE_MAX`].
    pub fn review(
        &mut self,
        now: Instant,
        filling: &BTreeMap<WindowId, u32>,
        is_behind: bool,
        sample: impl Fn(u32) -> Sample,
    ) {
        self.first_seen.retain(|id, _| filling.contains_key(id));
        self.due.clear();
        let old: Vec<(&WindowId, &u32)> = filling
            .iter()
            .filter(|&(&id, _)| now.since(*self.first_seen.entry(id).or_insert(now)) >= AGE_MAX)
            .collect();
        for (&id, &results) in old {
            let Sample { count, is_own } = sample(results);
            let has_turn = !is_behind && self.due.is_empty();
            let is_due = if count <= results / CHEAP_RESULTS_PER_AUDIT {
                has_turn || !is_own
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
