//! One peer against strangers that send any sequence of valid messages.

use crate::{
    auditing::audited_by,
    execution::config,
    steps::verified,
    world::{World, audited, check, id_of, job, millis, model::Behaviour, profile, seconds},
};
use pocketmesh_protocol::{
    Command, Effect, Executed, Input, Inputs, Item, JobOptions, NoOutcome, Peer, RecordId, RunId,
    Submission, compute, record::Owner,
};
use pocketmesh_types::{
    Auditors, BlobId, Bytes, ClaimId, Credits, Exit, Fuel, Hash, JobId, JobSpec, LeaseId,
    NoBidReason, OfferId, Outcome, Output, PeerId, Price, Route, Target, TaskIndex, TaskInput,
    UnixTime,
};
use pocketmesh_wire::{
    Message,
    message::{
        Assign, Assigned, Bid, Claim, ClaimAck, Claimed, Closing, Commit, Committed, Decline,
        DeclineReason, EndReason, Heartbeat, Lease, LeaseEnd, LeaseReport, NoBid, Offer,
        OfferClosed, Pricing, ReturnReason, ReturnTasks, Reveal, Standing, Verdicts, Void,
    },
};
use proptest::prelude::*;
use std::time::Duration;

/// Everything that a stranger can know: all ids.
struct Names {
    job: JobSpec,
    leases: Vec<LeaseId>,
    offers: Vec<OfferId>,
    peers: Vec<PeerId>,
    wall: UnixTime,
}

/// A small random generator, seeded with one number.
struct TestRng(u64);

impl TestRng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound.max(1)
    }

    fn one_of<T: Copy + Default>(&mut self, all: &[T]) -> T {
        let at = self.below(all.len() as u64 + 1) as usize;
        all.get(at).copied().unwrap_or_default()
    }

    fn task(&mut self) -> TaskIndex {
        if self.below(20) == 0 {
            TaskIndex::MAX
        } else {
            self.below(70) as TaskIndex
        }
    }

    fn tasks(&mut self) -> Vec<TaskIndex> {
        (0..self.below(6)).map(|_| self.task()).collect()
    }

    fn outcome(&mut self) -> Outcome {
        let stdout = Output {
            id: BlobId::of(&[self.below(3) as u8]),
            len: [1, 4096, 1 << 40][self.below(3) as usize],
        };
        let files = Output {
            id: BlobId::of(&[self.below(3) as u8]),
            len: [0, 100, 1 << 40][self.below(3) as usize],
        };
        Outcome {
            exit: Exit::Code(0),
            fuel: Fuel(self.below(3)),
            stdout,
            stderr: Output::of(b""),
            files,
            files_bytes: files.len,
        }
    }

    fn hash(&mut self) -> Hash {
        Hash::of(&[self.below(4) as u8])
    }

    fn input(&mut self) -> TaskInput {
        match self.below(3) {
            0 => TaskInput::None,
            1 => TaskInput::Inline(Bytes(vec![7; 100])),
            _ => TaskInput::Blob(BlobId::of(&[self.below(5) as u8]), 5_000),
        }
    }
}

/// An arbitrary message of this kind.
fn forge(kind: u8, rng: &mut TestRng, names: &Names) -> Message {
    let lease = rng.one_of(&names.leases);
    let job = if rng.below(4) == 0 {
        JobId::default()
    } else {
        id_of(&names.job)
    };
    match kind % 16 {
        0 => forge_offer(rng, names),
        1 => OfferClosed {
            offer: rng.one_of(&names.offers),
            depth: rng.below(3) as u8,
            expires: names.wall + seconds(rng.below(900)),
        }
        .into(),
        2 => Bid {
            offer: rng.one_of(&names.offers),
            price: Price(rng.below(2_000)),
            slots: 1 + rng.below(60_000) as u16,
            speed: 0,
            expires: names.wall + seconds(rng.below(900)),
            ext: Default::default(),
        }
        .into(),
        3 => forge_closing(rng, names),
        4 => forge_lease(rng, names),
        5 => Decline {
            lease,
            reason: DeclineReason::Busy,
        }
        .into(),
        6 => {
            let tasks = rng
                .tasks()
                .into_iter()
                .map(|task| Assigned {
                    checkpoint: None,
                    task,
                    input: rng.input(),
                })
                .collect();
            Assign { lease, tasks }.into()
        }
        7 => {
            let reason =
                [ReturnReason::NoOutcome, ReturnReason::DevicePaused][rng.below(2) as usize];
            ReturnTasks {
                lease,
                tasks: rng.tasks(),
                reason,
            }
            .into()
        }
        8 => {
            let report = LeaseReport {
                lease,
                unfinished: 3,
                running: rng.below(2) as u32,
                processor_us: rng.below(u64::MAX),
            };
            Heartbeat {
                leases: vec![report; rng.below(4) as usize],
            }
            .into()
        }
        9 => {
            let commits = rng
                .tasks()
                .into_iter()
                .map(|task| Committed {
                    task,
                    commitment: rng.hash(),
                })
                .collect();
            Commit {
                job,
                lease,
                commits,
            }
            .into()
        }
        10 => Reveal {
            lease,
            tasks: rng.tasks(),
            digest_only: rng.below(2) == 0,
        }
        .into(),
        11 => {
            let row = |task| Claimed {
                task,
                input: None,
                outcome: rng.outcome(),
                salt: (rng.below(2) == 0).then(|| rng.hash()),
            };
            let results = [3, 9, 27].into_iter().map(row).collect();
            Claim {
                job,
                lease,
                profile: profile(),
                results,
            }
            .into()
        }
        12 => ClaimAck {
            lease,
            claim: ClaimId(rng.hash()),
        }
        .into(),
        13 => Verdicts {
            job,
            lease,
            accepted: rng.tasks(),
            owed: Credits(u128::MAX),
        }
        .into(),
        14 => Void {
            job,
            lease,
            task: rng.task(),
            claim: ClaimId(rng.hash()),
            input: rng.input(),
            outcome: rng.outcome(),
        }
        .into(),
        _ if rng.below(2) == 0 => NoBid {
            offer: rng.one_of(&names.offers),
            reason: NoBidReason::ALL[rng.below(NoBidReason::ALL.len() as u64) as usize],
            limit: Some(rng.below(u64::MAX)),
        }
        .into(),
        _ => LeaseEnd {
            lease,
            reason: EndReason::Unknown,
        }
        .into(),
    }
}

fn forge_offer(rng: &mut TestRng, names: &Names) -> Message {
    Offer {
        job: id_of(&names.job),
        program: names.job.program,
        program_len: names.job.program_len,
        profile: profile(),
        tasks: 60,
        input_bytes: rng.below(1 << 40),
        limits: names.job.limits,
        ceiling: Price(rng.below(1_000)),
        per_gib: pocketmesh_types::PerGib(0),
        expected_fuel: None,
        seats: 1 + rng.below(60) as u16,
        bids_wanted: 1 + rng.below(200) as u16,
        depth: rng.below(3) as u8,
        fraction: rng.below(u64::MAX),
        contacts: vec![Bytes(vec![1; 8]); rng.below(4) as usize],
        nonce_hash: rng.hash(),
        closes_ms: rng.below(u64::from(u32::MAX)) as u32,
        expires: names.wall + seconds(rng.below(900)),
        attempt: rng.below(9) as u32,
        ext: Default::default(),
    }
    .into()
}

fn forge_closing(rng: &mut TestRng, names: &Names) -> Message {
    let standing = [Standing::Won, Standing::Late, Standing::SecondBid][rng.below(3) as usize];
    Closing {
        offer: rng.one_of(&names.offers),
        nonce: rng.hash(),
        standing,
        pricing: (rng.below(2) == 0).then(|| Pricing {
            bid: Hash::default(),
            score: 9,
            delivery_ppm: 900_000,
            others: vec![9, rng.below(u64::MAX).max(9)],
            winners: names.peers.clone(),
        }),
    }
    .into()
}

fn forge_lease(rng: &mut TestRng, names: &Names) -> Message {
    Lease {
        offer: rng.one_of(&names.offers),
        worker: names.peers[rng.below(names.peers.len() as u64) as usize],
        job: names.job.clone(),
        price: Price(rng.below(500)),
        heartbeat_ms: 100 + rng.below(100_000) as u32,
        commit_first: rng.below(2) == 0,
        slice_tasks: 64,
        hold_back_tasks: 20,
        fee: Credits(0),
        ext: Default::default(),
    }
    .into()
}

/// For each message: its kind, its random seed, its target, the delay in milliseconds, and whether
/// it is gossiped.
type Script = Vec<(u8, u64, u8, u16, bool)>;

fn script() -> impl Strategy<Value = Script> {
    prop::collection::vec(
        (
            any::<u8>(),
            any::<u64>(),
            any::<u8>(),
            0..120_u16,
            prop::bool::weighted(0.1),
        ),
        0..120,
    )
}

/// Lets a stranger send a script of messages to a working mesh. The stranger also bids for work, if
/// it has slots.
fn play(script: Script, slots: u16, job: JobSpec) -> (World, PeerId, Vec<PeerId>, JobSpec) {
    let (mut world, requester, workers) = World::mesh(100, 3);
    let stranger = world.add(Behaviour::Honest, slots);
    let mut targets = workers.clone();
    targets.push(requester);
    world.connect_all(stranger, &targets);
    if job.tasks > 1_000 {
        world.refit(&workers, millis(1), 64);
    }
    world.submit_plain(requester, &job);
    for (kind, rng, target, delay, gossiped) in script {
        world.run_for(millis(u64::from(delay)));
        let offers = world.events_of(workers[0]).filter_map(|event| match event {
            compute::Event::OfferHeard { offer, .. } => Some(*offer),
            _ => None,
        });
        let names = Names {
            job: job.clone(),
            leases: world.tampering.leases.clone(),
            offers: offers.collect(),
            peers: targets.clone(),
            wall: world.wall(),
        };
        let message = forge(kind, &mut TestRng(rng), &names);
        check(&message, &[]);
        let target = targets[usize::from(target) % targets.len()];
        if gossiped {
            world.gossip(stranger, target, message);
        } else {
            world.inject(stranger, target, message, vec![Bytes(vec![1])]);
        }
    }
    (world, requester, workers, job)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 300,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// A stranger's bid may win. Then it is a worker that says anything at all, and loses its
    /// lease.
    #[test]
    fn no_stranger_disturbs_a_job_or_an_honest_worker(script in script(), slots in 0..3_u16) {
        assert_undisturbed(play(script, slots, job("count", 60, 2)));
    }

    #[test]
    fn no_stranger_disturbs_a_small_job_that_is_confirmed(script in script(), slots in 0..3_u16) {
        assert_undisturbed(play(script, slots, audited(job("count", 60, 1), Target::default())));
    }

    #[test]
    fn no_sequence_of_inputs_panics(script in script()) {
        let mut peer = lone_peer();
        let stranger = PeerId([2; 32]);
        let names = Names {
            job: job("count", 60, 2),
            leases: vec![LeaseId(Hash::of(b"lease"))],
            offers: vec![OfferId(Hash::of(b"offer"))],
            peers: vec![stranger, PeerId([1; 32])],
            wall: UnixTime(1_700_000_000_000),
        };
        let mut now = pocketmesh_types::Instant::default();
        for (kind, rng, what, delay, _) in script {
            now = now + millis(u64::from(delay));
            let mut rng = TestRng(rng);
            let input = any_input(what, kind, &mut rng, &names, stranger);
            for effect in peer.handle(now, input) {
                if let Effect::Send { message, attached, .. } = effect {
                    check(&message, &attached);
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 12,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_stranger_disturbs_audit_windows(script in script(), slots in 0..3_u16) {
        assert_undisturbed(play(script, slots, audited_by(Auditors::Mesh, "count", 4_200)));
    }
}

/// A worker that has returned tasks gets no more. It used to keep the audits that were drawn for
/// it, and the job waited for them forever.
#[test]
fn audits_of_a_worker_that_returned_its_tasks_go_to_others() {
    let script = vec![
        (0, 43_026_913_080_320_719, 169, 110, false),
        (54, 13_744_810_889_113_576_843, 60, 58, true),
        (183, 14_674_975_136_505_714_587, 67, 66, false),
    ];
    assert_undisturbed(play(script, 1, audited_by(Auditors::Mesh, "count", 4_200)));
}

fn assert_undisturbed((mut world, requester, workers, job): (World, PeerId, Vec<PeerId>, JobSpec)) {
    world.complete_right(requester, &job, seconds(60));
    let views = world.shown(requester, id_of(&job)).workers();
    let honest = views.iter().filter(|view| workers.contains(&view.worker));
    honest.for_each(|view| assert!(view.voided == 0 && !view.excluded));
    for &worker in &workers {
        assert!(world.ran_each_once(worker), "nothing is run twice for it");
    }
}

fn lone_peer() -> Peer {
    let mut peer = Peer::new(config(2));
    drop(peer.handle(
        Default::default(),
        Input::WallClock(UnixTime(1_700_000_000_000)),
    ));
    peer
}

fn any_input(what: u8, kind: u8, rng: &mut TestRng, names: &Names, stranger: PeerId) -> Input {
    let finished = |run, result| {
        Input::Compute(compute::Input::ExecutionsFinished(vec![(
            RunId(run),
            result,
        )]))
    };
    match what % 13 {
        0 => Input::PeerConnected {
            peer: stranger,
            prefix: None,
            route: Route::Direct(None),
            is_compatible: true,
        },
        1 => Input::PeerDisconnected { peer: stranger },
        2 => Input::GossipHeard {
            token: 1,
            depth: rng.below(3) as u8,
            message: verified(stranger, forge(kind, rng, names)),
        },
        3 => finished(rng.below(20), Err(NoOutcome::HostFailed)),
        4 => {
            let executed = Executed {
                outcome: rng.outcome(),
                inline: vec![Bytes(vec![1])],
                took: Duration::from_micros(rng.below(1_000_000)),
            };
            finished(rng.below(20), Ok(executed))
        }
        5 => {
            let blob = BlobId::of(&[rng.below(5) as u8]);
            let item = if rng.below(2) == 0 {
                Item::Blob(blob)
            } else {
                Item::Tree(blob)
            };
            Input::Fetched {
                item,
                found: rng.below(2) == 0,
            }
        }
        6 => Input::Stored {
            record: RecordId::new(Owner::Compute, rng.below(10)),
        },
        7 if rng.below(2) == 0 => Input::DiskFull(rng.below(2) == 0),
        7 => Input::DeviceChanged {
            slots: rng.below(3) as u16,
        },
        8 => {
            let job = JobSpec {
                nonce: [rng.below(3) as u8; 16],
                ..names.job.clone()
            };
            Input::Command {
                id: pocketmesh_protocol::CommandId(1),
                command: Command::Compute(compute::Command::Submit(Box::new(Submission {
                    job,
                    inputs: Inputs::None,
                    reduce: None,
                    options: JobOptions {
                        own_slots: rng.below(3) as u16,
                        fleet_only: false,
                        trust: Default::default(),
                        deadline: (rng.below(8) == 0).then(|| UnixTime(rng.below(u64::MAX))),
                        ..JobOptions::default()
                    },
                    results: Vec::new(),
                    blobs: Vec::new(),
                    placement: Default::default(),
                    checkpoints: Vec::new(),
                }))),
            }
        }
        9 => Input::WallClock(UnixTime(rng.below(u64::MAX))),
        10 => {
            let received = Duration::from_micros(rng.below(u64::MAX));
            Input::Compute(compute::Input::ProcessorTime(vec![(
                RunId(rng.below(20)),
                received,
            )]))
        }
        _ => Input::MessageReceived {
            from: stranger,
            message: verified(stranger, forge(kind, rng, names)),
        },
    }
}
