//! What a denial does to rentals and sites, at one peer alone.

use super::denying;
use crate::execution::config;
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{
    Effect, Input, Peer,
    admission::Admission,
    services::{sites, storage},
};
use pocketmesh_types::{
    Hash, Instant, LockerId, PeerId,
    rental::{self, Candidate, GRACE_MIN, Holding, Place, Quote, Refusal, Report, Set},
    site::{self, Address, Edge, EdgePrices, Offer, SiteName},
};
use std::collections::{BTreeSet, VecDeque};

const LOCKER: LockerId = LockerId(Hash([7; 32]));
const DENIED: PeerId = PeerId([101; 32]);
const OTHER: PeerId = PeerId([102; 32]);
const SPARE: PeerId = PeerId([103; 32]);

fn tell(peer: &mut Peer, input: impl Into<Input>) -> Vec<Effect> {
    peer.handle(Instant::default(), input.into())
}

#[test]
fn a_keeper_refuses_a_denied_friend_and_keeps_its_files_for_their_grace() {
    let mut peer = Peer::new(config(0));
    let terms = storage::KeepTerms {
        space: 1 << 40,
        price: 1,
        friends: [DENIED].into(),
        ..storage::KeepTerms::default()
    };
    tell(
        &mut peer,
        storage::Input::Terms(terms, storage::RentTerms::default()),
    );
    let holding = Holding {
        visitor: DENIED,
        custodian: DENIED,
        rented: 1 << 20,
        used: 1 << 20,
        is_released: false,
    };
    tell(&mut peer, storage::Input::Held(LOCKER, holding));
    let before = peer.quote_rental(LOCKER, DENIED).unwrap();
    assert!(before.keeps_for >= Some(GRACE_MIN.as_secs()));

    assert!(tell(&mut peer, denying(&[DENIED])).is_empty());
    assert_eq!(peer.quote_rental(LOCKER, DENIED), Err(Refusal::NotAdmitted));
    // Another device with a key of the locker learns that it has to move.
    let notice = Quote {
        room: 0,
        is_leaving: true,
        ..before
    };
    assert_eq!(peer.quote_rental(LOCKER, OTHER), Ok(notice));

    tell(&mut peer, denying(&[]));
    assert_eq!(peer.quote_rental(LOCKER, DENIED), Ok(before));
}

#[test]
fn a_keeper_with_an_allow_list_takes_friends_but_no_strangers_at_any_price() {
    for price in [0, 1] {
        let mut peer = Peer::new(config(0));
        let terms = storage::KeepTerms {
            space: 1 << 40,
            price,
            friends: [OTHER].into(),
            ..storage::KeepTerms::default()
        };
        let rent = storage::RentTerms::default();
        tell(&mut peer, storage::Input::Terms(terms, rent));
        let mut admission = Admission::default();
        admission.allow.requesters.insert(SPARE);
        tell(&mut peer, Input::AdmissionChanged(admission));
        assert!(peer.quote_rental(LOCKER, SPARE).is_ok());
        assert!(peer.quote_rental(LOCKER, OTHER).is_ok());
        assert_eq!(peer.quote_rental(LOCKER, DENIED), Err(Refusal::NotAdmitted));
    }
}

/// Opens a locker at these keepers, of which [`DENIED`] is denied. All peers answer, and have room.
/// Returns the keepers that were visited, and the places of the new roster.
fn repair(keepers: &[PeerId]) -> (BTreeSet<PeerId>, Vec<Place>) {
    let mut peer = Peer::new(config(0));
    tell(&mut peer, denying(&[DENIED]));
    let mut places = Vec::from_iter(keepers.iter().map(|&keeper| Place {
        keeper,
        before: None,
    }));
    let outline = rental::Outline {
        term: 1,
        writer: peer.me(),
        custodian: peer.me(),
        chosen: vec![DENIED],
        head: None,
        sets: vec![Set {
            needed: 1,
            places: places.clone(),
        }],
        roster_term: 1,
        bytes: vec![1 << 20],
    };
    let quote = Quote {
        room: 1 << 40,
        ..Quote::default()
    };
    let report = Report {
        quote,
        ..Report::default()
    };
    let candidates = [DENIED, SPARE].map(|peer| Candidate {
        peer,
        quote,
        is_relayed: false,
    });
    let mut visited = BTreeSet::new();
    let mut inputs = VecDeque::from([storage::Input::Outlined(LOCKER, outline)]);
    while let Some(input) = inputs.pop_front() {
        for effect in tell(&mut peer, input) {
            match effect {
                Effect::Service(ServiceEffect::Storage(storage::Effect::Visit(_, visit))) => {
                    visited.insert(visit.keeper);
                    inputs.push_back(storage::Input::Visited(LOCKER, visit, Ok(report)));
                }
                Effect::Service(ServiceEffect::Storage(storage::Effect::RequestQuotes(_))) => {
                    inputs.push_back(storage::Input::Quotes(LOCKER, candidates.into()));
                }
                Effect::Service(ServiceEffect::Storage(storage::Effect::Enrol(_, _, mut sets))) => {
                    places = sets.remove(0).places;
                }
                _ => {}
            }
        }
    }
    (visited, places)
}

#[test]
fn a_denied_keeper_is_replaced_at_once_and_without_a_visit() {
    let (visited, places) = repair(&[DENIED, OTHER]);
    assert!(visited.into_iter().eq([OTHER]));
    assert_eq!(
        places[0],
        Place {
            keeper: SPARE,
            before: Some(DENIED)
        }
    );
}

#[test]
fn a_denied_keeper_with_the_only_copy_is_not_released() {
    let (visited, places) = repair(&[DENIED]);
    assert!(visited.is_empty());
    assert_eq!(places[0].keeper, DENIED);
}

#[test]
fn a_denied_peer_does_not_become_a_keeper_even_if_it_was_chosen() {
    let (_, places) = repair(&[OTHER]);
    assert!(places.iter().map(|place| place.keeper).eq([OTHER, SPARE]));
}

#[test]
fn a_denied_edge_leaves_the_roster_and_another_is_hired() {
    let name = SiteName([7; 32]);
    let address = Address {
        socket: ([192, 0, 2, 1], 80).into(),
        host: None,
        has_tls: false,
    };
    let roster = |peer| {
        vec![Edge {
            peer,
            address: address.clone(),
        }]
    };
    let outlined = |roster| {
        let outline = site::Outline {
            bytes: Some(1),
            wanted: 2,
            roster,
            ..site::Outline::default()
        };
        sites::Input::Outlined(name, Some(outline))
    };
    let offer = Offer {
        address: address.clone(),
        prices: EdgePrices::default(),
        room: 1 << 30,
    };
    let mut peer = Peer::new(config(0));
    tell(&mut peer, outlined(roster(DENIED)));
    let serving = site::Verdict::Serving {
        serial: 0,
        offer: offer.clone(),
    };
    tell(&mut peer, sites::Input::Visited(name, DENIED, serving));

    let mut effects = tell(&mut peer, denying(&[DENIED]));
    effects.extend(tell(&mut peer, outlined(Vec::new())));
    let offers = vec![(DENIED, offer.clone()), (SPARE, offer)];
    effects.extend(tell(&mut peer, sites::Input::Quotes(name, offers)));
    let of_sites = effects.into_iter().filter_map(|effect| match effect {
        Effect::Service(ServiceEffect::Sites(effect)) => Some(effect),
        _ => None,
    });
    let expected = [
        sites::Effect::Enrol(name, roster(DENIED), Vec::new()),
        sites::Effect::Enrol(name, Vec::new(), roster(SPARE)),
    ];
    assert_eq!(Vec::from_iter(of_sites), expected);
}
