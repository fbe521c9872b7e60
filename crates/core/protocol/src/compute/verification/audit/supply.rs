//! What a draw of audits depends on: the tasks that are left, and the workers that can audit.

use super::{batches::BatchId, pending::Audits};
use crate::{
    compute::{
        dispatch::leases::{lease::GrantedLease, roster::Roster},
        verification::{
            cross_checks::{candidates::Candidates, tolerance::Odds},
            plan::aim,
        },
    },
    context::Context,
};

/// Whether more results will go into the batches that fill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supply {
    Flowing,
    /// Workers get no more tasks, so each batch closes when its worker has delivered everything.
    HandedOut,
    /// The job pauses or ends, so all batches close.
    Over,
}

/// The workers that can be drawn for audits now.
pub fn candidates(context: &Context, roster: &Roster, audits: &Audits) -> Candidates {
    let target = audits.plan().target().unwrap_or_default();
    roster.candidates(aim(context.reputation.batch_counts(), target).saboteurs)
}

/// Who of these can check the results of a batch.
pub fn odds_for(window: BatchId, able: &Candidates, roster: &Roster, audits: &Audits) -> Odds {
    let owner = audits.first_in(window).map(|held| held.lease);
    let group = owner
        .and_then(|it| roster.get(&it))
        .map(GrantedLease::group);
    let elsewhere = owner.is_some_and(|it| roster.counts(&it));
    Odds {
        groups: able.beside(group),
        saboteurs: able.saboteurs(group, elsewhere.into()),
    }
}
