//! A limit of debt is reached: what the client reads, and what its payee does.
//! specs/protocol/settlement.md §5.

use pocketmesh_api::{Finding, reason, status::ServiceProblem};
use pocketmesh_ledger::record::Debtor;
use pocketmesh_protocol::settlement::DebtLimits;
use pocketmesh_types::{PeerId, Service, text::count};

/// One warning for each service and side, however many peers it concerns.
pub fn problems(limits: &DebtLimits) -> Vec<ServiceProblem> {
    let services = Service::ALL.iter().copied().map(Some).chain([None]);
    let mut problems = Vec::new();
    for service in services {
        // That others compute for free is no problem of this device. `earnings` shows how much.
        let payee = service.map(|_| Debtor::Them);
        for debtor in [Debtor::Us].into_iter().chain(payee) {
            let mut peers = limits.reached(debtor, service);
            if let Some(first) = peers.next() {
                problems.push(ServiceProblem {
                    service: service.map_or("computing", Service::name).into(),
                    is_failure: false,
                    finding: finding(debtor, service, &named(first, peers.count())),
                });
            }
        }
    }
    problems
}

fn named(first: PeerId, others: usize) -> String {
    match others {
        0 => first.to_string(),
        _ => format!("{first} and {}", count(others as u64, "other peer")),
    }
}

/// Computing is `None`.
pub(super) fn finding(debtor: Debtor, service: Option<Service>, peers: &str) -> Finding {
    let (what, then) = match service {
        Some(service) => (service.name(), "only what is free"),
        None => ("computing", "only the time that others leave"),
    };
    match debtor {
        Debtor::Us => reason::debt::DEBT_LIMIT.saying(format!(
            "this device has reached its limit of debt for {what} at {peers}, and gets {then} there"
        )),
        Debtor::Them => reason::debt::DEBTOR_LIMIT.saying(format!(
            "the limit of debt for {what} is reached for {peers}, so this device gives {then}"
        )),
    }
}
