//! What a worker tells [`settlement`] about its leases. specs/protocol/settlement.md §4,
//! §5.

use super::lease::WorkerLease;
use crate::{
    context::Context,
    settlement::{self, Begin},
};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_ledger::payment_batches::{Row, Terms};
use pocketmesh_types::{LeaseId, PeerId, TaskIndex};
use pocketmesh_wire::{
    Message,
    message::{DeclineReason, Lease},
};

/// How long a lease waits for a payment before it is given up, in addition to the time that audits
/// take. Guess.
pub const UNPAID_MAX: Duration = Duration::from_secs(60);
/// The most time allowed for audits. They take as long as a task, and nothing is paid before they
/// agree. Guess.
const AUDIT_MAX: Duration = Duration::from_secs(600);

/// The payment terms of a lease.
pub fn terms_of(lease: &Lease) -> Terms {
    Terms::of(lease.slice_tasks, lease.hold_back_tasks)
}

/// Why we decline a lease for reasons of payment. `None` if we do not.
pub fn refusal(context: &Context, from: PeerId, lease: &Lease) -> Option<DeclineReason> {
    if !terms_of(lease).are_fair() || lease.fee < lease.price.fee(lease.job.programs_len()) {
        return Some(DeclineReason::NotAsOffered);
    }
    let cost = settlement::first_cost(lease.tariff(), lease.job.limits.fuel);
    let served = context
        .settlement
        .would_serve(context.applicant(from), cost, context.now);
    if served.is_none() {
        Some(DeclineReason::NoCredit)
    } else {
        None
    }
}

/// Whether the next task of a lease may begin now. Members and borrowers need no credit.
pub fn begin(context: &mut Context, id: &LeaseId, lease: &WorkerLease, task: TaskIndex) -> Begin {
    if lease.terms().is_paid() {
        context.settlement.on_begin(id, task, context.now)
    } else {
        Begin::Now
    }
}

/// Whether a task of a lease may begin without a further payment.
pub fn may_begin(context: &Context, id: &LeaseId, lease: &WorkerLease) -> bool {
    !lease.terms().is_paid() || context.settlement.may_begin(id)
}

/// Reports the processor time of a task. The accounts do not know unpaid work.
pub fn note_executed(context: &mut Context, lease: &WorkerLease, took: Duration) {
    if lease.terms().is_paid() {
        let client = lease.terms().requester();
        context.settlement.on_executed(client, took);
    }
}

/// Sends the claims that are due.
pub fn send_claims(context: &mut Context, id: LeaseId, lease: &mut WorkerLease) {
    while let Some((message, attached)) = lease.next_claim(id, context) {
        note_claimed(context, lease, &message);
        context.send_with(lease.terms().requester(), message, attached);
    }
}

/// Reports the results in a claim, which are to be paid.
fn note_claimed(context: &mut Context, lease: &WorkerLease, message: &Message) {
    let Message::Claim(claim) = message else {
        return;
    };
    for row in &claim.results {
        let input_len = lease
            .results()
            .claimed(row.task)
            .map_or(0, |claimed| claimed.input.len);
        context.settlement.on_claimed(
            &claim.lease,
            Row::of(row.task, &row.outcome, input_len),
            context.now,
        );
    }
}

/// Those of the given leases that have been waiting too long for a payment. None is due
/// while outputs are on their way.
pub fn unpaid_too_long<'a>(
    context: &Context,
    leases: impl Iterator<Item = (&'a LeaseId, &'a WorkerLease)>,
) -> Vec<LeaseId> {
    let is_unpaid = |(id, lease): &(&LeaseId, &WorkerLease)| {
        let patience = UNPAID_MAX + lease.terms().job().wall().min(AUDIT_MAX);
        let requester = lease.terms().requester();
        !context.mesh.is_transferring(context.now, &requester)
            && context
                .settlement
                .waits_since(id)
                .is_some_and(|since| lease.waited(context.now, since) > patience)
    };
    leases.filter(is_unpaid).map(|(&id, _)| id).collect()
}
