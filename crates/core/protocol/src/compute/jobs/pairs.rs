//! Reads stored middle jobs whose tasks had two assignments instead of cross-checks.
//! specs/protocol/verification.md §1.
//!
//! No new result is accepted in this way. The reports of such jobs must keep their weaker bound.

use crate::compute::status::Summary;
use pocketmesh_types::Regime;

/// Which results of a job were accepted because two assignments agreed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Paired {
    None,
    Some,
    All,
}

impl Paired {
    /// What the stored summary of a job says.
    pub(crate) fn of(summary: &Summary) -> Self {
        match summary.regime {
            _ if summary.has_some_pairs => Self::Some,
            Regime::Middle if summary.is_cross_checked => Self::None,
            Regime::Middle if summary.was_unpaired => Self::Some,
            Regime::Middle => Self::All,
            Regime::Unknown | Regime::Small | Regime::Big => Self::None,
        }
    }
}
