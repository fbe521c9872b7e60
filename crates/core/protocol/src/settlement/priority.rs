//! Whom this device works for without payment, and how far each client's credit goes.
//! specs/protocol/settlement.md §5.

use super::bookkeeper::Bookkeeper;
use alloc::{collections::BTreeSet, vec::Vec};
use pocketmesh_ledger::priority::{self, Allowances, Applicant, Owner, Priority, Unpaid};
use pocketmesh_types::{Credits, Fuel, Instant, PeerId, Service};

/// The smallest cost. A peer that is not covered even for this has no credit with us.
const LEAST: Credits = Credits(1);
/// The services that stop at a client's limit of debt. Edges and holders serve only those that
/// their owners have accepted.
const LIMITED: [Service; 3] = [Service::Relay, Service::Storage, Service::Exit];

/// What this device does for peers without credit.
#[derive(Debug)]
pub(super) struct Priorities {
    /// What its owner has decided.
    unpaid: Unpaid,
    allowances: Allowances,
    /// The requesters whose tasks are gifts, and so need no credit.
    projects: BTreeSet<PeerId>,
}

impl Priorities {
    pub(super) fn new(unpaid: Unpaid, allowances: Allowances) -> Self {
        Self {
            unpaid,
            allowances,
            projects: BTreeSet::new(),
        }
    }

    pub(super) fn set_unpaid(&mut self, unpaid: Unpaid) {
        self.unpaid = unpaid;
    }

    pub(super) fn set_projects(&mut self, projects: BTreeSet<PeerId>) {
        self.projects = projects;
    }

    pub(super) fn is_project(&self, peer: &PeerId) -> bool {
        self.projects.contains(peer)
    }

    /// Draws the cost from the peer's allowance, if that decides.
    pub(super) fn priority(
        &mut self,
        bookkeeper: &Bookkeeper,
        applicant: Applicant,
        cost: Credits,
        now: Instant,
    ) -> Option<Priority> {
        let mut needs_allowance = false;
        let priority = self.of_tasks(bookkeeper, &applicant.peer, cost, |_| {
            needs_allowance = true;
            true
        });
        priority.filter(|_| !needs_allowance || self.draw(bookkeeper, applicant, cost, now))
    }

    /// The same without drawing.
    pub(super) fn would_serve(
        &self,
        bookkeeper: &Bookkeeper,
        applicant: Applicant,
        cost: Credits,
        now: Instant,
    ) -> Option<Priority> {
        let holds = |_| {
            self.allowances
                .holds(bookkeeper.with_history(applicant), cost, now)
        };
        self.of_tasks(bookkeeper, &applicant.peer, cost, holds)
    }

    fn rank(&self, bookkeeper: &Bookkeeper, client: &PeerId) -> Priority {
        self.of_tasks(bookkeeper, client, LEAST, |_| true)
            .unwrap_or(Priority::OverLimit)
    }

    fn of_tasks(
        &self,
        bookkeeper: &Bookkeeper,
        client: &PeerId,
        cost: Credits,
        has_allowance: impl FnOnce(Credits) -> bool,
    ) -> Option<Priority> {
        if self.is_project(client) {
            return Some(Priority::Covered);
        }
        let (standing, credit) = bookkeeper.credit_for(client, None);
        priority::priority(self.unpaid, &standing, credit, cost, has_allowance)
    }

    /// Whether a client's debt is covered, or within what we accept on trust for this service.
    /// Beyond that its vouchers buy no more of it, since promises cost nothing.
    pub(super) fn trusts(
        &self,
        bookkeeper: &Bookkeeper,
        client: &PeerId,
        service: Service,
    ) -> bool {
        let (standing, credit) = bookkeeper.credit_for(client, Some(service));
        match priority::priority(Unpaid::Idle, &standing, credit, LEAST, |_| false) {
            Some(Priority::Covered) => true,
            Some(Priority::Trusted) => self.unpaid != Unpaid::None,
            Some(Priority::OverLimit) | None => false,
        }
    }

    /// Whether a client goes before strangers: it has worked for us, or has tokens in a vault, for
    /// more than it has had of us. Nothing else counts, because promises are free.
    pub(super) fn has_precedence(
        &self,
        bookkeeper: &Bookkeeper,
        client: &PeerId,
        unpaid: Fuel,
    ) -> bool {
        let (standing, credit) = bookkeeper.standing_and_credit(client);
        let is_secured =
            credit.secured > Credits::default() && priority::is_covered(&standing, credit, LEAST);
        self.is_project(client)
            || is_secured
            || bookkeeper.accounts().favours(client).owed_by_us > unpaid
    }

    /// The limits of debt that a client has reached. Computing is `None`.
    pub(super) fn reached(
        &self,
        bookkeeper: &Bookkeeper,
        client: &PeerId,
        unpaid: Fuel,
    ) -> Vec<Option<Service>> {
        // A requester that is refused gets `no-bid` instead.
        let is_over_limit = self.unpaid == Unpaid::Idle
            && !self.has_precedence(bookkeeper, client, unpaid)
            && self.rank(bookkeeper, client) == Priority::OverLimit;
        let is_stopped = |&service: &Service| {
            bookkeeper.accounts().owed_for(client, Some(service)) > Credits::default()
                && !self.trusts(bookkeeper, client, service)
        };
        let services = LIMITED.into_iter().filter(is_stopped).map(Some);
        let computing = is_over_limit.then_some(None);
        computing.into_iter().chain(services).collect()
    }

    /// Whether work for this client needs no allowance, even if it is not covered.
    pub(super) fn is_unlimited(&self, client: &PeerId) -> bool {
        self.unpaid == Unpaid::Idle || self.is_project(client)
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

    /// Whether a peer is no project, has never worked for us, and has no credit with us.
    pub(super) fn is_stranger(&self, bookkeeper: &Bookkeeper, peer: &PeerId) -> bool {
        let (standing, credit) = bookkeeper.standing_and_credit(peer);
        !self.is_project(peer)
            && standing.contributed() == Credits::default()
            && !priority::is_covered(&standing, credit, LEAST)
    }

    /// A project is its own owner, so that nobody uses up its room from behind the same prefix.
    pub(super) fn owner(&self, bookkeeper: &Bookkeeper, applicant: Applicant) -> Owner {
        if self.is_project(&applicant.peer) {
            Owner::Peer(applicant.peer)
        } else {
            Owner::of(bookkeeper.with_history(applicant))
        }
    }
}
