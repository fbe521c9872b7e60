//! Gossiped offers: which are passed on, dropped, or rejected at their sender's cost.
//! specs/protocol/offers.md.

use crate::{
    steps::verified,
    world::{World, profile, seconds},
};
use pocketmesh_protocol::Input;
use pocketmesh_types::{
    Acceptance::{self, Accept, Ignore, Reject},
    BlobId, Hash, JobId, OfferId, PeerId, Price, UnixTime,
    job::TaskLimits,
};
use pocketmesh_wire::{
    Message,
    message::{EndReason, LeaseEnd, Offer, OfferClosed},
};

/// An offer that everybody may bid for.
pub fn offer(number: u64, expires: UnixTime) -> Message {
    open_offer(number, expires).into()
}

/// The same, before it is a message.
pub fn open_offer(number: u64, expires: UnixTime) -> Offer {
    Offer {
        job: JobId(Hash::of(&number.to_le_bytes())),
        program: BlobId::of(b"program"),
        program_len: 7,
        profile: profile(),
        tasks: 10,
        input_bytes: 0,
        limits: TaskLimits::default(),
        ceiling: Price(1_000),
        per_gib: pocketmesh_types::PerGib(0),
        expected_fuel: None,
        seats: 1,
        bids_wanted: 1,
        depth: 0,
        fraction: u64::MAX,
        contacts: Vec::new(),
        nonce_hash: Hash::of(b"nonce"),
        closes_ms: u32::MAX,
        expires,
        attempt: 0,
        ext: Default::default(),
    }
}

fn stranger(number: u64) -> PeerId {
    PeerId(Hash::of_parts("stranger", &[&number.to_le_bytes()]).0)
}

#[test]
fn a_good_offer_is_passed_on_once() {
    let (mut world, peer, _) = World::mesh(90, 1);
    let good = offer(1, world.wall() + seconds(60));
    assert_eq!(world.gossip(stranger(1), peer, good.clone()), Accept);
    assert_eq!(world.gossip(stranger(1), peer, good), Ignore);
}

#[test]
fn an_expired_offer_and_one_from_a_clock_far_ahead_are_dropped() {
    let (mut world, peer, _) = World::mesh(91, 1);
    world.run_for(seconds(1_000));
    let expired = UnixTime(world.wall().0 - 121_000);
    let just_not = UnixTime(world.wall().0 - 119_000);
    let ahead = world.wall() + seconds(721);
    assert_eq!(world.gossip(stranger(1), peer, offer(1, expired)), Ignore);
    assert_eq!(
        world.gossip(stranger(1), peer, offer(2, just_not)),
        Accept,
        "clocks differ"
    );
    assert_eq!(world.gossip(stranger(1), peer, offer(3, ahead)), Ignore);
}

#[test]
fn messages_that_are_not_gossip_are_rejected() {
    let (mut world, peer, _) = World::mesh(92, 1);
    let end = LeaseEnd {
        lease: Default::default(),
        reason: EndReason::JobDone,
    };
    assert_eq!(world.gossip(stranger(1), peer, end.into()), Reject);
    assert_eq!(
        world.gossip(stranger(1), peer, crate::world::job("count", 1, 1).into()),
        Reject
    );
}

#[test]
fn an_offer_sent_directly_is_against_the_rules() {
    let (mut world, peer, workers) = World::mesh(93, 1);
    let good = offer(1, world.wall() + seconds(60));
    world.send(workers[0], peer, good);
    assert_eq!(world.node(peer).banned[0].0, workers[0]);
}

#[test]
fn one_requesters_flood_of_offers_is_limited_and_others_do_not_suffer() {
    let (mut world, peer, _) = World::mesh(94, 1);
    let expires = world.wall() + seconds(300);
    let passed = |world: &mut World, from: u64| {
        let judged = (0..200).map(|number| {
            world.gossip(stranger(from), peer, offer(1_000 * from + number, expires))
        });
        judged.filter(|&acceptance| acceptance == Accept).count()
    };
    assert_eq!(passed(&mut world, 1), 120);
    assert_eq!(passed(&mut world, 2), 120);
    let closed = |number: u64| OfferClosed {
        offer: OfferId(Hash::of(&number.to_le_bytes())),
        depth: 0,
        expires,
    };
    let judged: Vec<Acceptance> = (0..200)
        .map(|number| world.gossip(stranger(1), peer, closed(number).into()))
        .collect();
    assert!(
        judged[..120].iter().all(|&it| it == Accept)
            && judged[120..].iter().all(|&it| it == Ignore),
        "it can close as many offers as it can make, and no more"
    );
    world.run_for(seconds(61));
    assert_eq!(
        world.gossip(stranger(1), peer, offer(9_999, expires)),
        Accept
    );
}

#[test]
fn a_flood_of_names_and_offers_is_held_within_bounds() {
    let (mut world, _, workers) = World::mesh(95, 1);
    let expires = world.wall() + seconds(300);
    let mut passed = 0;
    for number in 0..60_000 {
        let judged = world.gossip(stranger(number / 5), workers[0], offer(number, expires));
        passed += usize::from(judged == Accept);
    }
    assert!(
        passed <= 50_000,
        "{passed}: the names of one window are bounded"
    );
    world.run_for(seconds(61));
    let honest = stranger(1 << 40);
    assert_eq!(
        world.gossip(honest, workers[0], offer(1 << 40, expires)),
        Accept,
        "and forgotten after it"
    );
    world.run_for(seconds(61));
    assert_eq!(
        world.peer(workers[0]).next_deadline(),
        None,
        "no offer is held, no timer is left"
    );
}

#[test]
fn repeating_an_offer_does_not_suppress_the_original() {
    let (mut world, peer, _) = World::mesh(97, 1);
    let good = offer(1, world.wall() + seconds(60));
    assert_eq!(world.gossip(stranger(2), peer, good.clone()), Accept);
    assert_eq!(world.gossip(stranger(1), peer, good), Accept);
}

#[test]
fn an_offer_is_passed_on_only_where_its_author_meant_it_to_go() {
    let (mut world, peer, _) = World::mesh(98, 1);
    let expires = world.wall() + seconds(60);
    let said = |content| verified(stranger(1), content);
    let closed = OfferClosed {
        offer: OfferId::default(),
        depth: 2,
        expires,
    };
    assert_eq!(
        world.gossip_at(0, peer, said(closed.clone().into())),
        Reject,
        "it was spread to more peers"
    );
    assert_eq!(
        world.gossip_at(1, peer, said(offer(1, expires))),
        Reject,
        "it was spread to other peers"
    );
    assert_eq!(world.gossip_at(2, peer, said(closed.into())), Accept);
}

#[test]
fn an_offer_that_should_have_been_deeper_is_not_passed_on() {
    let (mut world, peer, _) = World::mesh(99, 1);
    let mut wasteful = open_offer(1, world.wall() + seconds(60));
    wasteful.fraction = u64::MAX / 20;
    assert_eq!(world.gossip(stranger(1), peer, wasteful.into()), Ignore);
}

#[test]
fn an_offer_in_a_peers_own_name_shows_that_another_device_has_its_identity() {
    let (mut world, peer, _) = World::mesh(98, 1);
    let earlier = offer(1, world.wall() + seconds(60));
    world.gossip(peer, peer, earlier);
    assert!(
        !world.peer(peer).has_duplicate_identity(),
        "it may be from before a restart"
    );
    world.run_for(seconds(10));
    let ours = offer(2, world.wall() + seconds(60));
    world.run_for(seconds(125));
    world.gossip(peer, peer, ours);
    assert!(
        !world.peer(peer).has_duplicate_identity(),
        "a neighbour may repeat what the peer itself has said"
    );
    let later = offer(3, world.wall() + seconds(60));
    world.gossip(peer, peer, later);
    assert!(world.peer(peer).has_duplicate_identity());
    world.run_for(seconds(601));
    world.tell(peer, Input::DeadlineReached);
    assert!(!world.peer(peer).has_duplicate_identity(), "it is gone");
}

#[test]
fn a_closed_notice_stops_only_its_own_requesters_offer() {
    let (mut world, _, workers) = World::mesh(96, 1);
    let expires = world.wall() + seconds(60);
    let mut waiting = offer(1, expires);
    if let Message::Offer(offer) = &mut waiting {
        (offer.depth, offer.fraction) = (16, u64::MAX >> 10);
    }
    let id = OfferId(pocketmesh_wire::envelope::id(&waiting));
    let closed = OfferClosed {
        offer: id,
        depth: 16,
        expires,
    };
    world.gossip(stranger(1), workers[0], waiting);
    assert!(
        world.peer(workers[0]).next_deadline().is_some(),
        "it waits for its turn"
    );
    world.gossip(stranger(2), workers[0], closed.clone().into());
    assert!(
        world.peer(workers[0]).next_deadline().is_some(),
        "a stranger cannot close it"
    );
    world.gossip(stranger(1), workers[0], closed.clone().into());
    assert_eq!(world.peer(workers[0]).next_deadline(), None);
}
