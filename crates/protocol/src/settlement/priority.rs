//! Whom this device works for without payment, and whose tasks run first. specs/settlement.md §5.

use super::bookkeeper::Bookkeeper;
use pocketmesh_ledger::priority::{self, Allowances, Applicant, Priority, Unpaid};
use pocketmesh_types::{Credits, Instant, PeerId};

/// The smallest cost. A peer that is not covered even for this has no credit with us.
const LEAST: Credits = Credits(1);

/// What this device does for peers without credit.
#[derive(Debug)]
pub(super) struct Priorities {
    /// What its owner has decided.
    unpaid: Unpaid,
    allowances: Allowances,
}

impl Priorities {
    pub(super) fn new(unpaid: Unpaid, allowances: Allowances) -> Self {
        Self { unpaid, allowances }
    }

    pub(super) fn set_unpaid(&mut self, unpaid: Unpaid) {
        self.unpaid = unpaid;
    }

    /// Draws the cost from the peer's allowance, if that decides.
    pub(super) fn priority(
        &mut self,
        bookkeeper: &Bookkeeper,
        applicant: Applicant,
        cost: Credits,
        now: Instant,
    ) -> Option<Priority> {
        let (standing, credit) = bookkeeper.standing_and_credit(&applicant.peer);
        let draw = |_| {
            self.allowances
                .draw(bookkeeper.with_history(applicant), cost, now)
        };
        priority::priority(self.unpaid, &standing, credit, cost, draw)
    }

    /// The same without drawing.
    pub(super) fn would_serve(
        &self,
        bookkeeper: &Bookkeeper,
        applicant: Applicant,
        cost: Credits,
        now: Instant,
    ) -> Option<Priority> {
        let (standing, credit) = bookkeeper.standing_and_credit(&applicant.peer);
        let holds = |_| {
            self.allowances
                .holds(bookkeeper.with_history(applicant), cost, now)
        };
        priority::priority(self.unpaid, &standing, credit, cost, holds)
    }

    pub(super) fn rank(&self, bookkeeper: &Bookkeeper, client: &PeerId) -> (Priority, Credits) {
        let (standing, credit) = bookkeeper.standing_and_credit(client);
        let priority = priority::priority(self.unpaid, &standing, credit, LEAST, |_| true);
        (priority.unwrap_or(Priority::Idle), standing.debt())
    }

    /// Whether a client's debt is covered, or within what we accept on trust. Beyond that its
    /// vouchers buy no more of a service, since promises cost nothing.
    pub(super) fn trusts(&self, bookkeeper: &Bookkeeper, client: &PeerId) -> bool {
        let (standing, credit) = bookkeeper.standing_and_credit(client);
        match priority::priority(Unpaid::Idle, &standing, credit, LEAST, |_| false) {
            Some(Priority::Covered) => true,
            Some(Priority::Trusted) => self.unpaid != Unpaid::None,
            Some(Priority::Idle) | None => false,
        }
    }

    /// Whether work that is not covered needs no allowance.
    pub(super) fn is_unlimited(&self) -> bool {
        self.unpaid == Unpaid::Idle
    }

    /// Draws from the allowance of a client. Returns whether this device grants one and there was
    /// enough.
    pub(super) fn draw(
        &mut self,
        bookkeeper: &Bookkeeper,
        applicant: Applicant,
        amount: Credits,
        now: Instant,
    ) -> bool {
        self.unpaid == Unpaid::Allowance
            && (amount == Credits::default()
                || self
                    .allowances
                    .draw(bookkeeper.with_history(applicant), amount, now))
    }
}

/// Whether a peer has never worked for us, and has no credit with us.
pub(super) fn is_stranger(bookkeeper: &Bookkeeper, peer: &PeerId) -> bool {
    let (standing, credit) = bookkeeper.standing_and_credit(peer);
    standing.contributed() == Credits::default() && !priority::is_covered(&standing, credit, LEAST)
}
