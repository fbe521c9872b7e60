//! The one table of the owner's grants and denials. specs/protocol/grants.md.
//!
//! The command line gives consents. The daemon follows the table, tells the protocol and the
//! services, and changes it when a closed mesh removes or replaces a device.

pub(crate) mod hours;
pub(crate) mod lists;
pub(crate) mod removals;

use hours::{Hours, Totals};
use pocketmesh_home::grants::{Grant, Kind, Row, Rows, Table, WrongResult};
use pocketmesh_native::{self as native, Runner, loans::Loan};
use pocketmesh_network::Handle;
use pocketmesh_protocol::{
    Input, Peer,
    compute::jobs::Jobs,
    consent::{Borrower, Grants},
};
use pocketmesh_types::{JobId, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

/// Fails with the reason and the next step unless this process can run the tasks of borrowers.
pub fn can_lend(dir: &Path) -> Result<(), String> {
    if native::is_root() {
        return Err("native tasks never run as root: run pocketmesh as another user".into());
    }
    native::can_confine(dir)
}

/// The consents in the data folder, at the last look.
pub(crate) struct GrantFiles {
    dir: PathBuf,
    table: Table,
    rows: Rows,
    loans: BTreeMap<PeerId, Loan>,
    suspensions: BTreeMap<PeerId, WrongResult>,
    /// The suspensions that the disk has refused so far. They hold all the same.
    unsaved: BTreeMap<PeerId, WrongResult>,
    /// The answer of [`can_lend`]. `None` while there is no loan.
    trial: Option<Result<(), String>>,
    /// Whether a task has been shown a sent folder here.
    can_mount: bool,
    /// Whether this device has been removed from its closed mesh.
    is_removed: bool,
    hours: Hours,
}

impl GrantFiles {
    pub fn new(dir: &Path) -> Self {
        Self {
            dir: dir.into(),
            table: Table::of(dir),
            rows: Rows::default(),
            loans: BTreeMap::new(),
            suspensions: BTreeMap::new(),
            unsaved: BTreeMap::new(),
            trial: None,
            can_mount: false,
            is_removed: false,
            hours: Hours::open(dir),
        }
    }

    pub fn rows(&self) -> &Rows {
        &self.rows
    }

    pub fn loans(&self) -> &BTreeMap<PeerId, Loan> {
        &self.loans
    }

    /// The devices that have lost the owner's trust by a wrong result.
    pub fn suspensions(&self) -> &BTreeMap<PeerId, WrongResult> {
        &self.suspensions
    }

    pub fn hours(&self) -> &Totals {
        self.hours.totals()
    }

    /// Why the loans are not in force.
    pub fn obstacle(&self) -> Option<&str> {
        match &self.trial {
            _ if self.loans.is_empty() => None,
            _ if self.is_removed => Some("this device has been removed from its mesh"),
            Some(Err(why)) => Some(why),
            _ => None,
        }
    }

    pub fn is_removed(&self) -> bool {
        self.is_removed
    }

    /// A removed device seldom gets the statement, because the members hang up first. It then has
    /// only their word at the door, which counts while no member talks to it.
    pub fn follow_membership(&mut self, peer: &Peer, network: &Handle) {
        self.is_removed = peer.membership().is_some_and(|membership| {
            let is_turned_away = network.is_removed() && peer.peers().next().is_none();
            is_turned_away || membership.members().removed().contains_key(&peer.me())
        });
    }

    /// Whether tasks can have sent folders here. That is tried only if native tasks may run.
    pub fn can_mount(&self) -> bool {
        self.can_mount
    }

    /// Reads the table again.
    pub fn read(&mut self) {
        let table = &self.table;
        self.unsaved
            .retain(|&worker, note| save_wrong_result(table, worker, note).is_err());
        self.rows = table.read_again(&self.rows);
        self.suspensions = self.rows.wrong_results();
        self.suspensions.extend(&self.unsaved);
    }

    /// What is news to the protocol in the rows that were read.
    pub fn news(&mut self, peer: &Peer, runner: &Runner) -> Vec<Input> {
        self.hours.count_if_due(peer, runner);
        let named = BTreeSet::from_iter(self.rows.devices(Kind::Native, "").into_keys());
        let serves_members = !named.is_empty();
        let is_news = !native::is_root() && named != *peer.consent().named();
        let mut news = Vec::from_iter(is_news.then_some(Input::ConsentChanged(named)));
        let mut trusted = self.rows.devices(Kind::Trust, "");
        trusted.retain(|worker, _| !self.suspensions.contains_key(worker));
        let altered = self.follow_loans(serves_members);
        let grants = Grants {
            trusted: trusted.into_keys().collect(),
            borrowers: self.borrowers(),
        };
        if !altered.is_empty() {
            // Running tasks have the old rights. So their loan ends first, which returns them.
            let mut between = grants.clone();
            between.borrowers.retain(|it, _| !altered.contains(it));
            news.extend([between, grants].map(Input::GrantsChanged));
        } else if grants != *peer.consent().grants() {
            news.push(Input::GrantsChanged(grants));
        }
        news
    }

    /// A device whose commands were allowed is no member of the fleet any more.
    pub fn forget_native(&self, peer: &Peer, device: PeerId) {
        // The review of a removal keeps the terms for a successor.
        let members = peer.membership().map(|it| it.members());
        if members.is_some_and(|it| it.removed().contains_key(&device)) {
            return;
        }
        // If the file stays, the next look finds it, and the protocol asks again.
        if let Err(error) = self.table.withdraw(&Grant::new(device, Kind::Native)) {
            tracing::warn!(%error, %device, "failed to delete the consent for a former member");
        }
    }

    /// A result of `worker` for `job` was wrong.
    pub fn suspend(&mut self, worker: PeerId, job: JobId, jobs: &Jobs) {
        tracing::warn!(%worker, %job, "suspended the trust in a device: its result was wrong");
        let counts = Vec::from_iter(jobs.iter().filter_map(|it| it.unchecked().get(&worker)));
        let note = WrongResult {
            job: jobs.parent_of(&job).unwrap_or(job),
            jobs: counts.len() as u64,
            results: counts.into_iter().sum(),
        };
        self.unsaved.insert(worker, note);
        self.read();
    }

    pub fn save_hours(&mut self, peer: &Peer, runner: &Runner) {
        self.hours.save(peer, runner);
    }

    /// The owner may have removed the obstacle by now.
    pub fn retry_lending(&mut self) {
        if matches!(self.trial, Some(Err(_))) {
            self.trial = Some(can_lend(&self.dir));
        }
        if !self.can_mount {
            self.try_mounting();
        }
    }

    fn try_mounting(&mut self) {
        self.can_mount = self.trial == Some(Ok(()))
            && native::can_mount(&self.dir)
                .inspect_err(|why| tracing::debug!("{why}"))
                .is_ok();
    }

    /// Returns the borrowers whose loans have other terms than before.
    fn follow_loans(&mut self, serves_members: bool) -> Vec<PeerId> {
        let loans = self.rows.loans();
        let may_confine = serves_members || !loans.is_empty();
        if may_confine != self.trial.is_some() || loans.is_empty() != self.loans.is_empty() {
            self.trial = may_confine.then(|| can_lend(&self.dir));
            self.try_mounting();
        }
        let mut altered = Vec::new();
        for (borrower, old) in std::mem::replace(&mut self.loans, loans) {
            if self.loans.get(&borrower).is_some_and(|new| *new != old) {
                altered.push(borrower);
            }
        }
        altered
    }

    fn borrowers(&self) -> BTreeMap<PeerId, Borrower> {
        let in_force = self.loans.iter().filter(|_| self.obstacle().is_none());
        let borrowers = in_force.map(|(peer, loan)| {
            let borrower = Borrower {
                labels: loan.labels.clone(),
                lent_seconds: self.hours().seconds_lent_to(peer),
                has_gpu: loan.gpu,
                disk: Some(loan.disk),
            };
            (*peer, borrower)
        });
        borrowers.collect()
    }
}

/// The trust goes first, which works even on a full disk.
fn save_wrong_result(table: &Table, worker: PeerId, note: &WrongResult) -> io::Result<()> {
    let grant = Grant::new(worker, Kind::Trust);
    table.withdraw(&grant)?;
    table.give(&grant, &Row::new(&worker.short(), note))
}
