//! Tells one job's story from its workers, its auctions and the seats of its tasks.

use super::Observer;
use crate::views::detail::row_of;
use pocketmesh_api::{
    Finding, reason,
    story::{Participant, Story},
};
use pocketmesh_protocol::compute::jobs::{lease::Relation, view::JobView};
use pocketmesh_types::{PeerId, Via};
use std::collections::{BTreeMap, VecDeque};

/// The peers whose discovery is remembered after they have left.
const FOUND_MAX: usize = 1024;

/// How this device learned of the last peers, the newest first.
#[derive(Debug, Default)]
pub struct Found(VecDeque<(PeerId, Via)>);

impl Found {
    pub fn add(&mut self, peer: PeerId, via: Via) {
        self.0.truncate(FOUND_MAX - 1);
        self.0.push_front((peer, via));
    }
}

/// `connected` says how the peers were found that are connected now.
pub fn story(
    observer: &Observer,
    me: PeerId,
    job: JobView<'_>,
    connected: &[(PeerId, Via)],
) -> Story {
    let found = BTreeMap::from_iter(observer.found.0.iter().chain(connected).copied());
    let mut answers = observer.auctions.answers_to(&job.id());
    let (mut checks, tasks_covered) = observer.seats.checks(me, &job.id());
    let mut peers = Vec::new();
    for worker in job.workers() {
        let peer = worker.worker;
        let has_bid = answers
            .remove(&peer)
            .is_some_and(|it| it.lease_price.is_some());
        let is_paid = !matches!(worker.relation, Relation::Member | Relation::Lender);
        peers.push(Participant {
            peer,
            found: found.get(&peer).copied(),
            asked: is_paid.then_some(worker.ask),
            outcome: hired_as(worker.relation, has_bid),
            checks: checks.remove(&peer).unwrap_or_default(),
            work: Some(row_of(worker)),
        });
    }
    peers.extend(answers.into_values().map(|answer| Participant {
        peer: answer.peer,
        found: found.get(&answer.peer).copied(),
        asked: answer.price,
        outcome: answer.outcome,
        work: None,
        checks: Vec::new(),
    }));
    Story {
        peers,
        tasks_covered,
    }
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
