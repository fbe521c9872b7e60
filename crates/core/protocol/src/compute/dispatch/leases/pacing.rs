//! Decides which workers are too slow to help. specs/protocol/cross-checks.md §2.

use super::{lease::GrantedLease, roster::Roster, speed::Reference};
use crate::{
    compute::{
        dispatch::{own_runs::OwnRuns, tasks::Tasks},
        verification::{audit::pending::Audits, plan::aim, tally::Tally},
    },
    context::Context,
};
use pocketmesh_types::Regime;

/// The part of a job that estimates the speeds of its workers, borrowed for one step.
#[derive(Debug)]
pub struct Pacing<'a> {
    pub(crate) audits: &'a Audits,
    pub(crate) own_runs: &'a OwnRuns,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a Tally,
    pub(crate) tasks: &'a Tasks,
}

impl Pacing<'_> {
    /// Estimates the speeds of the workers anew, and which of them would delay the job's end.
    pub fn review_speeds(&mut self, context: &Context) {
        let here = Reference {
            stated: context.capacity.equipment().speed,
            task: self.own_runs.usual(),
        };
        self.roster.review_speeds(context.now, here);
        let left = match self.audits.plan().regime() {
            Regime::Middle | Regime::Big => self.runs_left(context),
            Regime::Unknown | Regime::Small => f64::INFINITY,
        };
        let target = self.audits.plan().target().unwrap_or_default();
        let saboteurs = aim(context.reputation.batch_counts(), target).saboteurs;
        self.roster.spare_slow(left, saboteurs);
    }

    /// The time until the job ends, in runs on one core of this device.
    fn runs_left(&self, context: &Context) -> f64 {
        let level = self.audits.level(self.tasks.left());
        let checks = self
            .audits
            .plan()
            .checks(context.reputation.batch_counts(), level);
        let runs = 1.0 + checks.by_workers;
        let workers = || self.roster.employed().map(|(_, granted)| granted);
        let pace: f64 = workers().map(GrantedLease::pace).sum();
        let queued = self.tally.auditors().len();
        // A result of this device needs no checks.
        let here = f64::from(self.own_runs.slots()) * runs;
        (self.undelivered() as f64 * runs + queued as f64) / (pace + here)
    }

    fn undelivered(&self) -> usize {
        let begun = self.audits.held().len() + self.own_runs.running();
        (self.tasks.left() as usize).saturating_sub(begun)
    }
}
