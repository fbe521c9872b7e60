//! Small jobs that go to the winners of an earlier auction. specs/protocol/leases.md §5.

use crate::world::{World, audited, job, millis, model::Behaviour, seconds, with_files};
use pocketmesh_protocol::{
    End, Input, Terms,
    compute::{Event, pay::budget},
};
use pocketmesh_types::{JobSpec, PeerId, Price, Regime, Target};
use pocketmesh_wire::Message;
use pocketmesh_wire::message::{Ext, Lease};

/// A mesh in which one job of one task has run.
struct Scene {
    world: World,
    requester: PeerId,
    winner: PeerId,
    price: Price,
}

fn small(number: u8) -> JobSpec {
    JobSpec {
        nonce: [number; 16],
        ..audited(job("count", 1, 1), Target::default())
    }
}

impl Scene {
    fn new() -> Self {
        let (mut world, requester, _) = World::mesh(700, 6);
        world.run_to_end(requester, &small(0), seconds(5));
        world.run_for(millis(500));
        let (winner, price) = leases(&world, requester)[0];
        Self {
            world,
            requester,
            winner,
            price,
        }
    }

    fn offers(&self) -> usize {
        self.world.offers(self.requester)
    }

    fn taken(&self) -> usize {
        self.world.events(self.winner, |event| {
            matches!(event, Event::LeaseTaken { .. })
        })
    }

    fn run(&mut self, job: &JobSpec) {
        let id = self.world.submit_plain(self.requester, job);
        self.world.complete(self.requester, id, seconds(5));
        self.world.run_for(millis(500));
        assert!(self.world.peer(self.requester).settlement().is_settled(&id));
    }

    /// A lease under the first auction, as a hostile requester could make it.
    fn lease(&self, job: JobSpec, price: Price) -> Message {
        let mut events = self.world.node(self.requester).events.iter();
        let offer = events.find_map(|(_, event)| match event {
            Event::Offered { offer, .. } => Some(*offer),
            _ => None,
        });
        Message::from(Lease {
            offer: offer.unwrap(),
            worker: self.winner,
            fee: price.fee(job.program_len),
            job,
            price,
            heartbeat_ms: 5_000,
            commit_first: false,
            slice_tasks: budget::terms().slice_tasks,
            hold_back_tasks: budget::terms().hold_back_tasks,
            ext: Ext::new(),
        })
    }

    fn accepts(&mut self, job: JobSpec, price: Price) -> bool {
        let before = self.taken();
        let lease = self.lease(job, price);
        self.world.send(self.requester, self.winner, lease);
        self.taken() > before
    }
}

fn leases(world: &World, requester: PeerId) -> Vec<(PeerId, Price)> {
    let events = world.node(requester).events.iter();
    events
        .filter_map(|(_, event)| match event {
            Event::Leased { worker, price, .. } => Some((*worker, *price)),
            _ => None,
        })
        .collect()
}

#[test]
fn the_winner_serves_further_jobs_at_its_price_until_the_award_expires() {
    let mut scene = Scene::new();
    for number in 1..=3 {
        scene.run(&small(number));
        scene.world.run_for(seconds(10));
    }
    assert_eq!(
        leases(&scene.world, scene.requester),
        [(scene.winner, scene.price); 4]
    );
    assert_eq!(scene.offers(), 1);
    scene.run(&small(4));
    assert_eq!(scene.offers(), 2);
}

#[test]
fn a_job_that_the_award_does_not_suit_has_an_auction() {
    let others = [
        audited(job("other", 1, 1), Target::default()),
        job("count", 1, 1),
        JobSpec {
            tasks: 2,
            ..small(1)
        },
        JobSpec {
            max_price: Price(1),
            ..small(1)
        },
    ];
    for other in others {
        let mut scene = Scene::new();
        scene.world.lose = |message| matches!(message, Message::Bid(_));
        scene.world.submit_plain(scene.requester, &other);
        scene.world.run_for(millis(300));
        assert_eq!(leases(&scene.world, scene.requester).len(), 1, "{other:?}");
        assert_eq!(scene.offers(), 2);
    }
}

#[test]
fn jobs_that_run_together_do_not_share_an_award() {
    let mut scene = Scene::new();
    scene.world.submit_plain(scene.requester, &small(1));
    scene.run(&small(2));
    assert_eq!(scene.offers(), 2);
}

#[test]
fn an_auction_follows_if_the_winner_would_no_longer_bid() {
    for is_paused in [false, true] {
        let mut scene = Scene::new();
        let node = scene.world.node(scene.winner);
        let change = if is_paused {
            Input::DeviceChanged { slots: 0 }
        } else {
            Input::TermsChanged(Terms {
                ask: Price(2_000),
                floor_per_gib: node.floor_per_gib,
                memory_max: node.memory_max,
                task_time_max: seconds(600),
                unpaid: node.unpaid,
            })
        };
        scene.world.tell(scene.winner, change);
        scene.run(&small(1));
        assert_eq!((scene.offers(), scene.taken()), (2, 1));
    }
}

#[test]
fn an_auction_follows_if_the_winner_is_silent_but_not_if_it_is_slow() {
    for is_silent in [false, true] {
        let mut scene = Scene::new();
        scene.world.node_mut(scene.winner).speed = seconds(10);
        if is_silent {
            scene.world.lose = |message| matches!(message, Message::Heartbeat(_));
        }
        scene.world.submit_plain(scene.requester, &small(1));
        scene.world.run_for(seconds(3));
        assert_eq!(scene.offers(), 1 + usize::from(is_silent));
    }
}

#[test]
fn a_worker_accepts_only_what_the_auction_covers() {
    let mut scene = Scene::new();
    let price = scene.price;
    assert!(!scene.accepts(small(0), price), "a repeated lease");
    assert!(!scene.accepts(small(1), Price(price.0 - 1)));
    assert!(!scene.accepts(job("other", 1, 1), price));
    let mut huge = small(2);
    huge.limits.memory = 9 << 30;
    assert!(!scene.accepts(huge, price));
    assert!(scene.accepts(small(3), price));
    assert!(!scene.accepts(small(4), price), "two at a time");
    scene.world.run_for(seconds(10));
    assert!(scene.accepts(small(4), price));
    scene.world.run_for(seconds(50));
    assert!(!scene.accepts(small(5), price), "too late");
}

#[test]
fn a_long_job_stays_small_only_under_standing_leases() {
    for (pause, regime) in [(1, Regime::Small), (40, Regime::Middle)] {
        let (mut world, requester, _) = World::mesh(701, 4);
        let sixteen = |number| JobSpec {
            tasks: 16,
            ..small(number)
        };
        let first = world.submit_plain(requester, &sixteen(0));
        world.finish(requester, first, seconds(10));
        world.run_for(seconds(pause));
        world.node_mut(requester).speed = seconds(19);
        let id = world.run_to_end(requester, &sixteen(1), seconds(600));
        let job = world.shown(requester, id);
        assert_eq!(job.plan().regime(), regime);
    }
}

#[test]
fn a_chat_keeps_its_worker_for_an_hour() {
    let mut scene = Scene::new();
    for turn in 1..=4 {
        scene.run(&with_files(small(turn)));
        scene.world.run_for(seconds(1_000));
    }
    let leases = leases(&scene.world, scene.requester);
    assert_eq!(leases[1..], [leases[1]; 4]);
    assert_eq!(scene.offers(), 2);
    scene.run(&with_files(small(5)));
    assert_eq!(scene.offers(), 3);
}

#[test]
fn the_winner_that_delivered_fastest_gets_the_next_job_with_these_files() {
    for fast in 0..3 {
        let (mut world, requester, workers) = World::mesh(702, 3);
        for (number, &worker) in workers.iter().enumerate() {
            world.node_mut(worker).speed = millis(if number == fast { 100 } else { 400 });
        }
        for tasks in [40, 1] {
            let job = with_files(JobSpec { tasks, ..small(0) });
            world.run_to_end(requester, &job, seconds(60));
            world.run_for(seconds(100));
        }
        assert_eq!(leases(&world, requester)[3].0, workers[fast]);
    }
}

#[test]
fn fetching_a_model_for_one_task_lowers_no_chance() {
    let mut scene = Scene::new();
    scene.run(&job("count", 200, 1));
    scene.run(&with_files(small(1)));
    let (peer, _) = leases(&scene.world, scene.requester).pop().unwrap();
    for (bytes, is_lowered) in [(100 << 20, false), (10 << 30, true)] {
        scene
            .world
            .tell(scene.requester, Input::Sent { peer, bytes });
        let chance = scene
            .world
            .peer(scene.requester)
            .reputation()
            .delivery_ppm(&peer);
        assert_eq!(chance < 900_000, is_lowered);
    }
}

#[test]
fn a_requester_that_cannot_confirm_a_result_holds_an_auction_next_time() {
    let mut scene = Scene::new();
    scene.world.node_mut(scene.requester).behaviour = Behaviour::BrokenHost;
    for (number, end) in [(1, End::Partial), (2, End::Complete)] {
        let world = &mut scene.world;
        let id = world.submit_plain(scene.requester, &small(number));
        assert_eq!(world.finish(scene.requester, id, seconds(20)), end);
        world.run_for(millis(500));
    }
}
