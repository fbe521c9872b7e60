//! Follows the owner's trust and loans, and tells the protocol. specs/protocol/trust.md.
//!
//! The daemon only reads and deletes their files. It never grants anything.

pub mod hours;
pub mod trust;

use hours::{Hours, Totals};
use pocketmesh_io::spawn_blocking;
use pocketmesh_native::{
    self as native, Runner,
    loans::{self, Loan},
};
use pocketmesh_protocol::{
    Input, Peer,
    compute::jobs::Jobs,
    consent::{Borrower, Grants},
};
use pocketmesh_types::{JobId, PeerId};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};
use trust::Suspension;

/// Fails with the reason and the next step unless this process can run the tasks of borrowers.
pub fn can_lend(dir: &Path) -> Result<(), String> {
    if native::is_root() {
        return Err("native tasks never run as root: run pocketmesh as another user".into());
    }
    native::can_confine(dir)
}

/// The grants in the data folder, at the last look.
pub struct GrantFiles {
    dir: PathBuf,
    loans: BTreeMap<PeerId, Loan>,
    suspensions: BTreeMap<PeerId, Suspension>,
    /// The suspensions that the disk has refused so far. They hold all the same.
    unsaved: BTreeMap<PeerId, Suspension>,
    /// The answer of [`can_lend`]. `None` while there is no loan.
    trial: Option<Result<(), String>>,
    hours: Hours,
}

impl GrantFiles {
    pub fn new(dir: &Path) -> Self {
        Self {
            dir: dir.into(),
            loans: BTreeMap::new(),
            suspensions: BTreeMap::new(),
            unsaved: BTreeMap::new(),
            trial: None,
            hours: Hours::open(dir),
        }
    }

    pub fn loans(&self) -> &BTreeMap<PeerId, Loan> {
        &self.loans
    }

    pub fn suspensions(&self) -> &BTreeMap<PeerId, Suspension> {
        &self.suspensions
    }

    pub fn hours(&self) -> &Totals {
        self.hours.totals()
    }

    /// Why the loans are not in force.
    pub fn obstacle(&self) -> Option<&String> {
        self.trial.as_ref()?.as_ref().err()
    }

    /// Reads the files again, and returns what is news to the protocol.
    pub fn reload(&mut self, peer: &Peer, runner: &Runner) -> Vec<Input> {
        self.hours.count_if_due(peer, runner);
        self.reload_suspensions();
        let mut trusted = trust::read(&self.dir);
        trusted.retain(|worker, _| !self.suspensions.contains_key(worker));
        drop_removed(peer, &mut trusted, |it| trust::withdraw(&self.dir, it));
        let altered = self.reload_loans(peer);
        let grants = Grants {
            trusted: trusted.into_keys().collect(),
            borrowers: self.borrowers(),
        };
        if !altered.is_empty() {
            // Running tasks have the old rights. So their loan ends first, which returns them.
            let mut between = grants.clone();
            between.borrowers.retain(|it, _| !altered.contains(it));
            vec![Input::GrantsChanged(between), Input::GrantsChanged(grants)]
        } else if grants != *peer.consent().grants() {
            vec![Input::GrantsChanged(grants)]
        } else {
            Vec::new()
        }
    }

    /// A result of `worker` for `job` was wrong.
    pub fn suspend(&mut self, worker: PeerId, job: JobId, jobs: &Jobs) {
        tracing::warn!(%worker, %job, "suspended the trust in a device: its result was wrong");
        let counts = Vec::from_iter(jobs.iter().filter_map(|it| it.unchecked().get(&worker)));
        let note = Suspension {
            job: jobs.parent_of(&job).unwrap_or(job),
            jobs: counts.len() as u64,
            results: counts.into_iter().sum(),
        };
        self.unsaved.insert(worker, note);
        self.reload_suspensions();
    }

    pub fn save_hours(&mut self, peer: &Peer, runner: &Runner) {
        self.hours.save(peer, runner);
    }

    /// The owner may have removed the obstacle by now.
    pub fn retry_lending(&mut self) {
        if self.obstacle().is_some() {
            self.trial = Some(can_lend(&self.dir));
        }
    }

    fn reload_suspensions(&mut self) {
        self.unsaved
            .retain(|worker, note| trust::suspend(&self.dir, worker, note).is_err());
        self.suspensions = trust::suspensions(&self.dir);
        self.suspensions.extend(&self.unsaved);
    }

    /// Returns the borrowers whose loans have other terms than before.
    fn reload_loans(&mut self, peer: &Peer) -> Vec<PeerId> {
        let files = loans::of(&self.dir);
        let mut loans = files.read();
        drop_removed(peer, &mut loans, |it| files.withdraw(it));
        if loans.is_empty() != self.loans.is_empty() {
            self.trial = (!loans.is_empty()).then(|| can_lend(&self.dir));
        }
        let mut altered = Vec::new();
        for (borrower, old) in std::mem::replace(&mut self.loans, loans) {
            match self.loans.get(&borrower) {
                Some(new) if *new == old => {}
                Some(_) => altered.push(borrower),
                None => self.remove_packages(borrower),
            }
        }
        altered
    }

    fn remove_packages(&self, borrower: PeerId) {
        let dir = self.dir.clone();
        spawn_blocking(move || {
            if let Err(error) = loans::remove_environments(&dir, &borrower) {
                tracing::warn!(%error, %borrower, "failed to remove a former borrower's packages");
            }
        });
    }

    fn borrowers(&self) -> BTreeMap<PeerId, Borrower> {
        let in_force = self.loans.iter().filter(|_| self.obstacle().is_none());
        let borrowers = in_force.map(|(peer, loan)| {
            let borrower = Borrower {
                labels: loan.labels.clone(),
                lent_seconds: self.hours().seconds_lent_to(peer),
            };
            (*peer, borrower)
        });
        borrowers.collect()
    }
}

/// Otherwise a device that is invited again would have its grants without anybody being asked.
fn drop_removed<T>(
    peer: &Peer,
    grants: &mut BTreeMap<PeerId, T>,
    withdraw: impl Fn(&PeerId) -> io::Result<()>,
) {
    let membership = peer.membership().into_iter();
    for device in membership.flat_map(|it| it.members().removed()) {
        if grants.remove(device).is_some()
            && let Err(error) = withdraw(device)
        {
            tracing::warn!(%error, %device, "failed to delete the grant of a removed device");
        }
    }
}
