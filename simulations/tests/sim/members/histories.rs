//! Random invitations, removals, dismissals, restarts and lost connections. When all is quiet again,
//! every member has the founder's list.

use super::world::{FOUNDER, Plant, VALID_FOR, World, id};
use pocketmesh_protocol::{
    Reply,
    membership::{Command, Person},
};
use pocketmesh_sim::rng::SimRng;
use pocketmesh_wire::invitation::Ticket;

const STEPS: usize = 400;
const DEVICES_MAX: usize = 12;

fn history(seed: u64, plant: Option<Plant>) -> Vec<String> {
    let mut rng = SimRng::new(seed, "members");
    let mut world = World::new(plant);
    let mut tickets = Vec::new();
    for _ in 0..STEPS {
        step(&mut world, &mut tickets, &mut |bound| rng.index(bound));
    }
    heal(&mut world);
    let members = world.members(FOUNDER);
    for &at in &members {
        if world.members(at) != members {
            let violation = format!("{at} has {:?}, not {members:?}", world.members(at));
            world.checker.add(violation);
        }
    }
    world.checker.violations
}

fn step(world: &mut World, tickets: &mut Vec<Ticket>, below: &mut impl FnMut(usize) -> usize) {
    let (one, other) = (below(world.count()), below(world.count()));
    if !world.is_up(one) {
        return world.start(one);
    }
    let has_room = world.count() < DEVICES_MAX;
    let member = id(other).to_string();
    match below(100) {
        0..8 => {
            let terms = world.terms(&format!("owner-{}", below(4)), 1 + below(2) as u16);
            let invite = Command::Invite(terms, Person::Unstated);
            if let Some(Reply::Ticket(ticket)) = world.command(one, invite) {
                tickets.push(ticket);
            }
        }
        8..13 if has_room && !tickets.is_empty() => {
            _ = world.install(&tickets[below(tickets.len())])
        }
        13 if has_room => _ = world.install_forger(),
        14..18 => drop(world.command(one, Command::Remove(member))),
        18..22 if other != FOUNDER => {
            let is_deputy = below(3) > 0;
            world.command(one, Command::Appoint { member, is_deputy });
        }
        22..25 => world.stop(one),
        25 => drop(world.command(one, Command::Admit(member))),
        26..32 => world.disconnect(one, other),
        32 if below(4) == 0 => world.skip(VALID_FOR),
        33..60 if one != other && world.is_up(other) => _ = world.connect(one, other),
        _ => {
            for _ in 0..below(8) {
                world.deliver(below(1000));
            }
        }
    }
}

/// All devices start, and dial each other. Each round begins with new connections, as after a night.
fn heal(world: &mut World) {
    let all = 0..world.count();
    for _ in 0..3 {
        all.clone().for_each(|at| world.start(at));
        for caller in all.clone() {
            for listener in 0..caller {
                let _ = world.connect(caller, listener);
                world.settle();
            }
        }
    }
}

#[test]
fn all_members_agree_in_the_end_and_nobody_else_gets_in() {
    let seeds = std::env::var("HISTORIES").map_or(20, |it| it.parse().expect("a number"));
    for seed in 0..seeds {
        assert_eq!(history(seed, None), [""; 0], "seed {seed}");
    }
}

#[test]
fn the_checker_finds_each_planted_bug() {
    for (plant, words) in [
        (Plant::DoorOpen, "no valid invitation"),
        (Plant::LinksKept, "of whose removal"),
        (Plant::RecordsLost, "of whose removal"),
    ] {
        let finds = |seed| {
            history(seed, Some(plant))
                .iter()
                .any(|it| it.contains(words))
        };
        assert!((0..40).any(finds), "{plant:?} was not found");
    }
}
