//! From claims to decisions: which workers are believed, which are refuted, and what that costs.
//! specs/protocol/verification.md.

use crate::{
    steps::right_outcome,
    world::{World, job, millis, model::Behaviour, seconds, with_files},
};
use pocketmesh_protocol::{
    End,
    compute::{
        Event, LeaseEnded, Record,
        verification::{
            audit::program_rules::Method,
            rule::{Rule, Step},
            task_state::{
                AskTerms, Assignment, Audit, ClaimError, ClaimTerms, Committing, Stage, TaskState,
            },
        },
    },
};
use pocketmesh_types::{
    BlobId, Bytes, ClaimId, Credits, Exit, Fuel, Hash, Instant, JobId, LeaseId, Outcome, Output,
    PeerId, Policy, Prefix, Regime, Target, limits,
};
use pocketmesh_wire::message::{Claimed, EndReason, verdict::commitment};
use std::collections::BTreeSet;

/// The workers that the requester has refuted, by its journal.
pub fn refuted(world: &World, requester: PeerId) -> BTreeSet<PeerId> {
    let workers = world.records(requester).filter_map(|record| match record {
        Record::Refuted { worker, .. } => Some(*worker),
        _ => None,
    });
    workers.collect()
}

#[test]
fn disagreement_voids_the_liar_and_only_the_liar() {
    for replicas in [2, 3] {
        for liar in 0..4 {
            for behaviour in [Behaviour::Wrong, Behaviour::Sometimes(0.05)] {
                let (mut world, requester, workers) =
                    World::mesh_with(50 + liar as u64, 5, &[(liar, behaviour)]);
                let id = world.run_right(requester, &job("count", 400, replicas), seconds(300));
                let seen = world.shown(requester, id);
                let caught: BTreeSet<PeerId> = [workers[liar]].into();
                // A worker that loses the first auction does little work, and may then never tell
                // its rare lie.
                let enough = if behaviour == Behaviour::Wrong {
                    1
                } else {
                    100
                };
                let views = seen.workers();
                let worked = views
                    .iter()
                    .any(|view| view.worker == workers[liar] && view.done >= enough);
                assert!(
                    refuted(&world, requester).is_subset(&caught),
                    "only the liar"
                );
                assert!(
                    refuted(&world, requester) == caught || !worked,
                    "{replicas} {liar} {behaviour:?}"
                );
                for honest in views.iter().filter(|view| view.worker != workers[liar]) {
                    assert_eq!((honest.voided, honest.excluded), (0, false));
                }
                assert_eq!(
                    views.iter().any(|view| view.excluded),
                    refuted(&world, requester) == caught
                );
            }
        }
    }
}

#[test]
fn one_liar_costs_at_most_one_own_run_for_each_revealed_claim() {
    let (mut world, requester, workers) =
        World::mesh_with(70, 4, &[(0, Behaviour::Wrong), (1, Behaviour::Wrong)]);
    world.refit(&workers, millis(1), 16);
    let id = world.run_right(requester, &job("count", 2_000, 2), seconds(300));
    let counts = world.shown(requester, id).counts();
    assert!(counts.dropped > 10, "it had claimed a lot: {counts:?}");
    // Each refutation may cost a second run.
    let second = counts.refuted;
    assert!(counts.own_runs <= counts.dropped + 4 + second, "{counts:?}");
}

#[test]
fn several_liars_that_do_not_agree_are_all_voided() {
    let liars = [
        (0, Behaviour::Wrong),
        (2, Behaviour::Wrong),
        (3, Behaviour::Sometimes(0.3)),
    ];
    let (mut world, requester, workers) = World::mesh_with(60, 8, &liars);
    world.run_right(requester, &job("count", 600, 3), seconds(300));
    let honest = [1, 4, 5, 6, 7].map(|at| workers[at]).into();
    assert!(refuted(&world, requester).is_disjoint(&honest));
    assert!(!refuted(&world, requester).is_empty());
}

#[test]
fn a_clique_is_exposed_once_it_shares_a_task_with_an_honest_worker() {
    let liars = [(0, Behaviour::Colluding), (1, Behaviour::Colluding)];
    let (mut world, requester, workers) = World::mesh_with(61, 6, &liars);
    let job = job("count", 500, 2);
    let id = world.run_complete(requester, &job, seconds(300));
    let caught: BTreeSet<PeerId> = workers[..2].iter().copied().collect();
    assert!(
        refuted(&world, requester).is_subset(&caught) && !refuted(&world, requester).is_empty()
    );
    // specs/protocol/verification.md §6: two agreeing liars are believed if they share a task. Two
    // replicas cannot promise more.
    let finals = world.finals(requester, id).into_values();
    let wrong = finals.filter(|task| task.outcome != Some(right_outcome(&job, task.task)));
    assert!(wrong.count() < 500 / 10);
}

#[test]
fn a_copied_commitment_gains_nothing() {
    let (mut world, requester, workers) = World::mesh_with(62, 4, &[(1, Behaviour::Copies)]);
    let id = world.run_right(requester, &job("count", 400, 2), seconds(300));
    assert_eq!(
        world.dismissed(requester, EndReason::Refuted),
        [workers[1]].into(),
        "it cannot open a copied commitment"
    );
    assert!(world.worker(requester, id, workers[1]).excluded);
}

#[test]
fn a_worker_that_breaks_its_commitment_or_commits_twice_is_excluded() {
    for behaviour in [Behaviour::Reneges, Behaviour::Equivocates] {
        let (mut world, requester, workers) = World::mesh_with(63, 4, &[(1, behaviour)]);
        let id = world.run_right(requester, &job("count", 400, 2), seconds(300));
        assert_eq!(
            world.dismissed(requester, EndReason::Refuted),
            [workers[1]].into(),
            "{behaviour:?}"
        );
        assert_eq!(
            world.node(requester).banned[0].0,
            workers[1],
            "and the peer is banned"
        );
        let owed = world.worker(requester, id, workers[1]).owed;
        assert_eq!(owed, Credits::default());
    }
}

#[test]
fn a_withheld_reveal_is_waited_for_no_longer_than_five_seconds() {
    let (mut world, requester, workers) = World::mesh_with(64, 4, &[(1, Behaviour::Withholds)]);
    world.run_right(requester, &job("count", 20, 2), seconds(7));
    assert!(
        refuted(&world, requester).is_empty(),
        "nothing is proved against it"
    );
    let ended = |event: &Event| {
        matches!(
            event,
            Event::LeaseEnded { worker, reason: LeaseEnded::Ended(EndReason::Silent), .. }
                if *worker == workers[1]
        )
    };
    assert_eq!(world.events(requester, ended), 1);
}

#[test]
fn a_task_with_a_withholder_goes_to_others_if_it_cannot_run_here() {
    for (host, speed, most) in [
        (Behaviour::BrokenHost, millis(1), 2_000),
        (Behaviour::Honest, seconds(2), 40),
    ] {
        let (mut world, requester, workers) = World::mesh_with(64, 4, &[(1, Behaviour::Withholds)]);
        let node = world.node_mut(requester);
        (node.behaviour, node.speed) = (host, speed);
        world.refit(&workers, millis(1), 16);
        let id = world.run_right(requester, &job("count", 2_000, 2), seconds(300));
        let counts = world.shown(requester, id).counts();
        assert!(
            (1..=most).contains(&counts.own_runs) && counts.unresolved == 0,
            "{host:?}: {counts:?}"
        );
    }
}

#[test]
fn a_task_that_our_own_run_cannot_decide_stays_unresolved() {
    let (mut world, requester, _) = World::mesh_with(65, 3, &[(0, Behaviour::Sometimes(0.1))]);
    world.node_mut(requester).behaviour = Behaviour::BrokenHost;
    let id = world.submit_plain(requester, &job("count", 200, 2));
    assert_eq!(world.finish(requester, id, seconds(300)), End::Partial);
    let finals = world.finals(requester, id);
    let unresolved = finals
        .values()
        .filter(|task| task.outcome.is_none())
        .count();
    assert!((1..100).contains(&unresolved), "{unresolved}");
    assert_eq!(finals.len(), 200);
    assert!(
        refuted(&world, requester).is_empty(),
        "without evidence no claim is void"
    );
    let counts = world.shown(requester, id).counts();
    assert_eq!(counts.unresolved as usize, unresolved);
}

#[test]
fn results_without_their_outputs_do_not_count() {
    let (mut world, requester, workers) = World::mesh_with(66, 4, &[(1, Behaviour::KeepsOutputs)]);
    world.run_right(requester, &job("large", 100, 1), seconds(300));
    assert_eq!(world.node(workers[1]).accepted, 0);
}

#[test]
fn results_without_their_files_do_not_count() {
    let (mut world, requester, workers) = World::mesh_with(69, 4, &[(1, Behaviour::KeepsOutputs)]);
    world.run_right(requester, &with_files(job("count", 100, 1)), seconds(300));
    assert_eq!(world.node(workers[1]).accepted, 0);
}

#[test]
fn a_refuted_worker_gets_no_more_work_even_after_a_restart() {
    let (mut world, requester, workers) = World::mesh_with(67, 3, &[(0, Behaviour::Wrong)]);
    world.run_right(requester, &job("count", 300, 2), seconds(300));
    assert_eq!(refuted(&world, requester), [workers[0]].into());
    world.node_mut(workers[0]).behaviour = Behaviour::Honest;
    world.restart(requester, seconds(1));
    let leases = |world: &World| {
        let granted =
            |event: &Event| matches!(event, Event::Leased { worker, .. } if *worker == workers[0]);
        world.events(requester, granted)
    };
    let before = leases(&world);
    world.run_right(requester, &job("again", 300, 2), seconds(300));
    assert_eq!(leases(&world), before);
}

#[test]
fn a_job_with_nobody_left_but_refuted_workers_waits_for_others() {
    let (mut world, requester, _) =
        World::mesh_with(68, 2, &[(0, Behaviour::Wrong), (1, Behaviour::Wrong)]);
    let job = job("count", 50, 2);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(120));
    assert_eq!(world.end_of(requester, id), None);
    for _ in 0..2 {
        let honest = world.add(Behaviour::Honest, 2);
        world.connect(requester, honest);
    }
    world.complete_right(requester, &job, seconds(60));
}

#[test]
fn a_late_dissent_corrects_a_final_result_while_the_job_runs() {
    // One replica promises nothing, but a hedge may show that a final result is wrong. Two peers
    // behind one prefix never share a task. So the liar cannot help the slowest worker, and the job
    // is still running when the correct claim arrives.
    let (mut world, requester, _) = World::mesh(69, 0);
    let [slowest, slow, liar] = [0; 3].map(|_| world.add(Behaviour::Honest, 2));
    world.node_mut(liar).behaviour = Behaviour::Wrong;
    world.node_mut(slow).speed = seconds(2);
    world.node_mut(slowest).speed = seconds(60);
    for behind in [slowest, liar] {
        world.node_mut(behind).prefix = Some(Prefix::V4([8, 8, 8]));
    }
    world.connect(requester, slowest);
    let job = job("count", 100, 1);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(1));
    world.connect(requester, slow);
    world.connect(requester, liar);
    world.finish(requester, id, seconds(200));
    world.run_for(seconds(1));
    assert_eq!(refuted(&world, requester), [liar].into());
    let finals = world.finals(requester, id);
    let ran = &world.node(slow).ran;
    assert!(
        ran.keys()
            .all(|(_, task)| finals[task].outcome == Some(right_outcome(&job, *task)))
    );
    let twice = world.records(requester).filter_map(|record| match record {
        Record::Final { tasks, .. } => Some(tasks.len()),
        _ => None,
    });
    assert!(twice.sum::<usize>() > 100, "some were corrected");
    let owed = world.node(slow).owed[&(requester, id)];
    assert_eq!(
        owed,
        Credits(ran.len() as u128 * 125 * crate::world::fuel().0 as u128)
    );
}

// One task state.

pub fn outcome(text: &str) -> Outcome {
    let (stdout, empty) = (Output::of(text.as_bytes()), Output::of(b""));
    Outcome {
        exit: Exit::Code(0),
        fuel: Fuel(7),
        stdout,
        stderr: empty,
        files: empty,
        files_bytes: 0,
    }
}

pub fn lease(number: u8) -> LeaseId {
    LeaseId(Hash([number; 32]))
}

/// Worker `number` takes an assignment under lease `number`.
pub fn sit(ballot: &mut TaskState, number: u8, assigned: Instant, stage: Stage) {
    let seat = Assignment {
        worker: PeerId([number; 32]),
        is_believed: false,
        assigned,
        stage,
        paid: false,
        digest_only: false,
        late: false,
    };
    ballot.assign(lease(number), seat);
}

/// The terms for a task whose outputs are not here yet.
pub fn ask_terms(wanted: usize, now: Instant) -> AskTerms {
    AskTerms {
        wanted,
        is_here: false,
        now,
    }
}

/// A task state whose assignments are in these stages. Assignment `n`, from 1 on, belongs to worker
/// `n` under lease `n`, since second `n`.
fn ballot(stages: &[Stage]) -> TaskState {
    let mut ballot = TaskState::default();
    for (number, stage) in (1..).zip(stages) {
        let assigned = Instant(u64::from(number) * 1_000_000);
        sit(&mut ballot, number, assigned, stage.clone());
    }
    ballot
}

/// The same after our own run and after a decision, each if it has an outcome.
fn judged(stages: &[Stage], own: Option<Outcome>, decided: Option<Outcome>) -> TaskState {
    let mut ballot = ballot(stages);
    if let Some(own) = own {
        ballot.on_own_outcome(own, Vec::new());
    }
    if let Some(decided) = decided {
        ballot.decide(decided);
    }
    ballot
}

pub fn change_seat(ballot: &mut TaskState, number: u8, change: impl FnOnce(&mut Assignment)) {
    let mut seat = ballot.leave(&lease(number)).unwrap();
    change(&mut seat);
    ballot.assign(lease(number), seat);
}

pub fn claimed(outcome: Outcome) -> Stage {
    Stage::Claimed(ClaimId::default(), outcome)
}

const RUNNING: Stage = Stage::Running;
const BOUND: Stage = Stage::Committed(Hash([7; 32]));
const ASKED: Stage = Stage::Asked(Hash([7; 32]), Instant(0));

#[test]
fn every_ballot_leads_to_its_step() {
    let (right, wrong) = (outcome("right"), outcome("wrong"));
    let says = |text| claimed(outcome(text));
    let two = Rule::replicas(2);
    let rows: [(&[Stage], Step); 11] = [
        (&[], Step::Assign),
        (&[RUNNING], Step::Assign),
        (&[RUNNING, RUNNING], Step::Wait),
        (&[BOUND, RUNNING], Step::Wait),
        (&[BOUND, BOUND], Step::Reveal(vec![lease(1), lease(2)])),
        (&[ASKED, says("right"), BOUND], Step::Reveal(vec![lease(3)])),
        (&[ASKED], Step::Wait),
        (&[says("right"), says("wrong"), ASKED], Step::Wait),
        (&[says("right"), RUNNING], Step::Wait),
        (
            &[says("right"), says("right"), RUNNING],
            Step::Decide(right),
        ),
        (&[says("right"), RUNNING, says("wrong")], Step::RunHere),
    ];
    for (stages, step) in rows {
        assert_eq!(two.step(&ballot(stages)), step, "{stages:?}");
    }
    let confirms = Rule::of(Policy::Audited(Target::default()), Regime::Small);
    assert_eq!(
        confirms.step(&ballot(&[says("right")])),
        Step::RunHere,
        "one claim is confirmed"
    );
    for (own, decided, step) in [
        (None, Some(right), Step::Wait),
        (None, Some(wrong), Step::RunHere),
        (Some(right), None, Step::Decide(right)),
        (Some(right), Some(wrong), Step::Decide(right)),
        (Some(right), Some(right), Step::Wait),
    ] {
        let mut ballot = judged(&[says("right"), says("right")], own, decided);
        if let Some(decided) = decided {
            ballot.settle(decided);
        }
        assert_eq!(two.step(&ballot), step, "{own:?} {decided:?}");
    }
}

#[test]
fn the_requester_need_not_wait_for_outputs_that_it_can_compute() {
    let right = outcome("right");
    let mut ballot = judged(&[claimed(right)], None, Some(right));
    let one = Rule::replicas(1);
    assert!(ballot.awaits_result() && one.step(&ballot) == Step::Wait);
    ballot.take_here();
    assert_eq!(one.step(&ballot), Step::RunHere);
    ballot.on_own_outcome(right, Vec::new());
    assert_eq!(one.step(&ballot), Step::Decide(right));
}

#[test]
fn a_claim_of_a_member_decides_unless_somebody_contradicts_it() {
    let (right, wrong) = (outcome("right"), outcome("wrong"));
    let two = Rule::replicas(2);
    let of_member = |stages: &[Stage]| {
        let mut ballot = ballot(stages);
        change_seat(&mut ballot, 1, |seat| seat.is_believed = true);
        ballot
    };
    let rows: [(&[Stage], Step); 6] = [
        (&[RUNNING], Step::Wait),
        (&[RUNNING, BOUND], Step::Wait),
        (&[claimed(right)], Step::Decide(right)),
        (&[claimed(right), BOUND], Step::Decide(right)),
        (&[claimed(right), RUNNING], Step::Decide(right)),
        (&[claimed(right), claimed(wrong)], Step::RunHere),
    ];
    for (stages, step) in rows {
        assert_eq!(two.step(&of_member(stages)), step, "{stages:?}");
    }
    let mut ballot = of_member(&[RUNNING, claimed(right)]);
    assert_eq!(
        ballot.commit(lease(1), Hash([7; 32])),
        Committing::Known,
        "it is not asked to commit"
    );
    assert!(ballot.delivery(&right).is_some());
    assert_eq!(claim(&mut ballot, right, None), Ok(()));
    assert_eq!(ballot.delivery(&right), None, "so nobody audits the result");
    ballot.take_here();
    assert_eq!(
        two.step(&ballot),
        Step::Decide(right),
        "this device need not finish its own run"
    );
}

#[test]
fn every_ballot_of_an_audit_leads_to_its_step() {
    let (right, wrong) = (outcome("right"), outcome("wrong"));
    let says = |text| claimed(outcome(text));
    let (by_others, here, agreed) = ((false, false), (true, false), (false, true));
    let rows: [(_, Option<Outcome>, &[Stage], Step); 13] = [
        (by_others, None, &[], Step::Assign),
        (by_others, None, &[RUNNING], Step::Wait),
        (by_others, None, &[BOUND], Step::Reveal(vec![lease(1)])),
        (by_others, None, &[says("right")], Step::Agree),
        (
            by_others,
            None,
            &[says("right"), says("wrong")],
            Step::RunHere,
        ),
        (here, None, &[], Step::RunHere),
        (here, Some(right), &[], Step::Decide(right)),
        (by_others, Some(wrong), &[], Step::Decide(wrong)),
        (agreed, None, &[], Step::Wait),
        (agreed, None, &[says("right")], Step::Wait),
        (agreed, None, &[says("right"), says("wrong")], Step::RunHere),
        (agreed, Some(right), &[], Step::Wait),
        (agreed, Some(wrong), &[], Step::Decide(wrong)),
    ];
    for ((here, agreed), own, stages, step) in rows {
        let owner = PeerId([99; 32]);
        let since = Instant::default();
        let audit = Audit {
            method: Method::Rerun,
            window: Default::default(),
            owner,
            outcome: right,
            own: here,
            checkers: None,
            is_delegated: false,
            saboteurs: Default::default(),
            failed_check: false,
            agreed,
            since,
        };
        let mut ballot = judged(stages, own, None);
        ballot.begin_audit(audit);
        ballot.draw(lease(1));
        assert_eq!(
            Rule::replicas(1).step(&ballot),
            step,
            "{here} {agreed} {own:?} {stages:?}"
        );
    }
}

#[test]
fn a_late_commitment_is_revealed_even_after_the_decision() {
    let mut ballot = ballot(&[BOUND]);
    assert_eq!(
        Rule::replicas(3).step(&ballot),
        Step::Assign,
        "one of three is not enough to ask"
    );
    ballot.on_own_outcome(outcome("right"), Vec::new());
    ballot.decide(outcome("right"));
    assert_eq!(
        Rule::replicas(3).step(&ballot),
        Step::Reveal(vec![lease(1)])
    );
}

#[test]
fn a_commitment_after_a_reveal_does_not_count_towards_the_quorum() {
    let (two, right) = (Rule::replicas(2), outcome("right"));
    let terms = ask_terms(2, Instant(0));
    let mut ballot = ballot(&[BOUND, BOUND, RUNNING]);
    ballot.ask(&[lease(1), lease(2)], &terms);
    ballot.leave(&lease(2));
    assert_eq!(
        two.step(&ballot),
        Step::Wait,
        "the first worker has not claimed yet"
    );
    change_seat(&mut ballot, 1, |seat| seat.stage = claimed(right));
    assert_eq!(
        two.step(&ballot),
        Step::RunHere,
        "every other worker may have seen it"
    );

    assert_eq!(ballot.commit(lease(3), Hash([7; 32])), Committing::Taken);
    assert_eq!(
        two.step(&ballot),
        Step::Reveal(vec![lease(3)]),
        "its claim is still accepted"
    );
    change_seat(&mut ballot, 3, |seat| seat.stage = claimed(right));
    assert_eq!(
        two.step(&ballot),
        Step::RunHere,
        "two claims, one of them late"
    );
    let mut unable = ballot.clone();
    unable.count_late_assignments();
    assert_eq!(
        two.step(&unable),
        Step::Decide(right),
        "a requester that cannot run it has no other choice"
    );
    ballot.on_own_outcome(right, Vec::new());
    assert_eq!(two.step(&ballot), Step::Decide(right));
}

#[test]
fn a_requested_claim_that_never_arrived_may_have_been_copied() {
    let terms = ask_terms(2, Instant(0));
    let mut ballot = ballot(&[BOUND, BOUND]);
    ballot.ask(&[lease(1), lease(2)], &terms);
    ballot.leave(&lease(1));
    ballot.leave(&lease(2));
    assert_eq!(
        Rule::replicas(2).step(&ballot),
        Step::RunHere,
        "a claim that did not arrive may have been read on its way"
    );
}

#[test]
fn one_seat_alone_has_nothing_to_hide() {
    assert!(!Rule::replicas(1).commits_first && Rule::replicas(2).commits_first);
}

/// A claim of assignment 1 on task 5 of the default job.
fn claim(ballot: &mut TaskState, outcome: Outcome, salt: Option<Hash>) -> Result<(), ClaimError> {
    let row = Claimed {
        task: 5,
        input: None,
        outcome,
        salt,
    };
    let terms = ClaimTerms {
        input: None,
        commits_first: salt.is_some(),
    };
    let (job, claim) = (JobId::default(), ClaimId::default());
    ballot.claim(&job, lease(1), claim, &row, &terms)
}

#[test]
fn a_claim_cannot_be_changed() {
    let mut ballot = ballot(&[RUNNING]);
    assert_eq!(claim(&mut ballot, outcome("this"), None), Ok(()));
    assert_eq!(
        claim(&mut ballot, outcome("this"), None),
        Err(ClaimError::NotDue),
        "a repeated claim changes nothing"
    );
    assert_eq!(
        claim(&mut ballot, outcome("that"), None),
        Err(ClaimError::Equivocates)
    );
}

#[test]
fn a_claim_must_match_its_commitment() {
    let (salt, outcome) = (Hash([3; 32]), outcome("right"));
    let bound = commitment(&salt, &JobId::default(), &PeerId([1; 32]), 5, &outcome);
    let mut ballot = ballot(&[RUNNING, BOUND]);
    assert_eq!(
        claim(&mut ballot, outcome, Some(salt)),
        Err(ClaimError::NotDue),
        "there is no commitment"
    );
    assert_eq!(ballot.commit(lease(1), bound), Committing::Taken);
    assert_eq!(
        claim(&mut ballot, outcome, Some(salt)),
        Err(ClaimError::NotDue),
        "nobody has asked"
    );
    ballot.ask(&[lease(1)], &ask_terms(2, Instant(8)));
    assert_eq!(ballot.commit(lease(1), bound), Committing::Known);
    assert_eq!(ballot.commit(lease(1), salt), Committing::Equivocates);
    assert_eq!(
        claim(&mut ballot, outcome, Some(Hash([4; 32]))),
        Err(ClaimError::NotAsCommitted)
    );
    assert_eq!(claim(&mut ballot, outcome, Some(salt)), Ok(()));
    assert_eq!(
        ballot.assignments()[&lease(2)].stage,
        BOUND,
        "other seats are not affected"
    );
}

#[test]
fn claims_are_grouped_by_outcome() {
    let (right, wrong) = (outcome("right"), outcome("wrong"));
    let mut ballot = ballot(&[claimed(wrong), claimed(right), RUNNING, claimed(right)]);
    let [first, second, fourth] = [1, 2, 4].map(|number| (lease(number), PeerId([number; 32])));
    assert_eq!(
        ballot.dissenters(&right),
        [(lease(1), ClaimId::default(), wrong)]
    );
    assert_eq!(
        (ballot.agreeing(&right), ballot.agreeing(&wrong)),
        (vec![second, fourth], vec![first])
    );
    let delivery = |(lease, worker)| Some((lease, worker, ClaimId::default()));
    assert_eq!(
        ballot.delivery(&right),
        delivery(second),
        "the first that states it"
    );
    assert_eq!(ballot.delivery(&wrong), delivery(first));
    assert_eq!(ballot.running_since(), Some(Instant(3_000_000)));
    ballot.on_own_outcome(right, Vec::new());
    assert_eq!(ballot.delivery(&right), None, "our own run has decided it");
}

#[test]
fn a_dispute_needs_two_different_claims() {
    let (right, wrong) = (outcome("right"), outcome("wrong"));
    let of = |claims: &[Stage], decided| judged(claims, None, decided).is_disputed();
    assert!(!of(&[RUNNING], None) && !of(&[claimed(right), RUNNING, claimed(right)], Some(right)));
    assert!(of(&[claimed(right), claimed(wrong)], None) && of(&[claimed(wrong)], Some(right)));
}

#[test]
fn every_agreeing_worker_is_heard_and_paid_once() {
    let (right, wrong) = (outcome("right"), outcome("wrong"));
    let mut ballot = ballot(&[claimed(right), claimed(wrong), RUNNING]);
    assert_eq!(ballot.pay(), [], "nothing is decided");
    assert!(ballot.is_open());
    ballot.decide(right);
    assert_eq!(ballot.pay(), [(lease(1), right)]);
    assert!(ballot.is_open(), "one is still at work");
    change_seat(&mut ballot, 3, |seat| seat.stage = claimed(right));
    assert!(ballot.is_open(), "it is not paid yet");
    assert_eq!(
        ballot.pay(),
        [(lease(3), right)],
        "the first was paid before"
    );
    assert!(
        !ballot.is_open(),
        "a worker with another outcome is owed nothing"
    );
    ballot.queue_own_run();
    assert!(ballot.is_open());
}

#[test]
fn only_small_outputs_that_the_claim_names_are_kept() {
    let mut ballot = TaskState::default();
    let [small, other] = [b"small", b"other"].map(|text| Bytes(text.to_vec()));
    let attached = [&small, &other]
        .map(|bytes| (BlobId::of(bytes), bytes.clone()))
        .into();
    let mut outcome = outcome("small");
    outcome.stderr = Output {
        len: limits::INLINE_BYTES_MAX as u64 + 1,
        ..Output::of(b"other")
    };
    ballot.keep_inline(&outcome, &attached);
    let kept = [&small, &other].map(|bytes| ballot.inline(&BlobId::of(bytes)));
    assert_eq!(kept, [Some(&small), None]);
}
