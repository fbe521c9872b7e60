//! Every credit record follows from the earlier ones, checked against accounts that this file keeps
//! independently. Nobody holds a larger promise than its client made, and at the end of the run
//! both sides agree. A project then owes its volunteers nothing.

use super::{Checker, Violations};
use crate::{
    engine::SECOND,
    sealing,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::{Accounts, Entry, Record};
use pocketmesh_types::{Credits, PeerId};
use std::collections::BTreeMap;

/// How long a payment between connected peers may be under way.
const UNDER_WAY_MAX: u64 = 20 * SECOND;

/// The accounts of all peers, as their disks have them.
#[derive(Debug, Default)]
pub struct Books {
    accounts: BTreeMap<u32, Accounts>,
    names: BTreeMap<u32, PeerId>,
    /// By client and worker.
    pairs: BTreeMap<(PeerId, PeerId), Promised>,
    records: u64,
    /// What was promised but had not arrived at the end.
    under_way: u128,
    promised: u128,
}

/// What a client has promised to one worker.
#[derive(Debug, Default)]
struct Promised {
    /// The most that its accounts ever showed.
    most: Credits,
    /// When it last stored a voucher.
    at: u64,
}

impl Books {
    /// The accounts of a peer, unless it has taken another identity.
    fn of(&self, peer: &PeerId) -> Option<&Accounts> {
        let accounts = self.accounts.get(&index_of(peer));
        accounts.filter(|accounts| accounts.me() == *peer)
    }

    fn on_disk(&mut self, at: u32, record: &Record, violations: &mut Violations) {
        self.records += 1;
        let entry = match record.open(&sealing::open) {
            Ok(entry) => entry,
            Err(error) => {
                return violations
                    .add(|| format!("peer {at} stored a credit record that is invalid: {error}"));
            }
        };
        let Some(accounts) = self.accounts.get_mut(&at) else {
            return;
        };
        if let Err(wrong) = accounts.apply(&entry) {
            return violations.add(|| {
                format!("peer {at} stored a credit record that contradicts earlier ones: {wrong}")
            });
        }
        let (Entry::Paid(opened) | Entry::Received(opened) | Entry::CaughtUp(opened)) = &entry
        else {
            return;
        };
        let client = opened.voucher.client;
        let payee = opened.voucher.payee;
        let promised = self.pairs.entry((client, payee)).or_default();
        if client == accounts.me() {
            promised.most = accounts.standing(&payee).given.max(promised.most);
            promised.at = violations.now;
        } else if accounts.standing(&client).received > promised.most {
            violations.add(|| {
                format!(
                    "peer {at} holds a larger promise of peer {} than was made",
                    index_of(&client)
                )
            });
        }
    }
}

impl Checker for Books {
    fn name(&self) -> &'static str {
        "books"
    }

    fn observe(&mut self, _: &Truth, observation: &Observation<'_>, violations: &mut Violations) {
        match observation {
            Observation::Started { at, name, .. } if self.names.get(at) != Some(name) => {
                self.names.insert(*at, *name);
                self.accounts.insert(*at, Accounts::for_audit(*name));
            }
            Observation::Restored { at, name, .. } => {
                self.accounts.insert(*at, Accounts::for_audit(*name));
            }
            Observation::CreditStored { at, record } => self.on_disk(*at, record, violations),
            _ => {}
        }
    }

    fn end(&mut self, truth: &Truth, violations: &mut Violations) {
        for ((client, worker), promised) in &self.pairs {
            let (Some(payer), Some(payee)) = (self.of(client), self.of(worker)) else {
                continue;
            };
            let given = payer.standing(worker).given.0;
            let received = payee.standing(client).received.0;
            let pledge = truth.pledges.get(&index_of(worker));
            let debt = (payer.standing(worker).owed_by_us).max(payee.standing(client).owes_us);
            if pledge.is_some_and(|it| it.project == index_of(client)) && debt.0 > 0 {
                violations.add(|| format!("a gift of peer {} left a debt", index_of(worker)));
            }
            self.promised += given;
            self.under_way += given.saturating_sub(received);
            // The peers of a scenario with restores all meet again, and then catch up.
            let is_due = truth.has_restores && promised.at + UNDER_WAY_MAX < violations.now;
            if received > given || (received < given && is_due) {
                violations.add(|| {
                    format!(
                        "the accounts of peers {} and {} disagree",
                        index_of(client),
                        index_of(worker)
                    )
                });
            }
        }
        for (at, accounts) in &self.accounts {
            if !accounts.books().are_balanced() {
                violations.add(|| format!("the books of peer {at} are out of balance"));
            }
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("credit_records", self.records as f64),
            ("credits_promised", self.promised as f64 / 1e18),
            ("credits_under_way", self.under_way as f64 / 1e18),
        ]
    }
}
