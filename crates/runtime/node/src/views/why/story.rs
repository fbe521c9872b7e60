//! Tells one job's story, and finds what its auctions and leases add to the stored one.

use super::Observer;
use crate::{
    compute::story::{self as stored, Bid, Checked, Seen},
    views::workers::{self, count},
};
use pocketmesh_api::{
    Finding, reason,
    story::{Checks, Participant, Story},
};
use pocketmesh_protocol::{
    Peer,
    compute::{dispatch::leases::lease::Relation, job::view::JobView},
};
use pocketmesh_types::{PeerId, Price, Via};
use std::{cmp::Reverse, collections::BTreeMap};

/// The most peers in a story that were not hired. Anybody can answer an offer, under many keys.
const UNHIRED_MAX: usize = 256;

/// `connected` says how the peers were found that are connected now.
pub fn story(
    observer: &Observer,
    peer: &Peer,
    job: JobView<'_>,
    stored: &stored::Story,
    connected: &BTreeMap<PeerId, Via>,
) -> Story {
    let mut stored = stored.clone();
    stored.update(&Seen {
        bids: new_bids(observer, job, &stored),
        ..Seen::default()
    });
    let rows = workers::rows(peer, job, &stored).into_iter();
    let mut rows = BTreeMap::from_iter(rows.map(|row| (row.peer, row)));
    let mut peers = Vec::new();
    for (&peer, part) in stored.peers() {
        let work = rows.remove(&peer);
        let bid = (part.bid.as_ref()).filter(|bid| work.is_none() || is_hired(bid));
        let found = |bid: &Bid| (bid.found.map(|found| found.0)).or(connected.get(&peer).copied());
        peers.push(Participant {
            peer,
            found: bid.and_then(found),
            asked: bid.and_then(|bid| bid.asked),
            outcome: outcome_of(bid),
            work,
            agreed: count(part.checked.agreed),
            checks: checks_of(&part.checked),
        });
    }
    peers.sort_by_key(|participant| participant.work.is_none());
    Story {
        peers,
        tasks_covered: count(stored.results()).min(job.finals().len()),
    }
}

/// What the next note of a job has to say about its peers.
pub fn news(observer: &Observer, job: JobView<'_>, stored: &stored::Story) -> Seen {
    let mut bids = new_bids(observer, job, stored);
    // After a restart, that auction would seem open for ever.
    bids.retain(|_, bid| !bid.outcome.is(reason::neighbour::OPEN));
    let mut work = BTreeMap::new();
    for live in job.workers() {
        let part = stored.peers().get(&live.worker);
        let told = part.and_then(|part| part.work);
        let figures = workers::work_of(job, &live, part);
        // A busy worker's figures change all the time, and the records of its results say enough.
        let is_due = told.is_none() || !live.leased || job.is_over();
        if is_due && told != Some(figures) {
            work.insert(live.worker, figures);
        }
    }
    Seen { bids, work }
}

/// The answers to a job that the story lacks. It keeps each peer's best one, and its first hire.
fn new_bids(observer: &Observer, job: JobView<'_>, story: &stored::Story) -> BTreeMap<PeerId, Bid> {
    let known = |peer: &PeerId| story.peers().get(peer)?.bid.as_ref();
    let mut answers = observer.auctions.answers_to(&job.id());
    let mut bids = BTreeMap::new();
    for worker in job.workers() {
        let peer = worker.worker;
        let answer = answers.remove(&peer);
        if known(&peer).is_some_and(is_hired) {
            continue;
        }
        let has_won = answer.is_some_and(|answer| answer.lease_price.is_some());
        let is_paid = !matches!(worker.relation, Relation::Member | Relation::Lender);
        let asked = is_paid.then_some(worker.ask);
        let outcome = hired_as(worker.relation, has_won);
        bids.insert(peer, bid_of(observer.found.of(peer), asked, outcome));
    }
    let unhired = story.peers().values().filter(|part| part.work.is_none());
    let mut room = UNHIRED_MAX.saturating_sub(unhired.count());
    for (peer, answer) in answers {
        let found = match known(&peer) {
            Some(old) if is_hired(old) || (old.asked.is_some() && answer.price.is_none()) => {
                continue;
            }
            Some(old) => old.found.map(|found| found.0),
            None if room == 0 => continue,
            None => {
                room -= 1;
                observer.found.of(peer)
            }
        };
        let bid = bid_of(found, answer.price, answer.outcome);
        if known(&peer) != Some(&bid) {
            bids.insert(peer, bid);
        }
    }
    bids
}

fn bid_of(found: Option<Via>, asked: Option<Price>, outcome: Finding) -> Bid {
    Bid {
        found: found.map(stored::Found),
        asked,
        outcome,
    }
}

fn outcome_of(bid: Option<&Bid>) -> Finding {
    match bid {
        Some(bid) => bid.outcome.clone(),
        None => reason::job::HIRED.saying("it was hired; its bid is not kept"),
    }
}

fn is_hired(bid: &Bid) -> bool {
    bid.outcome.is(reason::job::HIRED)
}

fn hired_as(relation: Relation, has_bid: bool) -> Finding {
    let text = match relation {
        Relation::Member => "it is in your fleet",
        Relation::Lender => "it is lent to you",
        Relation::Trusted => "you trust it",
        Relation::Debtor => "it was invited, because it owes you work",
        Relation::Stranger if has_bid => "it won a seat in the auction",
        Relation::Stranger => "it has the job's files, or won an earlier auction",
    };
    reason::job::HIRED.saying(text)
}

/// The checkers of a worker, the most frequent first.
fn checks_of(checked: &Checked) -> Vec<Checks> {
    let mut checks = Vec::from_iter(checked.by_workers.iter().map(|(&by, &runs)| Checks {
        by: Some(by),
        agreed: count(runs),
        differed: 0,
    }));
    if checked.here + checked.refuted > 0 {
        checks.push(Checks {
            by: None,
            agreed: count(checked.here),
            differed: count(checked.refuted),
        });
    }
    // A refutation comes first, because a page names only a few checkers.
    checks.sort_by_key(|checks| (Reverse((checks.differed, checks.agreed)), checks.by));
    checks
}
