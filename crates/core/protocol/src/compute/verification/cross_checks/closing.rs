//! When the batches of a middle job close, and whether workers check them.
//! specs/protocol/cross-checks.md.

use super::tolerance::{Level, Odds};
use crate::{
    compute::{
        dispatch::{
            leases::{lease::GrantedLease, roster::Roster},
            tasks::Tasks,
        },
        pay::budget::Budget,
        verification::audit::{
            batches::{AuditBatch, BatchId},
            pending::{Audits, Draw},
            supply::{Supply, candidates, odds_for},
        },
    },
    context::Context,
};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{Credits, JobId, JobSpec, limits};

/// A batch closes when it holds this much work, because each costs records and a receipt. *Guess*.
const WINDOW_WORK: Duration = Duration::from_secs(10);
/// It also closes with a quarter of the results that its worker may have unpaid.
const WINDOW_RESULTS: u32 = limits::SLICE_TASKS_DEFAULT / 4;
/// The closed batches of one worker: half of those that the account of a lease can hold.
const CLOSED_MAX: usize = 32;
/// For this many tasks that are left, a budget keeps the price of one more. They may cost more than
/// those so far. *Guess*.
const TASKS_PER_RESERVE: usize = 4;

/// The part of a job that draws cross-checks, borrowed for one step.
#[derive(Debug)]
pub struct CrossChecking<'a> {
    pub(crate) job: JobId,
    pub(crate) spec: &'a JobSpec,
    pub(crate) audits: &'a mut Audits,
    pub(crate) budget: &'a Budget,
    pub(crate) roster: &'a Roster,
    pub(crate) tasks: &'a Tasks,
}

impl CrossChecking<'_> {
    /// Closes the batches that are due, and raises the checks of all others after an invalidation.
    pub fn draw(&mut self, context: &mut Context, supply: Supply) -> Vec<Draw> {
        let due = self
            .audits
            .begun()
            .filter(|(_, it)| self.is_due(it, supply));
        let outdated = self.audits.cross_checks().outdated();
        let windows: Vec<BatchId> = outdated.chain(due.map(|(id, _)| id)).collect();
        if windows.is_empty() {
            return Vec::new();
        }
        let able = self
            .affords_checks(context)
            .then(|| candidates(context, self.roster, self.audits));
        let level = self.audits.level(self.tasks.left());
        let draw = |window| {
            let odds = able.as_ref().map_or(Odds::default(), |able| {
                odds_for(window, able, self.roster, self.audits)
            });
            let may_check_itself = may_check_itself(self.audits, self.roster, window, level, odds);
            let odds = if may_check_itself {
                Odds::default()
            } else {
                odds
            };
            self.audits
                .draw_cross_checks(window, level, odds, |bound| context.below(bound))
        };
        windows.into_iter().map(draw).collect()
    }

    fn is_due(&self, window: &AuditBatch, supply: Supply) -> bool {
        let owner = window.owner();
        let results = window.results().len();
        let gets_more = |granted: &GrantedLease| {
            let work = granted.usual().unwrap_or_default() * results;
            !granted.running().is_empty() && results < WINDOW_RESULTS && work < WINDOW_WORK
        };
        let first = window.results().iter().next();
        let lease = first.and_then(|task| self.roster.get(&self.audits.get(task)?.lease));
        let waits = supply == Supply::Flowing
            && !self.audits.is_new(&owner)
            && lease.is_some_and(gets_more);
        !waits && self.audits.cross_checks().of(&owner).count() < CLOSED_MAX
    }

    /// Whether the budget covers checks by workers beside the first runs of all tasks that are
    /// left. If not, this device checks for free, and the job still ends.
    fn affords_checks(&self, context: &Context) -> bool {
        let Some(Credits(limit)) = self.budget.limit() else {
            return true;
        };
        let Some(price) = self.roster.live().filter_map(|(_, it)| it.price()).max() else {
            return false;
        };
        let held = self.audits.held();
        let tariff = self.spec.tariff(price);
        let costs = held
            .iter()
            .map(|(&task, it)| tariff.cost(it.row(task).work()).0);
        let each = costs.fold(0, u128::saturating_add) / held.len().max(1) as u128;

        let tasks = (self.tasks.left() as usize).saturating_sub(held.len());
        let rate = self
            .audits
            .rate(context.reputation.batch_counts(), self.tasks.left());
        let checks = libm::ceil(rate.by_workers() * held.len() as f64) as usize;
        let runs = tasks + tasks / TASKS_PER_RESERVE + checks;
        // A task is given out only while the budget covers its limits.
        let needed = each
            .saturating_mul(runs as u128)
            .saturating_add(self.budget.most_for(price));
        limit.saturating_sub(context.settlement.cost_of(&self.job).0) >= needed
    }
}

/// Whether one cheat alone could change an answer: its unverified key has delivered the batch, and
/// the only checker may be at its address. specs/protocol/cross-checks.md §2.
fn may_check_itself(
    audits: &Audits,
    roster: &Roster,
    window: BatchId,
    level: Level,
    odds: Odds,
) -> bool {
    let plan = audits.plan();
    let owner = audits
        .first_in(window)
        .and_then(|held| roster.get(&held.lease));
    plan.answer_risk().is_some()
        && !audits.cross_checks().contains(window)
        && owner.is_some_and(GrantedLease::is_unverified)
        && plan.tolerance().rate(level, odds).by_workers() < 2.0
}
