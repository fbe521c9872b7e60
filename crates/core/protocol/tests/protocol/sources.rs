//! Jobs prefer the workers that have their large files. specs/protocol/sources.md.

use crate::members::devices;
use crate::trust::{ONLY, submit, trust};
use crate::world::{World, audited, job, large_files, millis, model::Behaviour, seconds};
use pocketmesh_protocol::{Input, Inputs, Item, JobOptions, compute::Event};
use pocketmesh_types::{BlobId, JobSpec, PeerId, Price, Target};
use pocketmesh_wire::{Message, message::FileReply};

fn chat(turn: u8) -> JobSpec {
    JobSpec {
        files: large_files(),
        nonce: [turn; 16],
        ..audited(job("count", 1, 1), Target::default())
    }
}

fn give_files(world: &mut World, to: PeerId) {
    world
        .node_mut(to)
        .items
        .insert(Item::Tree(large_files().id));
}

/// A requester, and the one among its six neighbours that has the files.
fn mesh(seed: u64) -> (World, PeerId, PeerId) {
    let (mut world, requester, workers) = World::mesh(seed, 6);
    let holder = workers[seed as usize % workers.len()];
    give_files(&mut world, holder);
    (world, requester, holder)
}

fn hired(world: &World, requester: PeerId) -> Vec<PeerId> {
    let events = world.node(requester).events.iter();
    events
        .filter_map(|(_, event)| match event {
            Event::Leased { worker, .. } => Some(*worker),
            _ => None,
        })
        .collect()
}

fn queries_at(world: &World, peer: PeerId) -> u64 {
    world
        .node(peer)
        .heard
        .get("file-query")
        .copied()
        .unwrap_or(0)
}

#[test]
fn a_holder_answers_every_turn_and_is_checked_and_paid() {
    for seed in 0..6 {
        let (mut world, requester, holder) = mesh(seed);
        for turn in 0..3 {
            world.run_right(requester, &chat(turn), seconds(5));
            world.run_for(seconds(20));
        }
        assert_eq!(hired(&world, requester), [holder; 3]);
        assert_eq!(queries_at(&world, holder), 1);
        assert_eq!(world.runs_at(requester), 3);
        assert!(world.paid(requester, holder).0 > 0);
    }
}

#[test]
fn the_winner_fetches_from_a_holder_that_does_not_work() {
    let (mut world, requester, holder) = mesh(1);
    world.tell(holder, Input::DeviceChanged { slots: 0 });
    world.run_right(requester, &chat(0), seconds(5));
    let winner = hired(&world, requester)[0];
    assert_eq!(world.node(winner).sources, [holder].into());
}

#[test]
fn a_dear_holder_has_to_win_an_auction() {
    let (mut world, requester, holder) = mesh(2);
    let ask = Price(3 * world.node(requester).ask.0);
    world.node_mut(holder).ask = ask;
    world.restart(holder, seconds(1));
    world.run_for(seconds(2));
    world.run_right(
        requester,
        &JobSpec {
            max_price: ask,
            ..chat(0)
        },
        seconds(5),
    );
    assert_eq!(world.node(requester).heard["quote"], 1);
    assert_eq!(world.offers(requester), 1);
}

#[test]
fn a_holder_that_cheats_is_replaced_and_not_hired_again() {
    let (mut world, requester, holder) = mesh(3);
    world.node_mut(holder).behaviour = Behaviour::Wrong;
    for turn in 0..2 {
        world.run_right(requester, &chat(turn), seconds(60));
    }
    let hired = hired(&world, requester);
    assert_eq!(hired.iter().rposition(|&it| it == holder), Some(0));
}

#[test]
fn a_job_that_relies_on_the_draw_keeps_it_and_names_the_holder() {
    let replicated = JobSpec {
        files: large_files(),
        ..job("count", 1, 2)
    };
    for job in [
        replicated,
        JobSpec {
            tasks: 40,
            ..chat(0)
        },
    ] {
        let (mut world, requester, holder) = mesh(4);
        world.run_right(requester, &job, seconds(60));
        assert!(!world.node(holder).heard.contains_key("inquiry"));
        for worker in hired(&world, requester) {
            assert!(worker == holder || world.node(worker).sources.contains(&holder));
        }
    }
}

#[test]
fn neither_silence_nor_a_wrong_proof_keeps_a_job_from_its_auction() {
    let (mut world, requester, workers) = World::mesh(5, 3);
    // The query gets no answer.
    world.lose = |message| matches!(message, Message::FileQuery(_));
    let id = world.submit_plain(requester, &chat(0));
    world.run_for(millis(200));
    let guessed = FileReply::new(workers[0], id, Some(BlobId::of(b"another file")));
    let copied = FileReply::new(workers[2], id, Some(large_files().id));
    world.send(workers[0], requester, Message::from(guessed));
    world.send(workers[1], requester, Message::from(copied));
    world.complete(requester, id, seconds(5));
    assert_eq!(world.offers(requester), 1);
    assert!(workers.iter().all(|&it| world.node(it).sources.is_empty()));
}

#[test]
fn a_private_job_asks_only_members_and_hires_only_the_one_with_the_files() {
    for number in 0..3 {
        let (mut world, devices) = devices(3, 2);
        let holder = devices.members[number];
        give_files(&mut world, holder);
        let options = JobOptions {
            fleet_only: true,
            ..JobOptions::default()
        };
        let id = world.submit_with(devices.owner, &chat(0), Inputs::None, None, options);
        world.complete(devices.owner, id, seconds(5));
        assert_eq!(hired(&world, devices.owner), [holder]);
        assert!(
            devices
                .strangers
                .iter()
                .all(|&it| queries_at(&world, it) == 0)
        );
    }
}

#[test]
fn only_members_learn_which_member_has_the_files() {
    let (mut world, devices) = devices(2, 2);
    let holder = devices.members[0];
    give_files(&mut world, holder);
    for &member in &devices.members {
        world.node_mut(member).speed = seconds(10);
    }
    world.run_right(
        devices.owner,
        &JobSpec {
            tasks: 200,
            ..chat(0)
        },
        seconds(600),
    );
    assert!(world.node(devices.members[1]).sources.contains(&holder));
    for stranger in devices.strangers {
        assert!(world.runs_at(stranger) > 0);
        assert!(!world.node(stranger).sources.contains(&holder));
    }
}

#[test]
fn a_job_for_trusted_workers_asks_no_other_and_prefers_the_holder() {
    for number in 0..3 {
        let (mut world, requester, workers) = World::mesh(6, 4);
        trust(&mut world, requester, &workers[..3]);
        give_files(&mut world, workers[number]);
        let id = submit(&mut world, requester, &chat(0), ONLY);
        world.complete(requester, id, seconds(5));
        assert_eq!(hired(&world, requester), [workers[number]]);
        assert_eq!(queries_at(&world, workers[3]), 0);
    }
}
