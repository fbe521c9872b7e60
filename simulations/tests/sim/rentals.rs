//! The rules of storage that take days or years to show. specs/storage.md §4 to §8.

use pocketmesh_ledger::driver::Backing;
use pocketmesh_protocol::{Input, services::storage};
use pocketmesh_sim::churn::{
    Life, Model, YEAR,
    checkers::Plant,
    mesh::{LOCKER, Mesh, SHARD_BYTES},
};
use pocketmesh_types::{
    Credits, Hash, LockerId, PeerId, Prefix, ServiceSet, UnixTime,
    rental::{DAY, HOUR, Holding, Refusal},
};

const GIB: u64 = 1 << 30;
/// The byte-hours of a day at each keeper of [`stored`].
const DAILY: f64 = (24 * 20 * SHARD_BYTES) as f64;

/// A locker of 20 packs, and its keepers.
fn stored(peers: usize) -> (Mesh, Vec<PeerId>) {
    let mut mesh = Mesh::new(1, None);
    for _ in 0..peers {
        mesh.add_keeper();
    }
    mesh.open(Vec::new());
    (0..20).for_each(|_| mesh.write());
    let keepers = keepers(&mesh);
    (mesh, keepers)
}

fn keepers(mesh: &Mesh) -> Vec<PeerId> {
    mesh.outline
        .sets
        .iter()
        .flat_map(|set| set.keepers())
        .collect()
}

fn wait(mesh: &mut Mesh, days: u32) {
    (0..days).for_each(|_| mesh.pass(DAY));
    mesh.checkers.verdict(1).expect("no violation");
}

/// Three years with cheats and restarts. Then the owner vanishes.
fn violations(peers: usize, seed: u64, plant: Option<Plant>) -> Vec<&'static str> {
    let mut life = Life::new(
        Model {
            cheats: 0.2,
            ..Model::homes(peers)
        },
        seed,
        plant,
    );
    for day in (0..3 * YEAR).step_by(300) {
        life.until(day);
        life.mesh.restart_owner();
        Vec::from_iter(life.mesh.keepers.keys().copied())
            .into_iter()
            .for_each(|it| life.mesh.restart(it));
    }
    life.until(3 * YEAR);
    life.mesh.owner.is_online = false;
    assert!(!life.until(4 * YEAR), "unpaid data stays for ever");
    life.mesh.checkers.found.into_keys().collect()
}

#[test]
fn years_of_churn_break_no_promise() {
    for (peers, seed) in [(4, 1), (4, 2), (4, 3), (8, 1), (8, 2), (26, 1)] {
        assert_eq!(
            violations(peers, seed, None),
            [""; 0],
            "{peers} peers, seed {seed}"
        );
    }
}

#[test]
fn each_planted_bug_is_found_by_its_checker() {
    for (plant, checker) in [
        (Plant::ChallengesPass, "rent"),
        (Plant::TabsForgotten, "rent"),
        (Plant::AckedEarly, "safe"),
        (Plant::ClocksRace, "grace"),
    ] {
        assert!(
            violations(12, 1, Some(plant)).contains(&checker),
            "{plant:?}"
        );
    }
}

#[test]
fn an_owner_who_never_leaves_takes_a_set_unless_enough_keepers_are_chosen() {
    for (chosen, is_captured) in [(0, true), (2, false)] {
        let mut life = Life::new(
            Model {
                squatters: 8,
                chosen,
                ..Model::homes(20)
            },
            1,
            None,
        );
        assert!(!life.is_captured() && life.until(12 * YEAR));
        assert_eq!(life.is_captured(), is_captured);
    }
}

#[test]
fn the_code_follows_the_candidates_and_new_packs_get_a_better_one() {
    assert_eq!(
        [2, 3, 6, 7, 23, 24].map(|peers| stored(peers).1.len()),
        [0, 3, 3, 6, 6, 18]
    );
    let (mut mesh, _) = stored(6);
    mesh.add_keeper();
    wait(&mut mesh, 3);
    assert!(mesh.outline.sets.iter().map(|set| set.needed).eq([1, 2]));
}

#[test]
fn one_prefix_gets_one_place_however_many_keys_it_has() {
    let mut mesh = Mesh::new(1, None);
    let peers: Vec<_> = (0..20).map(|_| mesh.add_keeper()).collect();
    for (at, &peer) in (0..).zip(&peers) {
        mesh.connect(peer, Some(Prefix::V4([1, 1, at.min(5)])));
    }
    mesh.open(Vec::new());
    assert!(peers[..5].iter().all(|peer| keepers(&mesh).contains(peer)));
}

#[test]
fn a_head_is_safe_only_with_two_thirds_of_its_keepers() {
    let (mut mesh, keepers) = stored(7);
    mesh.sign();
    keepers[..3]
        .iter()
        .for_each(|&peer| mesh.keeper(peer).is_online = false);
    mesh.pass(HOUR);
    assert_eq!(mesh.safe, 20);
    mesh.keeper(keepers[0]).is_online = true;
    mesh.pass(HOUR);
    assert_eq!(mesh.safe, 21);
}

#[test]
fn an_absent_owner_pays_all_hours_later_and_so_does_a_new_device() {
    let (mut mesh, keepers) = stored(3);
    for (days, come_back) in [
        (25, Mesh::restart_owner as fn(&mut Mesh)),
        (50, Mesh::restore),
    ] {
        mesh.owner.is_online = false;
        wait(&mut mesh, 25);
        mesh.owner.is_online = true;
        come_back(&mut mesh);
        assert_eq!(
            mesh.checkers.account(keepers[0]).paid,
            f64::from(days) * DAILY
        );
    }
    mesh.pass(HOUR);
    assert_eq!(
        mesh.client().health().unwrap().kept_for,
        Some(80 * DAY.as_secs())
    );
}

#[test]
fn unpaid_data_goes_after_its_grace_and_not_by_a_jump_of_the_clock() {
    for (paid, grace) in [(0, 30), (20, 50), (100, 90)] {
        let (mut mesh, keepers) = stored(3);
        wait(&mut mesh, paid);
        mesh.owner.is_online = false;
        mesh.tell(keepers[0], Input::WallClock(UnixTime(u64::MAX / 2)));
        // This one is cut off, so nobody could have paid it.
        mesh.tell(keepers[1], Input::PeerDisconnected { peer: mesh.me() });
        wait(&mut mesh, grace);
        assert!(mesh.keepers.values().all(|it| it.shards.len() == 20));
        wait(&mut mesh, 1);
        assert!(
            keepers
                .iter()
                .map(|it| mesh.keepers[it].shards.len())
                .eq([0, 20, 0])
        );
    }
}

#[test]
fn a_silent_keeper_is_replaced_after_a_week_and_a_leaving_one_at_once() {
    let (mut mesh, first) = stored(5);
    mesh.kill(first[0]);
    wait(&mut mesh, 7);
    assert_eq!(keepers(&mesh), first);
    wait(&mut mesh, 2);
    mesh.keeper(first[1]).terms.is_leaving = true;
    mesh.restart(first[1]);
    mesh.pass(HOUR);
    assert!(mesh.keeper(first[1]).shards.is_empty());
    assert!(
        keepers(&mesh)
            .iter()
            .all(|it| mesh.keepers[it].shards.len() == 20)
    );
}

#[test]
fn one_flipped_bit_costs_a_day_and_a_damaged_tenth_the_rental() {
    let (mut mesh, first) = stored(4);
    first[..2]
        .iter()
        .for_each(|&peer| mesh.keeper(peer).cheats = true);
    mesh.keeper(first[0]).shards.insert((1, 0), false);
    mesh.keeper(first[1]).damage_a_tenth();
    wait(&mut mesh, 30);
    assert_eq!(mesh.checkers.account(first[0]).paid, 29.0 * DAILY);
    assert!(mesh.checkers.account(first[1]).paid < 5.0 * DAILY);
    assert!(keepers(&mesh).contains(&first[0]) && !keepers(&mesh).contains(&first[1]));
}

#[test]
fn room_comes_from_a_gift_from_cover_from_barter_or_from_friendship() {
    let (mut mesh, keepers) = stored(3);
    let me = mesh.me();
    let room = |mesh: &Mesh, peer| {
        mesh.owner
            .peer
            .quote_rental(LockerId::default(), peer)
            .map(|it| it.room)
    };
    let [stranger, twin, other, friend] = [1, 2, 3, 4].map(|byte| PeerId([byte; 32]));
    assert_eq!(room(&mesh, friend), Err(Refusal::Off));
    mesh.owner.terms = storage::KeepTerms {
        space: 6 * GIB,
        price: 50,
        friends: [friend].into(),
        refused: [LOCKER].into(),
        ..Default::default()
    };
    mesh.restart_owner();
    assert_eq!(
        mesh.owner.peer.quote_rental(LOCKER, friend),
        Err(Refusal::NotAdmitted)
    );
    assert_eq!(
        [stranger, keepers[0], friend].map(|it| room(&mesh, it)),
        [GIB, GIB + 20 * SHARD_BYTES, 6 * GIB].map(Ok)
    );

    for peer in [stranger, twin] {
        mesh.tell(
            me,
            Input::PeerConnected {
                peer,
                prefix: Some(Prefix::V4([1; 3])),
                services: ServiceSet::all(),
            },
        );
    }
    // Naming a friend as the custodian makes nobody a friend.
    let holding = Holding {
        visitor: stranger,
        custodian: friend,
        rented: GIB,
        used: GIB,
        is_released: false,
    };
    mesh.tell(me, storage::Input::Held(LockerId(Hash([9; 32])), holding));
    assert_eq!(
        [twin, other, friend].map(|it| room(&mesh, it)),
        [0, GIB / 2, 5 * GIB].map(Ok)
    );
    let reserved = Credits(4 * 50 * 24 * 90 * Credits::NANO.0);
    mesh.tell(
        me,
        Input::Backings(
            [(
                twin,
                Backing {
                    reserved,
                    ..Backing::default()
                },
            )]
            .into(),
        ),
    );
    assert_eq!(room(&mesh, twin).unwrap() >> 20, 4096);
    mesh.tell(me, Input::DiskFull(true));
    assert_eq!(room(&mesh, friend), Ok(0));
}
