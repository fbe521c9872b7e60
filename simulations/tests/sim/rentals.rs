//! The rules of storage that take days or years to show. specs/protocol/storage.md §4 to §8.

use crate::assert_no_violation;
use pocketmesh_ledger::{driver::Backing, record::Content};
use pocketmesh_protocol::{Input, services::storage};
use pocketmesh_sim::{
    Plant, World,
    churn::{Life, Model, YEAR},
    node::Node,
    script::LockerScript,
    sealing::receipts,
    services::storage::SHARD_BYTES,
    truth::index_of,
};
use pocketmesh_types::{
    Credits, Hash, LockerId, PeerId, Prefix, Route, UnixTime,
    rental::{DAY, HOUR, Holding, Refusal},
};

const GIB: u64 = 1 << 30;
/// The byte-hours of a day at each keeper of [`stored`].
const DAILY: u64 = 24 * 20 * SHARD_BYTES;

/// A locker of 20 packs, and its keepers.
fn stored(peers: usize) -> (LockerScript, Vec<PeerId>) {
    stored_with_seed(peers, 1)
}

fn stored_with_seed(peers: usize, seed: u64) -> (LockerScript, Vec<PeerId>) {
    let mut script = LockerScript::new(seed, None);
    for _ in 0..peers {
        script.add_keeper(None);
    }
    script.open(Vec::new());
    (0..20).for_each(|_| script.write());
    let keepers = keepers(&script);
    (script, keepers)
}

fn keepers(script: &LockerScript) -> Vec<PeerId> {
    script
        .locker()
        .outline
        .sets
        .iter()
        .flat_map(|set| set.keepers())
        .collect()
}

fn wait(script: &mut LockerScript, days: u32) {
    (0..days).for_each(|_| script.skip(DAY));
    assert_no_violation(&script.world);
}

/// The byte-hours for which a keeper has receipts.
fn paid(script: &LockerScript, keeper: PeerId) -> u64 {
    let records = script.world.core.host(index_of(&keeper)).credit.iter();
    let payments = records.filter_map(|record| match &record.content {
        Content::Received(payment) => Some(payment),
        _ => None,
    });
    payments
        .flat_map(receipts)
        .filter_map(|receipt| Some(receipt.usage()?.count()))
        .sum()
}

/// These days with cheats, in which all peers restart four times. Then the owner vanishes.
pub fn live(peers: usize, days: u32, seed: u64, plant: Option<Plant>) -> World {
    let model = Model {
        cheats: 0.2,
        ..Model::homes(peers)
    };
    let mut life = Life::new(model, seed, plant);
    for quarter in 1..=4 {
        life.script.restart_owner();
        for keeper in Vec::from_iter(life.script.locker().keepers.keys().copied()) {
            life.script.world.restart(keeper);
        }
        life.until(days * quarter / 4);
    }
    life.script.stop_owner();
    assert!(!life.until(days + YEAR), "unpaid data stays for ever");
    life.script.world
}

fn churn_breaks_no_promise(days: u32) {
    for (peers, seed) in [(4, 1), (4, 2), (4, 3), (8, 1), (8, 2), (26, 1)] {
        let found = live(peers, days, seed, None).checkers.violations.first;
        assert_eq!(found, [], "{peers} peers, seed {seed}");
    }
}

#[test]
fn months_of_churn_break_no_promise() {
    churn_breaks_no_promise(YEAR / 2);
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn years_of_churn_break_no_promise() {
    churn_breaks_no_promise(3 * YEAR);
}

/// Twelve generations of keepers pass, whose mean life has these days.
fn only_chosen_keepers_prevent_a_capture(days: u32) {
    for (chosen, is_captured) in [(0, true), (2, false)] {
        let model = Model {
            squatters: 8,
            chosen,
            life: days.into(),
            ..Model::homes(20)
        };
        let mut life = Life::new(model, 1, None);
        assert!(!life.is_captured() && life.until(12 * days));
        assert_eq!(life.is_captured(), is_captured);
    }
}

#[test]
fn an_owner_who_never_leaves_takes_a_set_unless_enough_keepers_are_chosen() {
    only_chosen_keepers_prevent_a_capture(60);
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn an_owner_who_never_leaves_also_outlasts_home_machines() {
    only_chosen_keepers_prevent_a_capture(YEAR);
}

#[test]
fn the_code_follows_the_candidates_and_new_packs_get_a_better_one() {
    assert_eq!(
        [2, 3, 6, 7, 23, 24].map(|peers| stored(peers).1.len()),
        [0, 3, 3, 6, 6, 18]
    );
    let (mut script, _) = stored(6);
    script.add_keeper(None);
    wait(&mut script, 3);
    assert!(
        script
            .locker()
            .outline
            .sets
            .iter()
            .map(|set| set.needed)
            .eq([1, 2])
    );
}

#[test]
fn one_prefix_gets_one_place_however_many_keys_it_has() {
    let mut script = LockerScript::new(1, None);
    let peers: Vec<_> = (0..20)
        .map(|at: u8| script.add_keeper(Some(Prefix::V4([1, 1, at.min(5)]))))
        .collect();
    script.open(Vec::new());
    assert!(
        peers[..5]
            .iter()
            .all(|peer| keepers(&script).contains(peer))
    );
}

#[test]
fn a_head_is_safe_only_with_two_thirds_of_its_keepers() {
    let (mut script, keepers) = stored(7);
    script.sign();
    keepers[..3]
        .iter()
        .for_each(|&peer| script.keeper(peer).is_away = true);
    script.skip(HOUR);
    assert_eq!(script.locker().safe, 20);
    script.keeper(keepers[0]).is_away = false;
    script.skip(HOUR);
    assert_eq!(script.locker().safe, 21);
}

#[test]
fn an_absent_owner_pays_all_hours_later_and_so_does_a_new_device() {
    let (mut script, keepers) = stored(3);
    for (days, come_back) in [
        (25, LockerScript::restart_owner as fn(&mut LockerScript)),
        (50, LockerScript::replace_owner),
    ] {
        script.stop_owner();
        wait(&mut script, 25);
        come_back(&mut script);
        assert_eq!(paid(&script, keepers[0]), days * DAILY);
    }
    script.skip(HOUR);
    assert_no_violation(&script.world);
    let clients = script
        .world
        .peer(script.owner())
        .services()
        .storage
        .clients();
    assert_eq!(
        clients[&script.locker().id].health().unwrap().kept_for,
        Some(80 * DAY.as_secs())
    );
}

#[test]
fn unpaid_data_goes_after_its_grace_and_not_by_a_jump_of_the_clock() {
    for (paid, grace) in [(0, 30), (20, 50), (100, 90)] {
        let (mut script, keepers) = stored(3);
        wait(&mut script, paid);
        script.stop_owner();
        script
            .world
            .tell(keepers[0], Input::WallClock(UnixTime(u64::MAX / 2)));
        // This one is cut off, so nobody could have paid it.
        script.world.tell(
            keepers[1],
            Input::PeerDisconnected {
                peer: script.owner(),
            },
        );
        wait(&mut script, grace);
        assert!(
            script
                .locker()
                .keepers
                .values()
                .all(|it| it.shards.len() == 20)
        );
        wait(&mut script, 1);
        assert!(
            keepers
                .iter()
                .map(|it| script.locker().keepers[it].shards.len())
                .eq([0, 20, 0])
        );
    }
}

#[test]
fn data_that_was_kept_forever_gets_a_whole_grace_when_that_ends() {
    let (mut script, keepers) = stored(3);
    let keeper = keepers[0];
    let owner = script.owner();
    script
        .node(keeper)
        .keep_terms
        .as_mut()
        .unwrap()
        .forever
        .insert(owner);
    script.world.restart(keeper);
    script.skip(HOUR);
    script.stop_owner();
    wait(&mut script, 100);
    assert_eq!(script.keeper(keeper).shards.len(), 20);
    assert!(script.keeper(keepers[1]).shards.is_empty());

    let mut terms = script.node(keeper).keep_terms.clone().unwrap();
    terms.forever.clear();
    script.world.tell(
        keeper,
        storage::Input::Terms(terms, storage::RentTerms::default()),
    );
    wait(&mut script, 89);
    assert_eq!(script.keeper(keeper).shards.len(), 20);
    wait(&mut script, 2);
    assert!(script.keeper(keeper).shards.is_empty());
}

#[test]
fn a_silent_keeper_is_replaced_after_a_week_and_a_leaving_one_at_once() {
    let (mut script, first) = stored(5);
    script.kill(first[0]);
    wait(&mut script, 7);
    assert_eq!(keepers(&script), first);
    wait(&mut script, 2);
    script
        .node(first[1])
        .keep_terms
        .as_mut()
        .unwrap()
        .is_leaving = true;
    script.world.restart(first[1]);
    script.skip(HOUR);
    assert!(script.keeper(first[1]).shards.is_empty());
    assert!(
        keepers(&script)
            .iter()
            .all(|it| script.locker().keepers[it].shards.len() == 20)
    );
}

#[test]
fn one_flipped_bit_costs_a_day_and_a_damaged_tenth_the_rental() {
    let days = [1, 2, 3, 4, 5, 6].map(|seed| {
        let (mut script, first) = stored_with_seed(4, seed);
        first[..2].iter().for_each(|&peer| script.corrupt(peer));
        script.keeper(first[0]).shards.insert((1, 0), false);
        script.keeper(first[1]).damage_a_tenth();
        wait(&mut script, 30);
        assert_eq!(paid(&script, first[0]), 29 * DAILY);
        assert!(keepers(&script).contains(&first[0]) && !keepers(&script).contains(&first[1]));
        paid(&script, first[1]).div_ceil(DAILY)
    });
    // A challenge misses the damaged tenth on 43 % of the days, so only the mean has a bound.
    assert!(days.iter().sum::<u64>() < 4 * days.len() as u64, "{days:?}");
}

#[test]
fn room_comes_from_a_gift_from_cover_from_barter_or_from_friendship() {
    let (mut script, keepers) = stored(3);
    let me = script.owner();
    let room = |script: &LockerScript, peer| {
        script
            .world
            .peer(me)
            .quote_rental(LockerId::default(), peer)
            .map(|it| it.room)
    };
    let [stranger, twin, other, friend] = [(); 4].map(|()| script.world.add_peer(Node::default()));
    assert_eq!(room(&script, friend), Err(Refusal::Off));
    let locker = script.locker().id;
    script.node(me).keep_terms = Some(storage::KeepTerms {
        space: 6 * GIB,
        price: 50,
        friends: [friend].into(),
        refused: [locker].into(),
        ..Default::default()
    });
    script.restart_owner();
    assert_eq!(
        script.world.peer(me).quote_rental(locker, friend),
        Err(Refusal::NotAdmitted)
    );
    assert_eq!(
        [stranger, keepers[0], friend].map(|it| room(&script, it)),
        [GIB, GIB + 20 * SHARD_BYTES, 6 * GIB].map(Ok)
    );

    for peer in [stranger, twin] {
        script.world.tell(
            me,
            Input::PeerConnected {
                peer,
                prefix: Some(Prefix::V4([1; 3])),
                route: Route::Direct(Some(Prefix::V4([1; 3]))),
                is_compatible: true,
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
    script
        .world
        .tell(me, storage::Input::Held(LockerId(Hash([9; 32])), holding));
    assert_eq!(
        [twin, other, friend].map(|it| room(&script, it)),
        [0, GIB / 2, 5 * GIB].map(Ok)
    );
    let reserved = Credits(4 * 50 * 24 * 90 * Credits::NANO.0);
    script.world.tell(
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
    assert_eq!(room(&script, twin).unwrap() >> 20, 4096);
    script.world.tell(me, Input::DiskFull(true));
    assert_eq!(room(&script, friend), Ok(0));
}
