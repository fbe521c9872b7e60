//! The tasks of a job: which one is handed out next, and which are final.
//! specs/protocol/jobs.md §2, §4.

use super::order::Order;
use crate::compute::{FinalTask, market::fuel_mean::FuelMean};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{Fuel, RangeSet, TaskIndex};

/// The tasks of a job, from the first that is handed out to the last that is final.
///
/// Tasks are handed out in the order of their numbers, or [shuffled](Order) if their results are
/// audited. A decided task waits in [`take_decided`](Self::take_decided) for its record, and is
/// final when [`on_stored`](Self::on_stored) says that the record is on disk. A final task may be
/// decided once more: a dispute has then corrected it.
///
/// Workers and claims are not known here. The caller says which tasks somebody is working on.
#[derive(Debug)]
pub struct Tasks {
    total: TaskIndex,
    order: Order,
    /// The first place in the order whose task was never handed out.
    next: u32,
    finals: RangeSet,
    /// The final tasks whose program failed.
    failed: RangeSet,
    /// The number of results that were taken over from an earlier job.
    adopted: u32,
    decided: Vec<FinalTask>,
    /// Tasks whose records are being written, and how many records each has under way.
    storing: BTreeMap<TaskIndex, u8>,
    /// The fuel of the final tasks. The count starts again whenever it has misled workers.
    fuel: FuelMean,
    /// Whether the journal need not list the results any more.
    is_compacted: bool,
}

impl Tasks {
    /// The tasks of a new job.
    pub fn new(total: TaskIndex) -> Self {
        Self {
            total,
            order: Order::default(),
            next: 0,
            finals: RangeSet::default(),
            failed: RangeSet::default(),
            adopted: 0,
            decided: Vec::new(),
            storing: BTreeMap::new(),
            fuel: FuelMean::default(),
            is_compacted: false,
        }
    }

    /// The tasks whose results are final.
    pub fn finals(&self) -> &RangeSet {
        &self.finals
    }

    /// Whether the result of a task is final.
    pub fn is_final(&self, task: TaskIndex) -> bool {
        self.finals.contains(task)
    }

    /// The number of tasks that are not final.
    pub fn left(&self) -> u32 {
        self.total - self.finals.len()
    }

    /// The number of tasks whose results are not from an earlier job.
    pub fn to_run(&self) -> u32 {
        self.total.saturating_sub(self.adopted)
    }

    /// Whether every task is final, or will be when the records under way are on disk.
    pub fn is_complete(&self) -> bool {
        let left = self.left() as usize;
        let storing = self.storing.keys();
        left <= storing.len() && left == storing.filter(|&&task| !self.is_final(task)).count()
    }

    /// The number of tasks that were never handed out, or a few more.
    pub fn untouched(&self) -> u32 {
        // After a restart, and if results were taken over, many tasks beyond `next` have results.
        let open = self.left().min(self.to_run());
        open.min((self.total - self.next).saturating_sub(self.order.passed()))
    }

    /// The task that is handed out next, in the order of the numbers. Skips tasks
    /// for which `is_known` is true, because somebody is working on them.
    pub fn peek(&mut self, is_known: impl Fn(TaskIndex) -> bool) -> Option<TaskIndex> {
        self.next = self.finals.first_gap(self.next).min(self.total);
        while self.next < self.total && (is_known(self.next) || self.is_storing(self.next)) {
            self.next = self.finals.first_gap(self.next + 1).min(self.total);
        }
        (self.next < self.total).then_some(self.next)
    }

    /// The same, in the shuffled order. `below(m)` is a random number below m.
    pub fn peek_shuffled(
        &mut self,
        is_known: impl Fn(TaskIndex) -> bool,
        mut below: impl FnMut(usize) -> usize,
    ) -> Option<TaskIndex> {
        while self.next < self.total {
            let task = self.order.at(self.next, self.total, &mut below);
            if !self.finals.contains(task) && !is_known(task) && !self.is_storing(task) {
                return Some(task);
            }
            self.next = Order::next(self.next, self.total, &self.finals);
        }
        None
    }

    /// The next task in the [requester's order](Order) that has no result and `is_wanted`.
    pub fn take_own(&mut self, is_wanted: impl Fn(TaskIndex) -> bool) -> Option<TaskIndex> {
        self.order.take_backwards(|task| {
            !self.finals.contains(task) && !self.storing.contains_key(&task) && is_wanted(task)
        })
    }

    /// That order, for the current block.
    pub fn own_order(&self) -> impl Iterator<Item = TaskIndex> + '_ {
        self.order.backwards()
    }

    /// The task that `peek` returned last is handed out.
    pub fn begin(&mut self) {
        self.next += 1;
    }

    /// A task is decided, and waits for its record.
    pub fn decide(&mut self, task: FinalTask) {
        self.decided.push(task);
    }

    /// Takes over results of an earlier job. They wait for their record, like decided tasks.
    pub fn adopt(&mut self, results: Vec<FinalTask>) {
        let more = u32::try_from(results.len()).unwrap_or(u32::MAX);
        self.adopted = self.adopted.saturating_add(more);
        self.decided.extend(results);
    }

    /// Takes the decided tasks, whose record is written now.
    pub fn take_decided(&mut self) -> Vec<FinalTask> {
        let decided = core::mem::take(&mut self.decided);
        for task in &decided {
            *self.storing.entry(task.task).or_default() += 1;
        }
        decided
    }

    /// Whether a record of this task is being written.
    pub fn is_storing(&self, task: TaskIndex) -> bool {
        self.storing.contains_key(&task)
    }

    /// Whether no decided task waits for its record or for the disk.
    pub fn is_settled(&self) -> bool {
        self.decided.is_empty() && self.storing.is_empty()
    }

    /// A record of a decided task is on disk.
    pub fn on_stored(&mut self, task: TaskIndex) {
        self.finals.insert(task);
        match self.storing.get_mut(&task) {
            Some(records) if *records > 1 => *records -= 1,
            _ => drop(self.storing.remove(&task)),
        }
    }

    /// The result of a task is final, because its audit batch is, or because a replayed record says
    /// so.
    pub fn make_final(&mut self, task: TaskIndex) {
        self.finals.insert(task);
    }

    /// A record sums up the results: these tasks are final, and burned this much fuel on average.
    pub fn compact(&mut self, finals: RangeSet, mean_fuel: Option<Fuel>) {
        self.finals = finals;
        if let Some(fuel) = mean_fuel {
            self.forget_fuel();
            self.add_fuel(fuel);
        }
        self.is_compacted = true;
    }

    /// Whether there is such a record.
    pub fn is_compacted(&self) -> bool {
        self.is_compacted
    }

    /// Final tasks have to run again. The order begins anew, and skips all others as it does after
    /// a restart.
    pub fn reopen(&mut self, tasks: &RangeSet) {
        self.lose(tasks);
        self.next = 0;
        self.order = Order::default();
    }

    /// The disk has lost the results of these tasks.
    pub fn lose(&mut self, tasks: &RangeSet) {
        for task in tasks.iter() {
            self.finals.remove(task);
        }
    }

    /// Notes whether the program of a final task failed. If the result was corrected, only the last
    /// call counts. Returns the number of final tasks whose program failed.
    pub fn set_failed(&mut self, task: TaskIndex, has_failed: bool) -> u32 {
        if has_failed {
            self.failed.insert(task);
        } else {
            self.failed.remove(task);
        }
        self.failed.len()
    }

    /// Counts the fuel of a final task.
    pub fn add_fuel(&mut self, fuel: Fuel) {
        self.fuel.add(fuel);
    }

    /// The fuel that a task is expected to burn: the mean of the final tasks. `None` before there
    /// is one. Other jobs with the same program say nothing about it, because they have other
    /// arguments.
    pub fn expected_fuel(&self) -> Option<Fuel> {
        self.fuel.mean()
    }

    /// Measures the fuel of a task from the beginning, because the remaining tasks burn more than
    /// those so far.
    pub fn forget_fuel(&mut self) {
        self.fuel = FuelMean::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decided(task: TaskIndex) -> FinalTask {
        FinalTask {
            task,
            outcome: None,
            stdout: None,
            stderr: None,
            workers: Vec::new(),
            input_len: 0,
            trusted: None,
            miss: None,
        }
    }

    #[test]
    fn a_task_is_final_once_its_record_is_on_disk() {
        let mut tasks = Tasks::new(3);
        tasks.decide(decided(0));
        assert_eq!(tasks.take_decided().len(), 1);
        assert!(tasks.is_storing(0) && !tasks.is_final(0));
        assert_eq!(tasks.peek(|_| false), Some(1), "it is not handed out again");
        tasks.on_stored(0);
        assert!(tasks.is_final(0) && tasks.is_settled());
        assert_eq!(tasks.left(), 2);
    }

    #[test]
    fn results_that_were_taken_over_need_no_workers() {
        let mut tasks = Tasks::new(100);
        tasks.adopt((1..100).map(decided).collect());
        assert_eq!(tasks.untouched(), 1);
    }

    #[test]
    fn a_corrected_task_waits_for_both_of_its_records() {
        let mut tasks = Tasks::new(1);
        for _ in 0..2 {
            tasks.decide(decided(0));
            tasks.take_decided();
        }
        tasks.on_stored(0);
        assert!(tasks.is_storing(0));
        tasks.on_stored(0);
        assert!(!tasks.is_storing(0));
    }
}
