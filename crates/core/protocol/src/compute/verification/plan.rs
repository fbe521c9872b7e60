//! How a job is checked: by which rule, by how many audits, and shared by how many workers.
//! specs/protocol/verification.md §1, §4.

use super::{
    audit::{
        pools,
        sizing::{self, Ppb, Ppm},
    },
    cross_checks::tolerance::{Level, Odds, Rate, Tolerance},
    groups::Census,
    rule::Rule,
};
use crate::{
    compute::{
        AnswerRisk,
        jobs::pairs::Paired,
        lifecycle::estimate::Checks,
        status::{BatchSize, Sample, Summary},
    },
    reputation::BatchCounts,
};
use core::time::Duration;
use pocketmesh_types::{Auditors, Policy, Regime, Target, TaskIndex, limits};

/// With this many tasks for each worker, audits alone reach the target.
/// specs/protocol/verification.md §4.
pub const BIG_TASKS_PER_WORKER: usize = 1_000;
/// A job that the requester can run in this time is small: all of it is run here.
const SMALL_MAX: Duration = Duration::from_secs(60);
/// From this number of workers on, others audit. With fewer, hardly any worker is not audited
/// itself.
const AUDITORS_MIN: usize = 4;
/// From this number of workers on, a pool needs no more audits than their batches would alone.
const POOLED_WORKERS_MIN: usize = 5;
/// A job with a checking program may be limited to fewer workers, to keep audits cheap, but never
/// to fewer than this. Guess.
const WORKERS_ENOUGH: usize = 16;
/// With this many results for each audit, batches serve better than cross-checks, which a single
/// cheat makes dearer for all workers. Guess.
const RESULTS_PER_AUDIT_ENOUGH: u32 = 4;
/// A big job takes no more workers than leave it this many results for each audit.
const RESULTS_PER_AUDIT_MIN: u32 = 2;
/// Results that are held for a job at once: some 200 bytes each.
const HELD_MAX: u32 = 1 << 20;
/// Of the wrong results that a job may accept, one in this many is reserved for batches that are
/// too short for audits by others.
const SHORT_PART: u32 = 10;

/// The worker of a batch, as far as its audits depend on it.
#[derive(Debug, Clone, Copy)]
pub struct Owner {
    /// How many times as fast as the average of the others it has filled the batch.
    pub pace: f64,
    /// The greatest chance that a worker which is drawn for an audit confirms its lies.
    pub friends: Ppm,
}

/// The plan of a job's audits.
///
/// How a job is checked depends on its [`Regime`], which is chosen when the first auction has
/// brought workers. A small job may turn out to take too long to be run here, and then
/// [outgrows](Self::outgrow) its regime. For jobs with a [`Target`], the plan says how many results
/// a batch has and how many of them are audited, so that the share of wrong results stays below
/// the target. It computes, and knows of workers only their [`Census`].
#[derive(Debug, Clone)]
pub struct AuditPlan {
    tasks: TaskIndex,
    policy: Policy,
    /// Whether the job has a checking program.
    has_check: bool,
    /// Set if every result needs a check.
    answer_risk: Option<AnswerRisk>,
    regime: Regime,
    /// The workers, when the job last had any.
    census: Census,
    /// Whether the job is big only for the workers that it has now.
    is_provisional: bool,
    /// Whether it had pools before its last workers left.
    keeps_pools: bool,
    paired: Paired,
    /// Whether this device confirms every result, however long that takes.
    stays_small: bool,
    has_delegated: bool,
    /// The largest number of leases with which audits stay cheap.
    leases_max: usize,
    /// The average number of wrong results accepted from short batches so far, at worst.
    wrong_in_short: f64,
}

impl AuditPlan {
    /// The plan of a job whose workers are not known yet.
    pub fn new(tasks: TaskIndex, policy: Policy, has_check: bool) -> Self {
        Self {
            tasks,
            policy,
            has_check,
            answer_risk: None,
            regime: Regime::default(),
            census: Census::default(),
            is_provisional: false,
            keeps_pools: false,
            paired: Paired::None,
            stays_small: false,
            has_delegated: false,
            leases_max: limits::LEASES_PER_JOB_MAX,
            wrong_in_short: 0.0,
        }
    }

    /// The same for a job that is checked as a whole, if there is such a risk.
    pub fn with_answer_risk(self, answer_risk: Option<AnswerRisk>) -> Self {
        Self {
            answer_risk,
            ..self
        }
    }

    /// Set if the job is checked as a whole.
    pub fn answer_risk(&self) -> Option<AnswerRisk> {
        self.answer_risk
    }

    /// Whether its batches are cross-checked. If every result needs a check, that also holds
    /// before workers have come.
    pub fn is_cross_checked(&self) -> bool {
        self.regime == Regime::Middle || (self.answer_risk.is_some() && !self.has_check)
    }

    /// The target of the audits. `None` for a job with a fixed number of replicas.
    pub fn target(&self) -> Option<Target> {
        self.policy.target()
    }

    /// The number of the job's tasks.
    pub fn tasks(&self) -> TaskIndex {
        self.tasks
    }

    /// How large the job is, for its audits.
    pub fn regime(&self) -> Regime {
        self.regime
    }

    /// The rule that decides the job's tasks.
    pub fn rule(&self) -> Rule {
        if self.has_check {
            // A check needs the output, so it comes after delivery in every regime.
            return Rule::replicas(1);
        }
        Rule::of(self.policy, self.regime)
    }

    /// The workers, when the job last had any.
    pub fn census(&self) -> Census {
        self.census
    }

    /// Plans for the groups that the job has now. A middle job stays one, because its tolerance
    /// counts on all remaining tasks.
    pub fn regroup(&mut self, seen: BatchCounts, census: Census) {
        if census.workers + census.debtors == 0 || census == self.census {
            return;
        }
        // Idle workers leave while the last tasks run, and their batches still need the pool.
        self.keeps_pools = self.is_pooled() && census.workers < POOLED_WORKERS_MIN;
        self.census = census;
        if self.is_provisional && !self.keeps_pools {
            self.outgrow(seen, census.workers);
        }
    }

    /// Which results rely on a second assignment.
    pub fn paired(&self) -> Paired {
        self.paired
    }

    /// The journal has such results.
    pub fn restore_paired(&mut self) {
        self.paired = Paired::Some;
    }

    /// The journal has cross-checks.
    pub fn restore_middle(&mut self) {
        self.regime = Regime::Middle;
    }

    /// Whether batches are to close in [pools].
    pub fn is_pooled(&self) -> bool {
        self.regime == Regime::Big && !self.checks_all() && (self.suits_pools() || self.keeps_pools)
    }

    /// If one group is larger than the assumed share of saboteurs, its owner alone could break the
    /// assumption. A pool needs none, and spares the other groups most of their audits. An owner
    /// who assumes no saboteurs at all has vouched for that group too.
    fn suits_pools(&self) -> bool {
        self.target().is_some_and(|target| {
            target.saboteurs_ppm > 0
                && self.census.workers >= POOLED_WORKERS_MIN
                && self.census.has_crowd_above(Ppm(target.saboteurs_ppm))
                && (target.by != Auditors::Mesh || self.lacks_auditors())
        })
    }

    /// Whether this device runs all audits because of the job's groups.
    pub fn audits_crowd(&self) -> bool {
        self.suits_pools() || self.keeps_pools || self.lacks_auditors()
    }

    /// Whether the workers may not audit each other's batches, because too few of them are
    /// independent.
    fn lacks_auditors(&self) -> bool {
        let are_few = self.census.is_lopsided() || self.census.outsiders() + 1 < AUDITORS_MIN;
        self.census.has_crowd() && are_few
    }

    /// Whether this device audits every result with the job's checking program: the job is small,
    /// or checked as a whole.
    pub fn checks_all(&self) -> bool {
        self.has_check && (self.regime == Regime::Small || self.answer_risk.is_some())
    }

    /// Chooses the regime when an auction has brought workers.
    pub fn choose(&mut self, workers: usize) {
        if self.regime == Regime::Unknown && workers > 0 {
            let is_big = self.tasks as usize / workers >= BIG_TASKS_PER_WORKER;
            self.regime = match (is_big, self.is_cross_checked()) {
                (true, true) => Regime::Middle,
                (true, false) => Regime::Big,
                (false, _) => Regime::Small,
            };
        }
    }

    /// Whether the owner wants workers to check each other, and has enough of them for that.
    pub fn prefers_workers(&self) -> bool {
        self.target()
            .is_some_and(|target| target.by == Auditors::Mesh)
            && self.census.groups >= AUDITORS_MIN
            && !self.has_check
            && !self.stays_small
    }

    /// Whether the job has too few tasks for workers to audit each other. Its error bound then does
    /// not depend on how they were chosen.
    pub fn needs_no_draw(&self) -> bool {
        (self.tasks as usize) < AUDITORS_MIN
            && self.target().is_some_and(|it| it.by != Auditors::Mesh)
    }

    /// The job had ended under this plan.
    pub fn restore(&mut self, summary: &Summary) {
        self.regime = summary.regime;
        self.has_delegated = summary.has_delegated;
        self.census = summary.crowd.unwrap_or_default();
        self.paired = Paired::of(summary);
    }

    /// Chooses another regime for a job that looked small, because this device does not run all of
    /// its tasks to confirm them.
    pub fn leave_small(&mut self, seen: BatchCounts, workers: usize) {
        if self.regime == Regime::Small && self.target().is_some() {
            self.outgrow(seen, workers);
        }
    }

    /// The job is never [too long](Self::is_too_long) to be run here.
    pub fn keep_small(&mut self) {
        self.stays_small = true;
    }

    /// Whether only this device may confirm results.
    pub fn stays_small(&self) -> bool {
        self.stays_small
    }

    /// This device could not run an audit of its own, so a worker gets it.
    pub fn delegate(&mut self) {
        self.has_delegated = true;
    }

    /// Whether that has happened. The audits were then too few, or too weak, for the target.
    pub fn has_delegated(&self) -> bool {
        self.has_delegated
    }

    /// Whether a job that looked small would take too long to be run here. False while that is
    /// unknown.
    pub fn is_too_long(&self, expected: Option<Duration>) -> bool {
        self.regime == Regime::Small
            && self.target().is_some()
            && !self.stays_small
            && expected.is_some_and(|expected| expected > SMALL_MAX)
    }

    /// The job is too large to be run here. Workers cross-check it, unless batches or pools cost
    /// less, or too few of the workers are independent.
    pub fn outgrow(&mut self, seen: BatchCounts, workers: usize) {
        let target = self.target().unwrap_or_default();
        if self.answer_risk.is_some() && !self.has_check {
            self.regime = Regime::Middle;
            return;
        }
        let is_big = self.has_check || self.tasks_each(workers) >= BIG_TASKS_PER_WORKER;
        let are_enough_for_owner = target.by == Auditors::Mesh && !self.census.has_crowd();
        let lacks_checkers = self.census.groups
            < if are_enough_for_owner {
                2
            } else {
                AUDITORS_MIN
            };
        self.is_provisional = !is_big
            && (lacks_checkers
                || target.saboteurs_ppm == 0
                || self.are_audits_cheap(seen, workers, target, RESULTS_PER_AUDIT_ENOUGH));
        self.regime = if is_big || self.is_provisional {
            Regime::Big
        } else {
            Regime::Middle
        };
    }

    fn tasks_each(&self, workers: usize) -> usize {
        self.tasks as usize / workers.max(1)
    }

    /// Whether a pool or the workers audit at most one result in `one_in`.
    fn are_audits_cheap(
        &self,
        seen: BatchCounts,
        workers: usize,
        target: Target,
        one_in: u32,
    ) -> bool {
        let aim = aim(seen, target);
        if self.suits_pools() {
            return pools::audits(self.tasks, aim.error) <= self.tasks / one_in;
        }
        let each = u32::try_from(self.tasks_each(workers).max(1)).unwrap_or(u32::MAX);
        let audits = || sizing::audits(each, aim, sizing::AuditedBy::Workers);
        !self.lacks_auditors()
            && is_by_others(workers, target)
            && audits().is_some_and(|audits| audits <= each / one_in)
    }

    /// How many wrong results its cross-checks may let pass.
    pub fn tolerance(&self) -> Tolerance {
        Tolerance {
            error: aim(BatchCounts::default(), self.target().unwrap_or_default()).error,
            most: self.answer_risk.map(AnswerRisk::of_tasks),
        }
    }

    /// These odds, or none if the owner does not let so few groups check each other.
    pub fn allowed(&self, odds: Odds) -> Odds {
        let may_check = is_by_others(odds.groups + 1, self.target().unwrap_or_default());
        if may_check { odds } else { Odds::default() }
    }

    /// The cross-checks to expect for each result, if these workers can be drawn for them.
    pub fn rate(&self, seen: BatchCounts, level: Level, checkers: Census) -> Rate {
        let saboteurs = aim(seen, self.target().unwrap_or_default()).saboteurs;
        let odds = self.allowed(checkers.odds(saboteurs));
        self.tolerance().rate(level, odds)
    }

    /// The further runs that each result of a worker needs, on average.
    pub fn checks(&self, seen: BatchCounts, level: Level) -> Checks {
        let (by_workers, here) = match (self.target(), self.regime) {
            (None, _) | (_, Regime::Unknown) => (f64::from(self.rule().seats) - 1.0, 0.0),
            // Most of its audits take far less than a run.
            _ if self.has_check => (0.0, 0.0),
            (_, Regime::Small) => (0.0, 1.0),
            (_, Regime::Middle) => {
                let rate = self.rate(seen, level, self.census);
                (rate.by_workers(), rate.by_requester())
            }
            (Some(target), Regime::Big) if self.is_pooled() => {
                let audits = pools::audits(self.tasks, aim(seen, target).error);
                (0.0, f64::from(audits) / f64::from(self.tasks))
            }
            (Some(target), Regime::Big) => {
                let workers = self.census.workers;
                let results = self.batch_size(workers as u32).usual;
                let sample = self.sample(seen, workers, results, target);
                let share = f64::from(sample.count) / f64::from(results);
                if sample.is_own {
                    (0.0, share)
                } else {
                    (share, 0.0)
                }
            }
        };
        Checks { by_workers, here }
    }

    /// Finds the largest number of workers with which the audits of batches stay cheap, after the
    /// batches that were `seen` so far.
    pub fn share_out(&mut self, seen: BatchCounts) {
        let Some(target) = self.target() else {
            return;
        };
        let mut most = AUDITORS_MIN;
        let mut too_many = limits::LEASES_PER_JOB_MAX + 1;
        while most + 1 < too_many {
            let middle = usize::midpoint(most, too_many);
            if self.tasks_each(middle) >= BIG_TASKS_PER_WORKER
                || self.are_audits_cheap(seen, middle, target, RESULTS_PER_AUDIT_MIN)
            {
                most = middle;
            } else {
                too_many = middle;
            }
        }
        self.leases_max = most;
    }

    /// The number of leases that the job may have. Only a job that must keep its batches is
    /// limited, and only if workers audit them.
    pub fn leases_max(&self) -> usize {
        let holds = if self.has_check {
            self.leases_max >= WORKERS_ENOUGH
        } else {
            self.regime == Regime::Big && !self.is_provisional
        };
        let is_by_others = self
            .target()
            .is_some_and(|target| target.by != Auditors::Own);
        if holds && is_by_others && !self.audits_crowd() {
            self.leases_max
        } else {
            limits::LEASES_PER_JOB_MAX
        }
    }

    /// The number of results in a batch if this many workers share the job.
    pub fn batch_size(&self, workers: u32) -> BatchSize {
        let most = (HELD_MAX / workers.max(1)).clamp(1, limits::WINDOW_RESULTS_MAX);
        let usual = (self.tasks / workers.max(1)).clamp(1, most);
        BatchSize { usual, most }
    }

    /// The number of results with which a batch is full. `untouched` is the number of tasks that
    /// no worker was given yet.
    ///
    /// Audits cost less for each result in a larger batch, so it closes as late as possible. But
    /// what is left for the next one must be worth its audits.
    pub fn full_batch(&self, workers: usize, untouched: u32) -> u32 {
        let workers = u32::try_from(workers.max(1)).unwrap_or(u32::MAX);
        let BatchSize { usual, most } = self.batch_size(workers);
        // A fast worker takes most of what is left. Its batch must not grow so large that an
        // invalidation delays the job.
        if untouched / workers < usual / 2 {
            most.min(2 * usual)
        } else {
            usual
        }
    }

    /// How many of these results are audited, if the workers are equally fast.
    pub fn sample(
        &self,
        seen: BatchCounts,
        workers: usize,
        results: u32,
        target: Target,
    ) -> Sample {
        if self.is_pooled() {
            let workers = u32::try_from(workers.max(1)).unwrap_or(u32::MAX);
            let all = pools::audits(results.saturating_mul(workers), aim(seen, target).error);
            return Sample {
                count: all.div_ceil(workers),
                is_own: true,
            };
        }
        let usual = Owner {
            pace: 1.0,
            friends: self.census.odds(aim(seen, target).saboteurs).saboteurs,
        };
        self.sample_at(seen, workers, results, target, usual)
    }

    /// How many of these results are audited, if one worker alone has delivered them.
    pub fn sample_at(
        &self,
        seen: BatchCounts,
        workers: usize,
        results: u32,
        target: Target,
        owner: Owner,
    ) -> Sample {
        // After a restart, a short batch may be one of a small job.
        let may_be_small =
            self.regime == Regime::Unknown && (results as usize) < BIG_TASKS_PER_WORKER;
        if self.checks_all() || (self.has_check && may_be_small) {
            return Sample {
                count: results,
                is_own: true,
            };
        }
        let (aim, delivered) = self.threat(seen, target, owner);
        let size = |by| sizing::audits_of_fast(results, aim, delivered, by);
        let may_others = !self.lacks_auditors() && is_by_others(workers, target);
        match may_others
            .then(|| size(sizing::AuditedBy::Workers))
            .flatten()
        {
            Some(count) => Sample {
                count,
                is_own: false,
            },
            None => Sample {
                count: size(sizing::AuditedBy::Requester).unwrap_or(results),
                is_own: true,
            },
        }
    }

    /// Whether other workers audit this job, if there are this many.
    pub fn is_by_others(&self, workers: usize, target: Target) -> bool {
        self.regime == Regime::Big && !self.lacks_auditors() && is_by_others(workers, target)
    }

    /// The target with the share of saboteurs among the auditors of a batch, and the share of all
    /// results that saboteurs deliver if they are as fast as its owner.
    fn threat(&self, seen: BatchCounts, target: Target, owner: Owner) -> (sizing::Target, Ppm) {
        let aim = aim(seen, target);
        let leases = self.census.among_workers(aim.saboteurs);
        let among_auditors = sizing::Target {
            saboteurs: owner
                .friends
                .max(self.census.among_outsiders(aim.saboteurs)),
            ..aim
        };
        (among_auditors, sizing::delivered_by(leases, owner.pace))
    }

    /// Whether others may audit a batch, although its error is above the target even if they run
    /// all of it once more.
    ///
    /// Such batches occur at the end of a job, when an invalidation has left a few results to each
    /// worker. The requester could hardly run all of them. So their errors are counted, and may
    /// reach a small part of what the whole job may have.
    pub fn may_be_short(
        &mut self,
        seen: BatchCounts,
        workers: usize,
        results: u32,
        target: Target,
        owner: Owner,
    ) -> bool {
        if !self.is_by_others(workers, target) {
            return false;
        }
        let (aim, delivered) = self.threat(seen, target, owner);
        let wrong = sizing::wrong_at_least(results, aim, delivered);
        let most =
            f64::from(target.error_ppb) / 1e9 * f64::from(self.tasks) / f64::from(SHORT_PART);
        let is_borne = self.wrong_in_short + wrong <= most;
        if is_borne {
            self.wrong_in_short += wrong;
        }
        is_borne
    }
}

/// Whether other workers audit, if there are this many.
fn is_by_others(workers: usize, target: Target) -> bool {
    match target.by {
        Auditors::Own => false,
        Auditors::Mesh => true,
        Auditors::Auto => workers >= AUDITORS_MIN,
    }
}

/// The target, for the share of saboteurs that was assumed, or for a larger one that was seen.
pub fn aim(seen: BatchCounts, target: Target) -> sizing::Target {
    let saboteurs = sizing::observed(Ppm(target.saboteurs_ppm), seen.voided(), seen.ended());
    let error = Ppb((target.error_ppb - target.error_ppb / SHORT_PART).max(1));
    sizing::Target { error, saboteurs }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(tasks: TaskIndex) -> AuditPlan {
        AuditPlan::new(tasks, Policy::Audited(Target::default()), false)
    }

    #[test]
    fn the_first_workers_decide_how_large_a_job_is() {
        let mut plan = plan(10_000);
        plan.choose(0);
        assert_eq!(plan.regime(), Regime::Unknown, "nobody has come");
        plan.choose(100);
        assert_eq!(plan.regime(), Regime::Small);
        plan.choose(1);
        assert_eq!(plan.regime(), Regime::Small, "it is chosen once");
        assert!(!plan.is_too_long(Some(SMALL_MAX)));
        assert!(plan.is_too_long(Some(2 * SMALL_MAX)));
    }

    #[test]
    fn the_last_window_of_a_worker_takes_what_is_left() {
        let plan = plan(10_000);
        assert_eq!(plan.full_batch(10, 10_000), 1_000);
        assert_eq!(
            plan.full_batch(10, 4_000),
            2_000,
            "400 each would be costly"
        );
    }
}
