//! Whose jobs the owner has agreed to take from outside the fleet. specs/protocol/custody.md §2.

use pocketmesh_api::{Grant, custody::Terms};
use pocketmesh_home::grants::Kind;
use pocketmesh_host::{Rules, may};
use pocketmesh_types::PeerId;
use std::collections::{BTreeMap, BTreeSet};

/// The rows of the table of grants that concern custody, and the settings that limit them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Consents {
    /// A row for this device itself stands for anybody.
    guests: BTreeMap<PeerId, Terms>,
    /// The devices to which the owner hands jobs.
    custodians: BTreeSet<PeerId>,
    denied: BTreeSet<PeerId>,
    /// Whether the device serves strangers at all.
    is_open: bool,
}

/// The consent under which a guest is served.
#[derive(Debug, Clone, Copy)]
pub struct Allowance {
    /// The device of the row. All guests of one row share its limits.
    pub account: PeerId,
    pub terms: Terms,
}

impl Consents {
    pub fn of(rules: Rules<'_>) -> Self {
        Self {
            guests: rules.grants.guests(),
            custodians: rules
                .grants
                .devices(Kind::Custodian, "")
                .into_keys()
                .collect(),
            denied: rules.peer.denied().clone(),
            is_open: !rules.config.provide.private && rules.config.allow.requesters.is_empty(),
        }
    }

    /// What the device `me` allows a peer outside its fleet.
    pub fn allowance(&self, me: PeerId, guest: PeerId) -> Option<Allowance> {
        if self.denied.contains(&guest) {
            return None;
        }
        let of_anybody = || self.guests.get_key_value(&me).filter(|_| self.is_open);
        let (&account, &terms) = self.guests.get_key_value(&guest).or_else(of_anybody)?;
        Some(Allowance { account, terms })
    }

    pub fn all(&self) -> Vec<Allowance> {
        let rows = self.guests.iter();
        Vec::from_iter(rows.map(|(&account, &terms)| Allowance { account, terms }))
    }

    /// As `grants` lists them.
    pub fn grants(&self, me: PeerId) -> Vec<Grant> {
        let guests = self.guests.iter().map(|(&guest, terms)| {
            if guest == me {
                Grant::new("any peer", may::guest(terms), "custody --anybody --remove")
            } else {
                let revoke = format!("custody --remove {guest}");
                Grant::of_row(guest, may::guest(terms), revoke)
            }
        });
        let custodians = self.custodians.iter().map(|&custodian| {
            let revoke = format!("custody --forget {custodian}");
            Grant::of_row(custodian, may::CUSTODIAN, revoke)
        });
        guests.chain(custodians).collect()
    }
}
