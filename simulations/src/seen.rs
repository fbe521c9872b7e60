//! What the checkers, the meter and the trace observe: everything that crosses the seam between
//! protocol and driver, and some of what happens behind it.

use crate::services::storage::{Change, Locker};
use pocketmesh_protocol::{FinalTask, Peer, Record, compute, fleet, settlement::Agreement};
use pocketmesh_types::{JobId, PeerId, Service, TaskIndex};
use pocketmesh_wire::Message;
use std::collections::BTreeSet;

/// Something that happened.
#[derive(Debug)]
pub enum Observation<'a> {
    /// A peer's protocol sends a message. An attacker, a planted bug or the link may still change
    /// or lose it.
    Sent {
        from: u32,
        name: &'a PeerId,
        to: &'a PeerId,
        message: &'a Message,
    },
    /// A peer's protocol publishes gossip.
    Published { from: u32, message: &'a Message },
    Received {
        to: u32,
        from: u32,
        name: &'a PeerId,
        message: &'a Message,
    },
    /// A record about computing is on disk, and stays there.
    Stored {
        at: u32,
        record: &'a compute::Record,
    },
    /// The list of a fleet is on disk, and stays there.
    FleetStored { at: u32, record: &'a fleet::Record },
    /// A credit record is on disk, and stays there.
    CreditStored {
        at: u32,
        record: &'a pocketmesh_ledger::Record,
    },
    /// Results have become final, by what is on disk.
    Final {
        at: u32,
        job: JobId,
        tasks: &'a [FinalTask],
    },
    /// A peer's disk is replaced by a backup. Checkers forget what was on it, and then see each
    /// record of the backup as if it were stored.
    Restored {
        at: u32,
        name: PeerId,
        /// All jobs that were ever submitted to it.
        jobs: &'a BTreeSet<JobId>,
    },
    /// A peer starts with this on its disk.
    Started {
        at: u32,
        name: PeerId,
        disk: &'a [Record],
    },
    /// A peer's owner allows the native tasks of a requester.
    Consented { at: u32, requester: u32 },
    /// The same for a requester outside its fleet.
    Lent { at: u32, requester: u32 },
    /// A peer's owner trusts a worker.
    Trusted { at: u32, worker: PeerId },
    /// A peer's protocol starts an execution.
    ExecutionStarted {
        at: u32,
        /// The number of the job.
        job: u32,
        task: TaskIndex,
    },
    /// An execution has finished.
    ExecutionFinished {
        at: u32,
        name: &'a PeerId,
        /// The number of the job.
        job: u32,
        task: TaskIndex,
        /// Whether the device lets the job's requester go before strangers.
        has_precedence: bool,
    },
    /// From now on, a volunteer runs one task of each of these.
    SlotsUsed { at: u32, requesters: &'a [u32] },
    /// A payee has served units for which its client should pay.
    Served {
        service: Service,
        payee: PeerId,
        client: PeerId,
        units: u64,
        /// Whether the payee bills no more than it has served.
        is_honest: bool,
    },
    /// Something happens to a locker.
    Locker {
        locker: &'a Locker,
        change: Change<'a>,
    },
    /// A client leaves a payee, because of its bills.
    Overbilled {
        client: PeerId,
        agreement: Agreement,
    },
    /// A peer notifies its owner.
    Notified { at: u32, event: &'a compute::Event },
    /// A peer is inspected.
    Inspected {
        at: u32,
        peer: &'a Peer,
        slots: u16,
        /// Tasks that wait for a slot.
        queued: usize,
        running: usize,
        suspended: usize,
        /// How far its wall clock is ahead of the true time, in milliseconds.
        skew_ms: i64,
    },
}
