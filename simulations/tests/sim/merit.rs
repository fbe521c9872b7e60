//! What a measured record is worth, and what a false one is not. specs/protocol/factors.md §3.

use pocketmesh_sim::{Scenario, World, truth::identity_of};
use std::collections::BTreeMap;

/// What each group of `merit.toml` earns for its time online, with jobs of this many tasks.
fn rates(tasks: u32, per_hour: f64) -> BTreeMap<String, f64> {
    let mut scenario = Scenario::parse(include_str!("../../merit.toml")).expect("a scenario");
    scenario.jobs[0].tasks = tasks;
    scenario.jobs[0].per_hour = per_hour;
    // Only the earnings count here, and no checker changes them.
    scenario.sample_s = 60;
    let mut world = World::new(scenario, 1, None);
    world.checkers.retain(&["settles"]);
    world.run();
    let members = |group| {
        (0..)
            .zip(&world.truth.peers)
            .filter(move |(_, it)| it.group == group)
            .map(|(at, _)| at)
    };
    let requester: u32 = members(0).next().expect("a requester");
    let requester = world.core.hosts[requester as usize]
        .peer
        .as_ref()
        .expect("it is up");
    let accounts = requester.settlement().accounts();
    let mut rates = BTreeMap::new();
    for (number, group) in (0..).zip(&world.plan.peers) {
        let mut earned = 0;
        let mut online = 0;
        for at in members(number) {
            let node = &world.nodes[at as usize];
            earned += (0..=node.generation)
                .map(|name| {
                    accounts
                        .standing(&identity_of(world.seed, at, name))
                        .given
                        .0
                })
                .sum::<u128>();
            let turns = [&[0], &node.absences[..], &[world.core.now]].concat();
            let (spans, _) = turns.as_chunks();
            online += spans.iter().map(|[from, to]| to - from).sum::<u64>();
        }
        rates.insert(group.name.clone(), earned as f64 / online as f64);
    }
    rates
}

#[test]
fn speed_and_uptime_pay_but_new_names_and_false_slots_do_not() {
    for (tasks, per_hour) in [(4, 40.0), (40, 10.0), (400, 4.0)] {
        let rates = rates(tasks, per_hour);
        let pairs = [
            ["fast", "steady"],
            ["steady", "patchy"],
            ["liars", "steady"],
            ["renamed", "patchy"],
            ["renamed", "steady"],
        ];
        let [speed, uptime, lie, name, newcomer] =
            pairs.map(|[one, other]| rates[one] / rates[other]);
        println!(
            "{tasks} tasks: speed {speed:.2}, uptime {uptime:.2}, \
             a lie {lie:.2}, new names {name:.2}, newcomers {newcomer:.2}"
        );
        // With four tasks, each worker gets one at most.
        assert!(speed > if tasks > 4 { 1.5 } else { 0.8 });
        // Equal groups differ by some per cent.
        assert!(lie < 1.1 && name < 1.1);
        assert!(uptime > 1.0 && newcomer > 0.75);
    }
}
