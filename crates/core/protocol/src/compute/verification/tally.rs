//! What is known about each task that somebody works on. specs/protocol/verification.md §3,
//! specs/protocol/jobs.md §4-5.

use super::{
    audit::auditors::Auditors,
    cross_checks::tolerance::Checkers,
    rule::{Rule, Step},
    task_state::{Assignment, Audit, Stage, TaskState},
};
use crate::compute::dispatch::leases::lease::Lessee;
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{ClaimId, Instant, LeaseId, TaskIndex};

/// A task that was returned this often without a result runs here.
pub const RETURNED_MAX: u8 = 3;
/// Own runs without an outcome after which a task is given up.
pub const OWN_FAILURES_MAX: u8 = 2;
/// The number of tasks that one draw considers.
const DRAWS_MAX: usize = 256;

/// The states of a job's tasks, and which of them want another assignment.
///
/// A task has a [`TaskState`] from its first assignment until it is final and all its workers were
/// paid. The [`Rule`] decides what a task state needs next. After a change, [`rate`](Self::rate)
/// notes whether that is another assignment. An assignment for an audit is kept apart, because its
/// worker is [drawn](Auditors).
#[derive(Debug)]
pub struct Tally {
    rule: Rule,
    /// Boxed, because a tree moves its values, and a task state has most of a KiB.
    ballots: BTreeMap<TaskIndex, Box<TaskState>>,
    /// Tasks that want another assignment, without audits.
    wanting: BTreeSet<TaskIndex>,
    auditors: Auditors,
}

impl Tally {
    /// No task states yet.
    pub fn new(rule: Rule) -> Self {
        Self {
            rule,
            ballots: BTreeMap::new(),
            wanting: BTreeSet::new(),
            auditors: Auditors::default(),
        }
    }

    /// The rule that decides.
    pub fn rule(&self) -> Rule {
        self.rule
    }

    /// Decides by another rule from now on.
    pub fn set_rule(&mut self, rule: Rule) {
        self.rule = rule;
    }

    /// The number of assignments that each task needs.
    pub fn replicas(&self) -> usize {
        usize::from(self.rule.seats)
    }

    /// All task states.
    pub fn task_states(&self) -> &BTreeMap<TaskIndex, Box<TaskState>> {
        &self.ballots
    }

    /// The tasks that want another assignment, without audits.
    pub fn wanting(&self) -> &BTreeSet<TaskIndex> {
        &self.wanting
    }

    /// Those of them whose workers so far have all finished.
    pub fn half_done(&self) -> Vec<TaskIndex> {
        let is_done = |ballot: &TaskState| {
            !ballot.assignments().is_empty() && ballot.running_since().is_none()
        };
        let wanting = self.wanting.iter().copied();
        wanting
            .filter(|&task| self.get(task).is_some_and(is_done))
            .collect()
    }

    /// The audits that want a worker.
    pub fn auditors(&self) -> &Auditors {
        &self.auditors
    }

    /// The audits that want a worker.
    pub fn auditors_mut(&mut self) -> &mut Auditors {
        &mut self.auditors
    }

    /// The number of assignments that are wanted, audits included.
    pub fn wanted(&self) -> usize {
        self.wanting.len() + self.auditors.len()
    }

    /// The number of assignments that workers can still get. No worker has got any of the
    /// `untouched` tasks yet.
    pub fn assignments_left(&self, untouched: TaskIndex) -> usize {
        (untouched as usize).saturating_mul(self.replicas()) + self.wanted()
    }

    /// Whether a task has a state.
    pub fn contains(&self, task: TaskIndex) -> bool {
        self.ballots.contains_key(&task)
    }

    /// The state of a task.
    pub fn get(&self, task: TaskIndex) -> Option<&TaskState> {
        self.ballots.get(&task).map(Box::as_ref)
    }

    /// The state of a task.
    pub fn get_mut(&mut self, task: TaskIndex) -> Option<&mut TaskState> {
        self.ballots.get_mut(&task).map(Box::as_mut)
    }

    /// The state of a task, a new one if there is none.
    pub fn open(&mut self, task: TaskIndex) -> &mut TaskState {
        self.ballots.entry(task).or_default()
    }

    /// One worker's assignment in a task.
    pub fn assignment(&self, task: TaskIndex, lease: &LeaseId) -> Option<&Assignment> {
        self.ballots.get(&task)?.assignments().get(lease)
    }

    /// Gives the holder of a lease an assignment in a task.
    pub fn assign(&mut self, now: Instant, task: TaskIndex, lease: LeaseId, holder: &Lessee) {
        let seat = Assignment {
            worker: holder.worker,
            is_believed: holder.relation.is_believed(),
            assigned: now,
            stage: Stage::Running,
            paid: false,
            digest_only: false,
            late: false,
        };
        self.open(task).assign(lease, seat);
        self.auditors.unassign(task, &lease);
        self.rate(task);
    }

    /// The holder of a lease is drawn for an audit.
    pub fn draw(&mut self, task: TaskIndex, lease: LeaseId) {
        self.open(task).draw(lease);
        self.auditors.assign(task, lease);
    }

    /// Removes a worker's assignment in a task.
    pub fn leave(&mut self, task: TaskIndex, lease: &LeaseId) -> Option<Assignment> {
        self.ballots.get_mut(&task)?.leave(lease)
    }

    /// Notes whether a task wants another assignment.
    pub fn rate(&mut self, task: TaskIndex) {
        let ballot = self.ballots.get(&task);
        let wants = ballot.filter(|ballot| self.rule.step(ballot) == Step::Assign);
        let audit = wants.and_then(|ballot| ballot.audit());
        if wants.is_some() && audit.is_none() {
            self.wanting.insert(task);
        } else {
            self.wanting.remove(&task);
        }
        // An audit keeps its drawn workers while one of them reveals or disputes, because nobody
        // is drawn twice.
        let is_waiting = |audit: &Audit| !audit.own && !audit.agreed;
        let audit = audit.or_else(|| ballot?.audit().filter(is_waiting));
        match audit.zip(ballot.map(|ballot| ballot.auditors_missing())) {
            Some((audit, seats @ 1..)) => {
                // Older cross-checks come first, because all later results wait for them.
                let rank = audit.checkers.map_or(0, |_| audit.window.0);
                self.auditors.want(task, seats, rank);
            }
            _ => self.auditors.remove(task),
        }
    }

    /// What a task needs next. If `is_busy`, an undisputed task does not wait for a run of ours,
    /// and late assignments count instead.
    pub fn next_step(&mut self, task: TaskIndex, is_busy: bool) -> Option<Step> {
        let ballot = self.ballots.get_mut(&task)?;
        let step = self.rule.step(ballot);
        if step != Step::RunHere || !is_busy || ballot.is_checking() || ballot.is_disputed() {
            return Some(step);
        }
        ballot.count_late_assignments();
        Some(self.rule.step(ballot))
    }

    /// This device takes a task, or its audit. Returns whether it was not going to run it already.
    pub fn take_here(&mut self, task: TaskIndex) -> bool {
        let ballot = self.open(task);
        if ballot.audit().is_some() {
            ballot.take_audit();
        } else {
            ballot.take_here();
        }
        let is_new = self.check(task);
        self.rate(task);
        is_new
    }

    /// The same for an idle slot. If the checkers of a result are sooner after all, they confirm it.
    pub fn race_here(&mut self, task: TaskIndex) -> bool {
        if self.open_cross_check(task).is_none() {
            return self.take_here(task);
        }
        self.open(task).take_here();
        self.check(task)
    }

    /// A task that this device had taken has no outcome here. Returns whether it was one.
    pub fn release_here(&mut self, task: TaskIndex) -> bool {
        self.get_mut(task).is_some_and(TaskState::release_here)
    }

    /// Whether this device may take a task that workers have: it is not going to run the task
    /// already, and has not tried in vain.
    pub fn may_take_here(&self, task: TaskIndex) -> bool {
        let ballot = self.ballots.get(&task);
        ballot.is_some_and(|ballot| !ballot.is_checking() && ballot.own_failures() == 0)
    }

    /// Whether a task waits for a worker's result or check, and this device may run it instead.
    pub fn awaits_workers(&self, task: TaskIndex) -> bool {
        self.may_take_here(task)
            && (self.get(task).is_some_and(TaskState::awaits_result)
                || self.open_cross_check(task).is_some())
    }

    /// Marks a task to be run here. Returns whether it was not marked before.
    pub fn check(&mut self, task: TaskIndex) -> bool {
        self.get_mut(task).is_some_and(TaskState::queue_own_run)
    }

    /// Whether a task that was to be run here still has to be. Other claims may have resolved its
    /// dispute.
    pub fn still_wants_check(&mut self, task: TaskIndex) -> bool {
        let Some(ballot) = self.ballots.get_mut(&task) else {
            return false;
        };
        let is_undecided = ballot.returned() >= RETURNED_MAX && ballot.decided().is_none();
        if is_undecided || self.rule.step(ballot) == Step::RunHere {
            ballot.queue_own_run();
        } else {
            ballot.cancel_own_run();
        }
        ballot.is_checking()
    }

    /// An assignment came back without a result. Returns whether the task has to run here now.
    pub fn add_returned(&mut self, task: TaskIndex) -> bool {
        self.ballots.get_mut(&task).is_some_and(|ballot| {
            ballot.on_returned();
            ballot.returned() >= RETURNED_MAX && ballot.decided().is_none()
        })
    }

    /// An audit that another worker is to do, and that is not done yet.
    pub fn open_audit(&self, task: TaskIndex) -> Option<Audit> {
        let ballot = self
            .ballots
            .get(&task)
            .filter(|ballot| ballot.own_failures() < OWN_FAILURES_MAX && !ballot.is_checking())?;
        ballot.audit().filter(|audit| !audit.own && !audit.agreed)
    }

    /// The audits that lack a worker, and will get none. This device tries such a task even if it
    /// has failed at it before, and then leaves it to any worker.
    pub fn orphaned(&self) -> Vec<TaskIndex> {
        let mut tasks = self.auditors.open();
        tasks.retain(|&task| {
            let audit = self.get(task).and_then(TaskState::audit);
            audit.is_some_and(|audit| !audit.is_delegated)
        });
        tasks
    }

    /// A cross-check that waits for workers.
    pub fn open_cross_check(&self, task: TaskIndex) -> Option<Audit> {
        let audit = self.get(task)?.audit()?;
        let is_by_workers = matches!(audit.checkers, Some(Checkers::Workers(_)));
        (is_by_workers && !audit.own && !audit.agreed).then_some(audit)
    }

    /// The first task from `from` on, in a circle, that wants an assignment and may have it.
    pub fn pick(
        &self,
        from: TaskIndex,
        may_assign: impl Fn(TaskIndex) -> bool,
    ) -> Option<TaskIndex> {
        let round = self.wanting.range(from..).chain(self.wanting.range(..from));
        round
            .take(DRAWS_MAX)
            .copied()
            .find(|&task| may_assign(task))
    }

    /// The tasks that have been running for longer than `slow` and have no extra assignment yet,
    /// oldest first.
    pub fn overdue(&self, now: Instant, slow: Duration) -> Vec<TaskIndex> {
        let since = |ballot: &TaskState| {
            let since = ballot.running_since()?;
            let may_hedge = ballot.decided().is_none()
                && ballot.assignments().len() <= self.replicas()
                && ballot.audit().is_none();
            (may_hedge && now.since(since) > slow).then_some(since)
        };
        let mut overdue: Vec<(Instant, TaskIndex)> = self
            .ballots
            .iter()
            .filter_map(|(&task, ballot)| Some((since(ballot)?, task)))
            .collect();
        overdue.sort_unstable();
        overdue.into_iter().map(|(_, task)| task).collect()
    }

    /// Whether a worker was asked for a claim, and has not answered.
    pub fn is_any_asked(&self) -> bool {
        self.ballots
            .values()
            .flat_map(|ballot| ballot.assignments().values())
            .any(|seat| matches!(seat.stage, Stage::Asked(..)))
    }

    /// The claims that the task states hold.
    pub fn claims(&self) -> impl Iterator<Item = ClaimId> + '_ {
        self.ballots
            .values()
            .flat_map(|ballot| ballot.claims().map(|(_, claim, _)| claim))
    }

    /// Forgets a task. Returns the leases that had an assignment.
    pub fn forget(&mut self, task: TaskIndex) -> Vec<LeaseId> {
        self.wanting.remove(&task);
        self.auditors.remove(task);
        self.ballots
            .remove(&task)
            .map(|ballot| ballot.assignments().keys().copied().collect())
            .unwrap_or_default()
    }

    /// Forgets every task.
    pub fn clear(&mut self) {
        self.ballots.clear();
        self.wanting.clear();
        self.auditors.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::dispatch::leases::lease::Relation;
    use pocketmesh_types::{Hash, PeerId, Price};

    fn holder(name: u8) -> Lessee {
        Lessee {
            worker: PeerId([name; 32]),
            relation: Relation::Stranger,
            speed: 0,
            prefix: None,
            slots: 1,
            ask: Price(1),
            price: Price(1),
        }
    }

    #[test]
    fn a_task_wants_seats_until_enough_workers_sit_in_it() {
        let mut tally = Tally::new(Rule::replicas(2));
        let [one, other] = [1, 2].map(|name| LeaseId(Hash([name; 32])));
        let now = Instant::default();
        tally.assign(now, 5, one, &holder(1));
        assert_eq!(tally.pick(6, |_| true), Some(5), "the draw goes round");
        assert_eq!(tally.pick(6, |_| false), None);
        tally.assign(now, 5, other, &holder(2));
        assert!(tally.wanting().is_empty());
        tally.leave(5, &one);
        tally.rate(5);
        assert_eq!(tally.wanted(), 1);
        assert_eq!(tally.forget(5), [other]);
        assert_eq!(tally.wanted(), 0);
    }
}
