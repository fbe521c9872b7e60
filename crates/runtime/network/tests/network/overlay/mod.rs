//! Compares the simulator's assumptions about the overlay with swarms of real peers:
//! `specs/protocol/network.md` §7.
//!
//! Delays are shown but not judged, because all peers share one machine.

mod assumed;
mod copies;
mod lookup;
mod spreading;
mod swarm;

use assumed::{Bound, Comparison};
use copies::Copies;
use futures::future::join_all;
use libp2p::gossipsub;
use lookup::{Lookup, Newcomer};
use spreading::Spreading;
use std::time::Instant;
use swarm::{Member, Shape, Swarm, Wiring};

/// The shipped configuration. In a small mesh every peer is soon connected to every other.
const DENSE: Shape = Shape {
    peers: 20,
    doomed: 6,
    wiring: Wiring::OneAddress,
};
/// Few connections per peer, as in a mesh much larger than anybody's table. Messages need several
/// hops.
const SPARSE: Shape = Shape {
    peers: 36,
    doomed: 12,
    wiring: Wiring::Random { dialled: 3 },
};
/// Messages published while all peers are alive, then while a third is silent, then while that
/// third is dead.
const MESSAGES: [usize; 3] = [100, 40, 40];
/// Newcomers per phase.
const NEWCOMERS: usize = 4;
/// Lookups per newcomer. The first is the hardest, since the newcomer knows one address only.
const LOOKUPS: usize = 6;

#[tokio::test]
async fn a_mesh_as_shipped_is_no_worse_than_the_simulator_assumes() {
    let copies = Copies::default();
    let _listening = copies.listen();
    let (mut swarm, doomed) = Swarm::start(DENSE, copies).await;
    let mut table = Comparison::new();
    let degree = gossipsub::Config::default().mesh_n() as f64;
    table.add("gossipsub", "gossip.degree", Bound::Exactly, degree);
    let all = swarm.everybody();
    let living = swarm.living.clone();

    compare_spread(&mut table, "20 of 20", &mut swarm, &all, 0).await;
    compare_lookups(&mut table, "20 of 20", &all).await;
    let silent = doomed.fall_silent().await;
    compare_spread(&mut table, "14, 6 silent", &mut swarm, &living, 1).await;
    silent.die();
    compare_spread(&mut table, "14, 6 dead", &mut swarm, &living, 2).await;
    compare_lookups(&mut table, "14, 6 dead", &living).await;
    table.conclude();
}

#[tokio::test]
async fn a_mesh_of_few_connections_is_no_worse_than_the_simulator_assumes() {
    let copies = Copies::default();
    let _listening = copies.listen();
    let (mut swarm, doomed) = Swarm::start(SPARSE, copies).await;
    let mut table = Comparison::new();
    let all = swarm.everybody();
    let living = swarm.living.clone();

    compare_spread(&mut table, "36 of 36, sparse", &mut swarm, &all, 0).await;
    let silent = doomed.fall_silent().await;
    compare_spread(&mut table, "24, 12 silent, sparse", &mut swarm, &living, 1).await;
    silent.die();
    compare_spread(&mut table, "24, 12 dead, sparse", &mut swarm, &living, 2).await;
    table.conclude();
}

#[tokio::test]
#[ignore = "a measurement: lookups wait for peers that never answer"]
async fn lookups_while_a_third_is_silent() {
    let copies = Copies::default();
    let _listening = copies.listen();
    let (swarm, doomed) = Swarm::start(DENSE, copies).await;
    let _silent = doomed.fall_silent().await;
    let begin = Instant::now();
    let members = &swarm.living;
    let look_up = async |number: usize| {
        let lookup = Newcomer::at(&members[number])
            .look_up(&members[(number + 5) % members.len()])
            .await;
        (lookup, begin.elapsed())
    };
    let (lookups, waits): (Vec<_>, Vec<_>) = join_all((0..members.len()).map(look_up))
        .await
        .into_iter()
        .unzip();
    let first = waits.iter().min().expect("some");
    let last = waits.iter().max().expect("some");
    println!(
        "{:.3} of {} lookups succeed, after {first:?} to {last:?}",
        success(&lookups),
        lookups.len()
    );
}

/// Publishes the [`MESSAGES`] of a phase among `members`, and compares how they spread.
async fn compare_spread(
    table: &mut Comparison,
    name: &str,
    swarm: &mut Swarm,
    members: &[Member],
    phase: usize,
) {
    let spreading = Spreading::among(swarm, members);
    let spread = spreading.publish_all(MESSAGES[phase]).await;
    let mut add = |key, bound, measured| table.add(name, &format!("gossip.{key}"), bound, measured);
    add("delivery_min", Bound::AtLeast, spread.delivery);
    add("duplicates_per_peer_max", Bound::AtMost, spread.duplicates);
    add("hops_max", Bound::AtMost, spread.hops(990) as f64);
    add("hop_delay_ms_p50", Bound::Shown, spread.hop_delay_ms(500));
    add("hop_delay_ms_p99", Bound::Shown, spread.hop_delay_ms(990));
    table.show(name, "hops, mean", spread.hops_mean());
    table.show(name, "hops, longest", spread.hops(1000) as f64);
}

/// All newcomers start at the same time. Each new peer makes the others query the hash table, and a
/// peer that is already querying does not start again.
async fn compare_lookups(table: &mut Comparison, swarm: &str, members: &[Member]) {
    let mut newcomers: Vec<_> = members.iter().take(NEWCOMERS).map(Newcomer::at).collect();
    let look_up_and_provide = async |(number, newcomer): (usize, &mut Newcomer)| {
        let mut lookups = Vec::new();
        for step in 1..=LOOKUPS {
            let member = &members[(number + 2 * step) % members.len()];
            lookups.push(newcomer.look_up(member).await);
        }
        newcomer.provide(&blob(number)).await;
        lookups
    };
    let peers = join_all(newcomers.iter_mut().enumerate().map(look_up_and_provide));
    let peers = peers.await.concat();
    let others = newcomers.iter_mut().enumerate();
    let providers = join_all(
        others.map(async |(number, newcomer)| newcomer.find_provider(&blob(number + 1)).await),
    );
    table.add(swarm, "lookup.success_min", Bound::AtLeast, success(&peers));
    let rounds = peers.iter().map(|lookup| lookup.rounds).max();
    let rounds = f64::from(rounds.expect("some"));
    table.add(swarm, "lookup.rounds_max", Bound::AtMost, rounds);
    let found = success(&providers.await);
    table.add(swarm, "lookup.provider_success_min", Bound::AtLeast, found);
}

/// The key that newcomer `number` provides. The numbers wrap around.
fn blob(number: usize) -> [u8; 32] {
    [(number % NEWCOMERS) as u8; 32]
}

fn success(lookups: &[Lookup]) -> f64 {
    lookups.iter().filter(|lookup| lookup.found).count() as f64 / lookups.len() as f64
}
