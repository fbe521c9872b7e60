//! What backs a debt: trust, and what a vault on a chain has secured.
//! specs/protocol/settlement.md §6.
//!
//! [`Embedded`] needs no chain. A voucher is then a promise signed with the identity key, nothing
//! is secured, and mutual debts cancel out. [`WithVault`] adds what a vault has secured and paid.

use crate::{accounts::Standing, priority::Credit, record::Debtor};
use alloc::collections::BTreeMap;
use pocketmesh_types::{Credits, Hash, PeerId};

/// The driver without a chain: credit between peers, limited by what each has done for us.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Embedded {
    /// The debt accepted from a stranger, in atto-credits.
    pub base: Credits,
    /// The share of its work for us that is added to a peer's limit, in thousandths.
    pub per_mille: u16,
    /// The largest debt accepted from anybody.
    pub max: Credits,
}

impl Embedded {
    /// The debt that we accept on trust from a peer with this standing.
    pub fn exposure_limit(&self, standing: &Standing) -> Credits {
        let earned = standing.contributed().0 / 1_000 * u128::from(self.per_mille.min(1_000));
        Credits(self.base.0.saturating_add(earned)).min(self.max)
    }
}

/// Credit between peers, and the reserves in a vault. Without a chain it has none, and acts exactly
/// like [`Embedded`].
#[derive(Debug, Clone)]
pub struct WithVault {
    pub credit: Embedded,
    /// What the chain said last.
    pub backings: BTreeMap<PeerId, Backing>,
}

impl WithVault {
    /// The driver of a peer that has heard nothing from a chain.
    pub fn new(credit: Embedded) -> Self {
        Self {
            credit,
            backings: BTreeMap::new(),
        }
    }

    /// The credit that orders service for `peer`.
    pub fn credit(&self, peer: &PeerId, standing: &Standing) -> Credit {
        let backing = self.backings.get(peer);
        Credit {
            secured: backing.map(|backing| backing.secured).unwrap_or_default(),
            exposure_limit: self.credit.exposure_limit(standing),
        }
    }

    /// The part of our debt to `peer` that it can collect elsewhere, whatever the accounts set off
    /// against it. It covers no work for that peer.
    pub fn signed_away(&self, peer: &PeerId, standing: &Standing) -> Credits {
        let backing = self.backings.get(peer).copied().unwrap_or_default();
        let ours = backing
            .signed_by_us
            .0
            .saturating_sub(standing.settled_by_us.0);
        let theirs = backing.paid_to_us.0.saturating_sub(standing.settled.0);
        Credits(ours.saturating_sub(theirs))
    }
}

/// What the journal says about one peer, for signing a voucher for a vault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Dealings {
    pub standing: Standing,
    /// That of our newest voucher to the peer.
    pub receipts_root: Hash,
}

/// What the final blocks of a chain say about one peer, in atto-credits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Backing {
    /// What we can rely on being paid.
    pub secured: Credits,
    /// Its whole reserve for us, of which only the signed part is secured.
    pub reserved: Credits,
    /// The highest total of our vouchers that the peer can cash, or has cashed.
    pub signed_by_us: Credits,
    /// Everything that the vault has paid from the peer to us, before fees.
    pub paid_to_us: Credits,
    /// The same from us to the peer.
    pub paid_by_us: Credits,
    /// The last transaction of each direction.
    pub last_to_us: Hash,
    pub last_by_us: Hash,
}

/// A payment in the vault that the accounts do not show yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settlement {
    pub by: Debtor,
    pub amount: Credits,
    pub transaction: Hash,
}

impl Backing {
    /// What has to be booked, so that the accounts agree with the chain. Once it is booked, this
    /// returns `None`. So it does not matter how often a chain reports the same totals.
    ///
    /// A debt may be set off after its voucher was signed. The part that is paid beyond the debt
    /// then waits, and settles the next one.
    pub fn unbooked(&self, standing: &Standing) -> Option<Settlement> {
        // Totals below those that were booked are old, or belong to another address.
        let to_us = self.paid_to_us.checked_sub(standing.settled)?;
        let by_us = self.paid_by_us.checked_sub(standing.settled_by_us)?;
        let settlement = match to_us.checked_sub(by_us) {
            Some(net) => Settlement {
                by: Debtor::Them,
                amount: net.min(standing.owes_us),
                transaction: self.last_to_us,
            },
            None => Settlement {
                by: Debtor::Us,
                amount: by_us.checked_sub(to_us)?.min(standing.owed_by_us),
                transaction: self.last_by_us,
            },
        };
        (settlement.amount > Credits::default()).then_some(settlement)
    }
}
