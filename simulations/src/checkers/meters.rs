//! For every service: a client pays each unit at most once, and only if it was served. It leaves no
//! honest payee.

use super::{Checker, Violations};
use crate::{
    sealing::receipts,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::record::Content;
use pocketmesh_protocol::settlement::Agreement;
use pocketmesh_types::{AgreementId, PeerId, Service, Usage};
use std::collections::BTreeMap;

/// What was really served, and what the clients' disks say was paid.
#[derive(Debug, Default)]
pub struct Meters {
    /// By service, client and payee.
    tabs: BTreeMap<(Service, PeerId, PeerId), Tab>,
    payees_left: u64,
}

#[derive(Debug, Default)]
struct Tab {
    served: u64,
    paid: u64,
    is_honest: bool,
    /// The end of the last paid range of each agreement.
    paid_until: BTreeMap<AgreementId, u64>,
}

impl Meters {
    fn on_paid(&mut self, client: PeerId, payee: PeerId, usage: &Usage, found: &mut Violations) {
        let tab = self.tabs.entry((usage.service, client, payee)).or_default();
        let who = format!("peer {} paid peer {}", index_of(&client), index_of(&payee));
        tab.paid += usage.count();
        if tab.paid > tab.served {
            found.add(|| format!("{who} for {} units of {} served", tab.paid, tab.served));
        }
        if let Some(before) = tab.paid_until.insert(usage.agreement, usage.units.end)
            && usage.units.start < before
        {
            found.add(|| format!("{who} twice for unit {}", usage.units.start));
        }
    }
}

impl Checker for Meters {
    fn name(&self) -> &'static str {
        "meters"
    }

    fn observe(&mut self, _: &Truth, observation: &Observation<'_>, violations: &mut Violations) {
        match *observation {
            Observation::Restored { name, .. } => {
                for (_, tab) in self.tabs.iter_mut().filter(|(of, _)| of.1 == name) {
                    tab.paid = 0;
                    tab.paid_until.clear();
                }
            }
            Observation::Served {
                service,
                payee,
                client,
                units,
                is_honest,
            } => {
                let tab = self.tabs.entry((service, client, payee)).or_default();
                tab.served += units;
                tab.is_honest = is_honest;
            }
            Observation::CreditStored { record, .. } => {
                let Content::Paid(payment) = &record.content else {
                    return;
                };
                for receipt in receipts(payment) {
                    if let Some(usage) = receipt.usage() {
                        self.on_paid(receipt.client, receipt.payee, usage, violations);
                    }
                }
            }
            Observation::Overbilled { client, agreement } => {
                let Agreement { peer, service, .. } = agreement;
                self.payees_left += 1;
                let tab = self.tabs.get(&(service, client, peer));
                if tab.is_some_and(|tab| tab.is_honest) {
                    let [client, payee] = [&client, &peer].map(index_of);
                    violations.add(|| format!("peer {client} left the honest peer {payee}"));
                }
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        if self.tabs.is_empty() {
            return Vec::new();
        }
        let honest = || self.tabs.values().filter(|tab| tab.is_honest);
        let served: u64 = honest().map(|tab| tab.served).sum();
        let paid: u64 = honest().map(|tab| tab.paid).sum();
        vec![
            (
                "honest_units_paid_share",
                paid as f64 / served.max(1) as f64,
            ),
            ("payees_left", self.payees_left as f64),
        ]
    }
}
