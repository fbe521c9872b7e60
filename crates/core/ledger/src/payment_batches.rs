//! Payment batches: when results are paid, and how much each side can lose.
//! specs/protocol/settlement.md §4.
//!
//! A lease has a [`Payer`] at the client and an [`Earner`] at the worker. Neither trusts the other:
//!
//! - The earner stops working when one payment batch and the reserve are unpaid.
//! - The payer pays for no result before the audits drawn from its part of the audit batch agree,
//!   and for no audit batch before all earlier ones are final.
//!
//! Both are pure bookkeeping. They send no messages.

mod earner;
mod payer;

pub use earner::{Dispute, Earner};
pub use payer::{AuditBatchId, Payer, PaymentBatch};

use pocketmesh_types::{Fuel, Hash, Outcome, TaskIndex, Work, limits};

/// What client and worker agree on in a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    /// The smallest payment batch, in results: 1 to [`limits::SLICE_TASKS_MAX`].
    pub slice_tasks: u32,
    /// For short tasks a payment batch has more results: as many as burn this much fuel.
    pub slice_fuel: Fuel,
    /// The reserve: executions beyond a payment batch that may be unpaid too. The client keeps them
    /// for audits, which can then go on while workers wait to be paid.
    pub hold_back_tasks: u32,
}

impl Default for Terms {
    fn default() -> Self {
        Self::of(limits::SLICE_TASKS_DEFAULT, limits::HOLD_BACK_TASKS)
    }
}

impl Terms {
    /// The terms of a lease with these two numbers.
    pub fn of(slice_tasks: u32, hold_back_tasks: u32) -> Self {
        Self {
            slice_tasks,
            slice_fuel: Fuel(limits::SLICE_FUEL),
            hold_back_tasks,
        }
    }

    /// Whether both sides can keep these terms: a payment batch fits into a receipt, and the
    /// reserve is at most [`limits::HOLD_BACK_TASKS`].
    pub fn are_fair(&self) -> bool {
        (1..=limits::SLICE_TASKS_MAX).contains(&self.slice_tasks)
            && self.hold_back_tasks <= limits::HOLD_BACK_TASKS
    }

    /// The largest number of executions, finished or begun, that a worker may have unpaid: one
    /// payment batch and the reserve.
    ///
    /// `costliest` is the largest cost of a result so far, in fuel. Before the first result,
    /// `None`, tasks count as long ones.
    pub fn exposure_tasks(&self, costliest: Option<Fuel>) -> usize {
        self.slice(costliest) + self.hold_back_tasks as usize
    }

    /// The largest number of results in a payment batch. It is larger for short tasks.
    pub fn slice(&self, costliest: Option<Fuel>) -> usize {
        let short = costliest.map_or(0, |costliest| self.slice_fuel.0 / costliest.0.max(1));
        let short = u32::try_from(short)
            .unwrap_or(u32::MAX)
            .min(limits::SLICE_SHORT_TASKS_MAX);
        self.slice_tasks.max(short) as usize
    }
}

/// One result, as far as payment is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Row {
    pub task: TaskIndex,
    pub fuel: Fuel,
    /// Bytes moved for the task: its input and its outputs.
    pub bytes: u64,
    /// The digest of its outcome.
    pub digest: Hash,
}

impl Row {
    /// The row for `outcome`, of a task with an input of `input_len` bytes.
    pub fn of(task: TaskIndex, outcome: &Outcome, input_len: u64) -> Self {
        let bytes = outcome.bytes().saturating_add(input_len);
        Self {
            task,
            fuel: outcome.fuel,
            bytes,
            digest: outcome.digest(),
        }
    }

    /// The work that is paid for.
    pub fn work(&self) -> Work {
        Work {
            fuel: self.fuel,
            bytes: self.bytes,
        }
    }

    /// Whether any task may take this much.
    fn is_possible(&self) -> bool {
        self.fuel.0 <= limits::TASK_FUEL_MAX && self.bytes <= limits::TASK_BYTES_MAX
    }
}

/// The componentwise maximum of the work so far and that of `row`.
fn largest(costliest: Option<Work>, row: &Row) -> Option<Work> {
    let Work { fuel, bytes } = costliest.unwrap_or_default();
    Some(Work {
        fuel: fuel.max(row.fuel),
        bytes: bytes.max(row.bytes),
    })
}
