//! Trust and loans as the owner is shown them, and the results that rest on trust.

use super::wallet::levels_of;
use crate::compute::{belongings::Belongings, names::name_of};
use crate::grants::GrantFiles;
use pocketmesh_api::{
    Finding, TrustStatus, Unchecked, reason,
    status::ServiceProblem,
    trust::{Borrower, Lender, LoanTerms, TrustedDevice},
};
use pocketmesh_home::grants::WrongResult;
use pocketmesh_native::loans::Loan;
use pocketmesh_protocol::{Peer, compute::job::view::JobView};
use pocketmesh_types::{PeerId, text::count};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub fn status(peer: &Peer, grants: &GrantFiles, kept: &Belongings) -> TrustStatus {
    TrustStatus {
        trusted: trusted(peer, grants),
        borrowers: borrowers(peer, grants, kept),
        lenders: lenders(peer, grants),
        cannot_lend: grants.obstacle().map(String::from),
    }
}

fn trusted(peer: &Peer, grants: &GrantFiles) -> Vec<TrustedDevice> {
    let consent = peer.consent();
    let sightings = peer.sightings().into_iter();
    let mut cores = BTreeMap::from_iter(sightings.map(|it| (it.peer, it.card.cores)));
    cores.extend(consent.lenders().map(|(&id, terms)| (id, terms.cores)));
    let all = consent
        .grants()
        .trusted
        .iter()
        .chain(grants.suspensions().keys());
    let rows = by_name(peer, all).map(|(name, id)| TrustedDevice {
        suspended: grants.suspensions().get(&id).map(|it| warning(&name, it)),
        name,
        peer: id,
        is_connected: is_connected(peer, &id),
        slots: cores.get(&id).copied(),
    });
    rows.collect()
}

fn borrowers(peer: &Peer, grants: &GrantFiles, kept: &Belongings) -> Vec<Borrower> {
    let all = grants.loans().keys().chain(grants.hours().lent.keys());
    let rows = by_name(peer, all).map(|(name, id)| Borrower {
        name,
        peer: id,
        is_connected: is_connected(peer, &id),
        loan: grants.loans().get(&id).map(terms_of),
        lent_seconds: grants.hours().seconds_lent_to(&id),
        kept_bytes: kept.bytes_of(&id),
    });
    rows.collect()
}

pub fn terms_of(loan: &Loan) -> LoanTerms {
    LoanTerms {
        folders: Vec::from_iter(loan.folders.iter().map(|it| it.display().to_string())),
        network: loan.network,
        gpu: loan.gpu,
        labels: loan.labels.clone(),
        disk: loan.disk,
    }
}

pub fn lenders(peer: &Peer, grants: &GrantFiles) -> Vec<Lender> {
    let offers = peer.consent().offers().iter();
    let offers = BTreeMap::from_iter(offers.filter(|(_, terms)| terms.is_loan));
    let borrowed = &grants.hours().borrowed;
    let all = offers.keys().copied().chain(borrowed.keys());
    let rows = by_name(peer, all).map(|(name, id)| {
        let terms = offers.get(&id);
        let remembered = borrowed.get(&id).map_or(0, Duration::as_secs);
        Lender {
            name,
            peer: id,
            is_connected: is_connected(peer, &id),
            is_trusted: peer.consent().trusts(&id),
            cores: terms.map_or(0, |it| it.cores),
            memory: terms.map_or(0, |it| it.memory),
            labels: terms.map(|it| it.labels.clone()).unwrap_or_default(),
            lent_seconds: terms.map_or(remembered, |it| it.lent_seconds),
        }
    });
    rows.collect()
}

/// The next step if a lender gets no tasks only because the owner does not trust it.
pub fn untrusted_lender(lenders: &[Lender]) -> Option<String> {
    let Lender { name, .. } = lenders.iter().find(|it| it.cores > 0 && !it.is_trusted)?;
    Some(format!(
        "{name} lends to you, but is not trusted: if you know it, run `pocketmesh trust {name}`"
    ))
}

/// What `status` and `doctor` warn of.
pub fn problems(peer: &Peer, grants: &GrantFiles) -> impl Iterator<Item = ServiceProblem> {
    let obstacle = grants.obstacle();
    let obstacle =
        obstacle.map(|why| reason::trust::CANNOT_LEND.saying(format!("nothing is lent ({why})")));
    suspensions(peer, grants)
        .chain(obstacle)
        .map(|finding| ServiceProblem {
            service: "computing".into(),
            is_failure: false,
            finding,
        })
}

/// A warning for each device whose trust is suspended.
pub fn suspensions(peer: &Peer, grants: &GrantFiles) -> impl Iterator<Item = Finding> {
    let all = grants.suspensions().iter();
    all.map(|(id, note)| warning(&name_of(peer, id), note))
}

/// The same for the devices that have worked for a job, with the numbers of that job.
pub fn suspensions_in(peer: &Peer, grants: &GrantFiles, view: JobView<'_>) -> Vec<Finding> {
    let warnings = grants.suspensions().iter().filter_map(|(id, note)| {
        let here = WrongResult {
            job: view.id(),
            results: counts(peer, view).remove(id).unwrap_or(0),
            jobs: 1,
        };
        (here.results > 0 || here.job == note.job).then(|| warning(&name_of(peer, id), &here))
    });
    warnings.collect()
}

/// Says so if a job has unchecked results of a device that has returned a wrong one.
pub fn doubt(peer: &Peer, grants: &GrantFiles, view: JobView<'_>) -> Option<Finding> {
    if grants.suspensions().is_empty() {
        return None;
    }
    let mut rows = unchecked(peer, grants, view).into_iter();
    let suspect = rows.find(|row| row.is_suspended && row.results > 0)?;
    let note = WrongResult {
        job: view.id(),
        results: suspect.results,
        jobs: 1,
    };
    Some(warning(&suspect.name, &note))
}

fn warning(name: &str, note: &WrongResult) -> Finding {
    let mut text = format!("{name} has returned a wrong result, so your trust in it is suspended");
    let mut remedy = format!(
        "`pocketmesh trust {name}` restores the trust, and with --remove ends it and this warning"
    );
    if note.results > 0 {
        text += &format!(
            ", and its {} may be wrong",
            count(note.results, "unchecked result")
        );
        if note.jobs > 1 {
            text += &format!(" ({} jobs; `job describe` marks them)", note.jobs);
        }
        let job = note.job.short();
        remedy = format!(
            "`pocketmesh job rerun {job} --check-trusted` repeats the job with checks; {remedy}"
        );
    }
    Finding::new(reason::trust::TRUST_SUSPENDED, text, &remedy)
}

pub fn unchecked(peer: &Peer, grants: &GrantFiles, view: JobView<'_>) -> Vec<Unchecked> {
    let counts = counts(peer, view);
    let rows = by_name(peer, counts.keys()).map(|(name, id)| Unchecked {
        peer: id,
        name,
        results: counts[&id],
        is_suspended: grants.suspensions().contains_key(&id),
    });
    rows.collect()
}

/// The number of each device's unchecked results, in a job and in its reduction.
pub fn counts(peer: &Peer, view: JobView<'_>) -> BTreeMap<PeerId, u64> {
    let mut counts = view.unchecked().clone();
    for (&id, results) in levels_of(peer, view).flat_map(JobView::unchecked) {
        *counts.entry(id).or_default() += results;
    }
    counts
}

/// Each device once, in the order of their names.
fn by_name<'a>(
    peer: &Peer,
    ids: impl Iterator<Item = &'a PeerId>,
) -> impl Iterator<Item = (String, PeerId)> {
    BTreeSet::from_iter(ids.map(|id| (name_of(peer, id), *id))).into_iter()
}

fn is_connected(peer: &Peer, id: &PeerId) -> bool {
    peer.peers().any(|other| other == id)
}
