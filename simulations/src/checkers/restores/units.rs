//! No voucher pays more units of a service than were served, together with all vouchers on which it
//! builds. That includes those which its client has lost, and has caught up with.

use crate::{checkers::Violations, truth::index_of};
use pocketmesh_ledger::record::Opened;
use pocketmesh_types::Service;
use std::collections::{BTreeMap, BTreeSet};

/// Numbers of units.
pub(super) type ByService = BTreeMap<Service, u64>;

/// What was really served, and when it was paid.
#[derive(Debug, Default)]
pub(super) struct Units {
    /// By service, client and payee.
    served: BTreeMap<(Service, u32, u32), u64>,
    restored: BTreeSet<u32>,
    /// The numbers of receipts, by the name of their figure.
    receipts: BTreeMap<&'static str, u64>,
}

impl Units {
    pub fn on_served(&mut self, service: Service, client: u32, payee: u32, units: u64) {
        *self.served.entry((service, client, payee)).or_default() += units;
    }

    pub fn on_restored(&mut self, at: u32) {
        self.restored.insert(at);
    }

    /// Adds a new payment to what the vouchers before it have `paid`.
    pub fn on_paid(&mut self, opened: &Opened, paid: &mut ByService, violations: &mut Violations) {
        let client = index_of(&opened.voucher.client);
        let payee = index_of(&opened.voucher.payee);
        for usage in opened.usages() {
            let service = usage.service;
            let paid = paid.entry(service).or_default();
            *paid += usage.count();
            let served = self
                .served
                .get(&(service, client, payee))
                .copied()
                .unwrap_or(0);
            if *paid > served {
                violations.add(|| {
                    format!(
                        "peer {client} paid peer {payee} for {paid} units of {service}, but \
                         {served} were served"
                    )
                });
            }
            if let Some([before, after]) = figures_of(service) {
                // Receipts after a restore of only one side are in neither figure.
                let figure = match [client, payee].map(|peer| self.restored.contains(&peer)) {
                    [false, false] => before,
                    [true, true] => after,
                    _ => continue,
                };
                *self.receipts.entry(figure).or_default() += 1;
            }
        }
    }

    pub fn figures(&self) -> impl Iterator<Item = (&'static str, f64)> {
        self.receipts
            .iter()
            .map(|(&name, &count)| (name, count as f64))
    }
}

/// The figures for the receipts of a service whose agreements outlast a restart.
fn figures_of(service: Service) -> Option<[&'static str; 2]> {
    Some(match service {
        Service::Storage => ["storage_paid_before", "storage_paid_after"],
        Service::Edge => ["edge_paid_before", "edge_paid_after"],
        Service::SiteRent => ["site_rent_paid_before", "site_rent_paid_after"],
        Service::Study => ["study_paid_before", "study_paid_after"],
        Service::Model => ["model_paid_before", "model_paid_after"],
        Service::Relay | Service::Exit => return None,
    })
}
