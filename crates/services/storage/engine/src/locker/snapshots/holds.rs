//! Decides which snapshots a run holds. specs/protocol/backups.md §5.

use super::{Contents, HOLDS, Record, Snapshot, changes::Comparison, mark, pruning::revival};
use crate::{Change, Index};
use pocketmesh_types::rental::RETENTION;
use std::collections::HashSet;

/// An attack may take several runs, each with a hold or two.
const HELD_COMPARED_MAX: usize = 4;
const BEGAN_EARLIER: &str = "the changes began that a later run found too large";

/// The snapshots with which a new one is compared.
pub struct Baselines {
    previous: (Snapshot, Contents),
    /// The last ones before it that were held, even if the owner has accepted that since.
    before_damage: Vec<Contents>,
    series: Vec<Snapshot>,
}

/// What a run has changed.
pub struct Verdict {
    pub comparison: Comparison,
    /// The id of the previous snapshot and the reason, if it must be held.
    alarm: Option<(String, String)>,
}

impl Baselines {
    /// `None` for the first run of a series.
    pub fn of(index: &Index, series: &str) -> Option<Self> {
        let previous = Snapshot::previous(index, series)?;
        let series = Snapshot::series(index, series);
        let was_held = |it: &&Snapshot| {
            it.id != previous.0.id && index.last_change(&format!("{HOLDS}{}", it.id)).is_some()
        };
        let held = series.iter().rev().filter(was_held).take(HELD_COMPARED_MAX);
        Some(Self {
            before_damage: held
                .filter_map(|it| Contents::of(index, &it.id).ok())
                .collect(),
            previous,
            series,
        })
    }

    /// `valid` has the paths of databases that are not damaged. It blocks.
    pub fn judge(self, record: &Record, new: &Contents, valid: &HashSet<String>) -> Verdict {
        let (previous, old) = &self.previous;
        let top = &record.source.path;
        let comparison = Comparison::new(old, new, top, valid);
        let is_handed_over = previous.record.source.device != record.source.device;
        let mut why = comparison.alarm(&self.series);
        if is_handed_over {
            why = why.or_else(|| comparison.lacking());
        }
        let is_recovery = || {
            // Files that the damage has spared may have changed since, and must not get lost.
            self.before_damage.iter().any(|whole| {
                Comparison::new(whole, new, top, valid).is_harmless()
                    && comparison.changes.vanished <= previous.record.changes.added
            })
        };
        let why = why.filter(|_| !is_recovery());
        Verdict {
            alarm: why.map(|why| (previous.id.clone(), why)),
            comparison,
        }
    }
}

impl Verdict {
    pub fn has_alarm(&self) -> bool {
        self.alarm.is_some()
    }

    /// The changes that hold the previous snapshot, and the one before the suspicious runs that led
    /// up to it. They are noted in `series`, which has the pruned ones too.
    pub fn holds(self, index: &Index, series: &mut [Snapshot]) -> Vec<Change> {
        let Some((id, why)) = self.alarm else {
            return Vec::new();
        };
        let Some(previous) = series.iter().position(|it| it.id == id) else {
            return Vec::new();
        };
        let earliest = first_of_streak(&series[..=previous]);
        let mut changes = hold(index, &mut series[previous], why);
        if earliest < previous && series[earliest].hold.is_none() {
            changes.extend(hold(index, &mut series[earliest], BEGAN_EARLIER.into()));
        }
        changes
    }
}

/// The position of the last snapshot that no suspicious run has made. It goes back a week at most,
/// because some folders are always busy.
fn first_of_streak(series: &[Snapshot]) -> usize {
    let mut at = series.len() - 1;
    let end = series[at].record.time;
    while at > 0 && series[at].record.is_suspicious && series[at].record.time + RETENTION > end {
        at -= 1;
    }
    at
}

fn hold(index: &Index, snapshot: &mut Snapshot, why: String) -> Vec<Change> {
    let Ok(mut changes) = revival(index, &snapshot.id) else {
        return Vec::new();
    };
    tracing::info!(
        id = snapshot.id,
        "holding a snapshot, because after it {why}"
    );
    changes.push(mark(index, HOLDS, &snapshot.id, why.clone()));
    snapshot.hold = Some(why);
    snapshot.pruned = None;
    changes
}
