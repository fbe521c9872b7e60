//! The signed statements about a locker: who writes and pays, who keeps it, and what it holds.

use super::VERSION;
use pocketmesh_types::{
    Bytes, LockerId, PeerId, limits,
    rental::{EXPANSION, Head, Set},
};
use pocketmesh_wire::{Signable, Signed};
use serde::{Deserialize, Serialize};

/// The name of the file that holds a locker's [`Papers`].
pub const PAPERS: &str = "papers";

/// Who acts for a locker. Of two deeds, the greater one counts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Deed {
    pub v: u8,
    pub term: u64,
    pub writer: PeerId,
    pub custodian: PeerId,
    pub chosen: Vec<PeerId>,
}

/// Who keeps a locker. The custodian of its deed signs it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    pub deed: Signed<Deed>,
    pub serial: u64,
    pub sets: Vec<Set>,
}

/// Lets a peer read blocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass(pub PeerId);

impl Signable for Deed {
    const CONTEXT: &str = "pocketmesh/deed/1";
}

impl Signable for Roster {
    const CONTEXT: &str = "pocketmesh/roster/1";
}

impl Signable for Pass {
    const CONTEXT: &str = "pocketmesh/pass/1";
}

/// The newest statements that a peer has. A new deed leaves roster and head in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Papers {
    pub deed: Signed<Deed>,
    pub roster: Option<Signed<Roster>>,
    pub head: Option<Signed<Head>>,
}

impl Papers {
    /// Checks all signatures and bounds.
    pub fn are_of(&self, locker: LockerId) -> bool {
        self.are_of_given(locker, None)
    }

    /// Like [`are_of`](Self::are_of), but skips the signatures that `checked` papers have too.
    pub fn are_of_given(&self, locker: LockerId, checked: Option<&Self>) -> bool {
        let knows_deed = checked.is_some_and(|it| it.deed == self.deed);
        let knows_roster = checked.is_some_and(|it| it.roster == self.roster);
        let knows_head = checked.is_some_and(|it| it.head == self.head);
        let deed = &self.deed.body;
        let is_set = |set: &Set| {
            (1..=limits::PLACES_MAX / EXPANSION).contains(&set.needed)
                && (set.needed..=set.needed * EXPANSION).contains(&set.places.len())
        };
        let is_roster = |roster: &Signed<Roster>| {
            let Roster {
                deed: its, sets, ..
            } = &roster.body;
            let fits =
                its.body <= *deed && sets.len() <= limits::SETS_MAX && sets.iter().all(is_set);
            fits && (knows_roster || (its.is_of(locker) && roster.is_by(its.body.custodian)))
        };
        deed.v == VERSION
            && deed.chosen.len() <= limits::PLACES_MAX
            && (knows_deed || self.deed.is_of(locker))
            && self.roster.iter().all(is_roster)
            && self
                .head
                .iter()
                .all(|head| head.body.term <= deed.term && (knows_head || head.is_of(locker)))
    }

    /// The greater statement of each kind. The lesser head need not be an ancestor of the greater.
    #[must_use]
    pub fn merged(&self, other: &Self) -> Self {
        let newer = |is_ours| if is_ours { self } else { other };
        Self {
            deed: newer(self.deed.body >= other.deed.body).deed.clone(),
            roster: newer(self.roster_rank() >= other.roster_rank())
                .roster
                .clone(),
            head: newer(self.head() >= other.head()).head.clone(),
        }
    }

    fn roster_rank(&self) -> Option<(&Deed, u64, &Bytes)> {
        let roster = self.roster.as_ref()?;
        Some((
            &roster.body.deed.body,
            roster.body.serial,
            roster.signature(),
        ))
    }

    pub fn head(&self) -> Option<Head> {
        self.head.as_ref().map(|head| head.body)
    }

    pub fn sets(&self) -> &[Set] {
        self.roster.as_ref().map_or(&[], |roster| &roster.body.sets)
    }

    /// Whether a peer has a place in any set.
    pub fn has_keeper(&self, peer: PeerId) -> bool {
        self.sets().iter().any(|set| set.place_of(peer).is_some())
    }

    /// Whether a peer is the writer or the custodian.
    pub fn empowers(&self, peer: PeerId) -> bool {
        [self.deed.body.writer, self.deed.body.custodian].contains(&peer)
    }
}
