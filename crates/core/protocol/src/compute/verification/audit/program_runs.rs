//! Begins and ends audits by a checking program. specs/protocol/verification.md §11.
//!
//! A check can confirm a result, but never refute it. Whatever else becomes of a check, this device
//! runs the task.

use super::{program_rules::Method, sampling::Auditing};
use crate::{
    compute::{
        Check,
        verification::task_state::{Audit, TaskState},
    },
    context::Context,
};
use pocketmesh_types::{Outcome, TaskIndex};

impl Auditing<'_> {
    /// The number and the method of a result's check. `None` if its task runs again instead.
    pub(super) fn draw_check(
        &mut self,
        context: &mut Context,
        task: TaskIndex,
        claimed: &Outcome,
    ) -> Option<(TaskIndex, Method)> {
        let number = self.spec.check_of(task)?;
        let method = Method::draw(claimed, |bound| context.below(bound));
        let check = Check {
            number,
            task,
            stdout: claimed.stdout,
        };
        (method != Method::Rerun && self.parts.add_check(check)).then_some((number, method))
    }

    /// Ends a check, without an outcome if it cannot run here or is no longer needed. Returns its
    /// task if that has to run here now.
    pub(crate) fn end_check(
        &mut self,
        context: &mut Context,
        check: TaskIndex,
        outcome: Option<Outcome>,
    ) -> Option<TaskIndex> {
        let waiting = self.waiting_for(check);
        let ballot = self.tally.get_mut(check)?;
        ballot.end_check(outcome)?;
        self.own_runs.withdraw(check);
        let (task, audit) = waiting?;
        if let Some(passed) = outcome.filter(Outcome::is_success) {
            self.counts.checks += 1;
            let checkers = ballot.relied_on(&passed);
            self.confirm(context, &audit, task, checkers);
            return None;
        }
        self.tally.open(task).begin_audit(Audit {
            own: true,
            method: Method::Rerun,
            failed_check: outcome.is_some(),
            ..audit
        });
        Some(task)
    }

    /// Whether this is the check of a result that no longer waits for it.
    pub(crate) fn is_needless_check(&self, number: TaskIndex) -> bool {
        self.spec.checked_by(number).is_some() && self.waiting_for(number).is_none()
    }

    /// The task whose result waits for this check, and its audit.
    fn waiting_for(&self, check: TaskIndex) -> Option<(TaskIndex, Audit)> {
        let task = self.spec.checked_by(check)?;
        let audit = self.tally.get(check).and_then(TaskState::as_check)?;
        // After an invalidation, another batch may hold another result of the task.
        let is_held = self.audits.get(task)?.window == audit.window;
        (is_held && !audit.agreed).then_some((task, audit))
    }
}
