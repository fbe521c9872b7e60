//! Keeps the table in step with the members of a closed mesh. specs/protocol/grants.md §3.

use super::lists;
use parking_lot::Mutex;
use pocketmesh_home::{
    Config, Home,
    grants::{Grant, Kind, Row, Rows, Table},
    layout::KNOWN_MEMBERS,
};
use pocketmesh_io::{OnDamage, StateFile};
use pocketmesh_protocol::{
    Peer,
    grants::{self, Change, Known},
};
use pocketmesh_types::PeerId;
use std::{collections::BTreeSet, error::Error, sync::Arc};

/// A suspended consent that the owner can give to a member.
#[derive(Debug, Clone)]
pub struct Offer {
    /// As the removed device had it.
    pub suspended: Grant,
    pub row: Row,
    pub successor: PeerId,
}

impl Offer {
    pub fn grant(&self) -> Grant {
        self.suspended.to(self.successor)
    }
}

/// What the daemon has to do after a review, beyond the table.
#[derive(Debug, Default)]
pub struct Aftermath {
    /// The devices whose consents in services end.
    pub removed: BTreeSet<PeerId>,
    /// The devices that the fleet has to drop.
    pub strangers: Vec<PeerId>,
}

pub struct Removals {
    home: Arc<Mutex<Home>>,
    table: Table,
    file: StateFile<Known>,
    known: Known,
    /// Whether the members have changed since the last review. Before that, they are not known.
    is_due: bool,
    /// The rows at the last review.
    reviewed: Option<BTreeSet<Grant>>,
    /// The devices whose changes the disk has refused so far.
    unsaved: BTreeSet<PeerId>,
    offers: Vec<Offer>,
}

impl Removals {
    pub fn new(home: Arc<Mutex<Home>>) -> Self {
        let dir = home.lock().dir().to_owned();
        let file = StateFile::new(KNOWN_MEMBERS.path(&dir), OnDamage::Reset);
        Self {
            home,
            table: Table::of(&dir),
            known: file.load().unwrap_or_default(),
            file,
            is_due: false,
            reviewed: None,
            unsaved: BTreeSet::new(),
            offers: Vec::new(),
        }
    }

    pub fn on_members_changed(&mut self) {
        self.is_due = true;
    }

    pub fn is_due(&self) -> bool {
        self.is_due
    }

    /// They are denied until their changes are saved, or else they would get too much.
    pub fn unsaved(&self) -> &BTreeSet<PeerId> {
        &self.unsaved
    }

    pub fn offers(&self) -> &[Offer] {
        &self.offers
    }

    /// Changes the table as the protocol says. `None` if nothing has happened since the last time.
    pub fn review(&mut self, peer: &Peer, config: &Config, rows: &Rows) -> Option<Aftermath> {
        let membership = peer.membership()?;
        let all = all_grants(peer, config, rows);
        let has_changed = self.reviewed.as_ref().is_some_and(|it| *it != all);
        if !std::mem::take(&mut self.is_due) && !has_changed && self.unsaved.is_empty() {
            return None;
        }
        let review = grants::review(peer.me(), &all, &self.known, membership);
        self.reviewed = Some(all);
        let mut aftermath = Aftermath::default();
        let failed_before = std::mem::take(&mut self.unsaved);
        for change in &review.changes {
            match self.apply(change, peer.me(), rows, &mut aftermath) {
                Ok(()) => tracing::info!(?change, "the members have changed, and so does a grant"),
                Err(error) => {
                    if !failed_before.contains(&change.device()) {
                        tracing::warn!(%error, ?change, "a device is denied until this is saved");
                    }
                    self.unsaved.insert(change.device());
                }
            }
        }
        if self.unsaved.is_empty() && review.known != self.known {
            self.known = review.known;
            // After a restart, the same changes would be made again.
            if let Err(error) = self.file.save(&self.known) {
                tracing::warn!(%error, "failed to save the owners of the members");
            }
        }
        aftermath.removed = review.removed;
        Some(aftermath)
    }

    fn apply(
        &self,
        change: &Change,
        me: PeerId,
        rows: &Rows,
        aftermath: &mut Aftermath,
    ) -> Result<(), Box<dyn Error>> {
        match change {
            Change::Suspend(grant, owner) => self.table.suspend(grant, &rows.0[grant], owner)?,
            Change::End(grant) if grant.kind == Kind::Fleet => {
                aftermath.strangers.push(grant.device);
            }
            _ => lists::apply(&mut self.home.lock(), change, me)?,
        }
        Ok(())
    }

    /// Reads which suspended consents have a successor, and drops those that it has got by now.
    pub fn read_offers(&mut self, peer: &Peer, rows: &Rows) {
        let Some(membership) = peer.membership() else {
            return;
        };
        let suspended = self.table.suspended();
        let offers = suspended.read().0.into_iter().filter_map(|(grant, row)| {
            Some(Offer {
                successor: grants::successor(membership.members(), grant.device, &row.owner)?,
                suspended: grant,
                row,
            })
        });
        self.offers = offers.collect();
        let is_settled =
            |it: &mut Offer| rows.0.contains_key(&it.grant()) || it.successor == peer.me();
        for offer in self.offers.extract_if(.., is_settled) {
            // If the file stays, the next look finds it.
            let _ = suspended.withdraw(&offer.suspended);
        }
    }
}

/// The whole table: the consents, the lists in the settings, and the fleet that this device manages.
pub fn all_grants(peer: &Peer, config: &Config, rows: &Rows) -> BTreeSet<Grant> {
    let list = peer.fleet().list().map_or(&[][..], |list| &list.members);
    let managed = match list {
        [manager, others @ ..] if manager.peer == peer.me() => others,
        _ => &[],
    };
    let fleet = managed.iter().map(|it| Grant::new(it.peer, Kind::Fleet));
    let consents = rows.grants().map(|(grant, _)| grant.clone());
    consents.chain(lists::grants(config)).chain(fleet).collect()
}
