//! An honest coordinator, and holders that vanish or poison.

use super::hosts::{RESEARCHER, Rig, key, model};
use pocketmesh_study::{coordinator, noise::Csprng, report::Outdated, sum::Sum};
use pocketmesh_types::{
    Bytes, Credits,
    study::{Rho, StudyReport},
};
use pocketmesh_wire::{Signer, cbor};
use serde_json::{Value, json};
use std::{collections::BTreeSet, future::pending, io, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream},
    task::JoinSet,
};

/// The messages of a holder in a masked round: hello, advert, envelopes, answer, signature, shares.
const MESSAGES: usize = 6;
const ENVELOPES: usize = 2;
const ANSWER: usize = 3;

#[derive(Clone, Copy)]
enum Fault {
    None,
    /// Before this message, and for ever.
    Closes(usize),
    FallsSilent(usize),
    /// Its envelopes arrive byte by byte, within this time.
    Trickles(Duration),
    /// Its update points the other way, this many times as far.
    Poisons(i64),
}

async fn carry(holder: DuplexStream, coordinator: DuplexStream, fault: Fault) -> io::Result<()> {
    let (mut from_holder, mut to_holder) = tokio::io::split(holder);
    let (mut from_coordinator, mut to_coordinator) = tokio::io::split(coordinator);
    let up = async {
        for step in 0.. {
            let mut message = vec![0; from_holder.read_u32().await? as usize];
            from_holder.read_exact(&mut message).await?;
            match (fault, cbor::decode::<Bytes>(&message, message.len())) {
                (Fault::Closes(at), _) if at == step => break,
                (Fault::FallsSilent(at), _) if at == step => pending().await,
                (Fault::Poisons(factor), Ok(answer)) => {
                    let mut sum = Sum::from_bytes(&answer);
                    sum.0.iter_mut().rev().skip(2).for_each(|it| *it *= -factor);
                    message = cbor::encode(&Bytes(sum.to_bytes()));
                }
                _ => {}
            }
            to_coordinator.write_u32(message.len() as u32).await?;
            if let (Fault::Trickles(time), ENVELOPES) = (fault, step) {
                let mut pace = tokio::time::interval(time / message.len() as u32);
                for byte in message {
                    pace.tick().await;
                    to_coordinator.write_u8(byte).await?;
                }
            } else {
                to_coordinator.write_all(&message).await?;
            }
        }
        Ok(())
    };
    tokio::select! {
        ended = up => ended,
        ended = tokio::io::copy(&mut from_coordinator, &mut to_holder) => ended.map(drop),
    }
}

/// The first holders have these faults. Returns the report, and the rounds that each was paid.
async fn play(terms: &Value, faults: &[Fault], rows: fn(u8) -> String) -> (StudyReport, Vec<u128>) {
    let (rig, mut streams) = Rig::new(terms);
    let test = Some(
        rig.participant(10, &rows(10), Rho(0))
            .data
            .borrow()
            .path
            .clone(),
    );
    let study = rig.study(test);
    let mut tasks = JoinSet::from_iter(
        (0..10).map(|who| rig.participant(who, &rows(who), Rho::UNLIMITED).run()),
    );
    let mut seen = BTreeSet::new();
    let accept = async {
        while let Some((who, stream)) = streams.recv().await {
            let (near, far) = tokio::io::duplex(1 << 20);
            let fault = faults.get(usize::from(who)).copied().unwrap_or(Fault::None);
            if matches!(fault, Fault::Closes(_)) && !seen.insert(who) {
                continue;
            }
            let study = Arc::clone(&study);
            tasks.spawn(async move {
                drop(tokio::join!(
                    carry(stream, near, fault),
                    coordinator::serve(|_| Some(study), key(who).peer(), Box::new(far))
                ))
            });
        }
    };
    tokio::select! {
        () = accept => {}
        () = Arc::clone(&study).run(rig.host(RESEARCHER)).expect("its first run") => {}
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    rig.assert_no_violation();
    let paid = (0..10).map(|who| rig.paid_to(who).0 / Credits::NANO.0 / 5);
    (study.report(), paid.collect())
}

/// Each holder has one bit of the count, which so tells whose rows are in it.
pub fn bits(who: u8) -> String {
    "x\n".to_owned() + &"1\n".repeat(1 << who)
}

/// Three holders vanish, before the messages that are `chosen`.
async fn three_are_gone(chosen: fn([usize; 3]) -> bool) {
    for case in 0..MESSAGES.pow(3) {
        let steps = [0, 1, 2].map(|digit| case / MESSAGES.pow(digit) % MESSAGES);
        if chosen(steps) {
            let faults = [
                Fault::Closes(steps[0]),
                Fault::FallsSilent(steps[1]),
                Fault::Closes(steps[2]),
            ];
            let (report, paid) = play(&json!({}), &faults, bits).await;
            let answers = Vec::from_iter(
                (0..10).map(|who| u128::from(steps.get(who).is_none_or(|&it| it > ANSWER))),
            );
            assert_eq!(
                report.table[0].value,
                answers.iter().rfold(0, |sum, bit| 2 * sum + bit) as f64,
                "{steps:?}"
            );
            assert_eq!(paid, answers, "{steps:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn with_three_of_ten_gone_the_sum_is_exact_and_only_answers_are_paid() {
    three_are_gone(|[a, b, c]| (a == b && b == c) || (a + 1 == b && b + 1 == c)).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "a long form: `just long simulations`"]
async fn the_sum_is_exact_with_three_gone_in_any_phases() {
    three_are_gone(|steps| steps.is_sorted()).await;
}

#[tokio::test(start_paused = true)]
async fn with_four_gone_there_is_no_sum() {
    for step in ANSWER..MESSAGES {
        let (report, _) = play(&json!({}), &[Fault::Closes(step); 4], bits).await;
        assert_eq!(
            report.rounds[0].failure.as_deref(),
            Some("too few holders are left")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_waits_for_a_slow_line_but_not_for_ever() {
    let faults = [20, 600].map(|seconds| Fault::Trickles(Duration::from_secs(seconds)));
    let (report, _) = play(&json!({}), &faults, bits).await;
    assert_eq!(report.table[0].value, f64::from(0b11_1111_1101));
}

fn quadrants(who: u8) -> String {
    let mut rng = Csprng::from_seed([who; 32]);
    let points = (0..1000).map(|_| [rng.below(100), rng.below(100)]);
    "x,y,class\n".to_owned()
        + &String::from_iter(points.map(|[x, y]| format!("{x},{y},{}\n", x / 50 * 2 + y / 50)))
}

#[tokio::test(start_paused = true)]
async fn two_poisoners_of_ten_ruin_the_mean_but_not_the_robust_rule() {
    two_poison(&[10]).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "a long form: `just long simulations`"]
async fn the_robust_rule_also_withstands_weak_and_strong_poison() {
    two_poison(&[1, 1000]).await;
}

async fn two_poison(factors: &[i64]) {
    let accuracy = async |rule, fault| {
        let (report, paid) = play(&model(20, rule), &[fault; 2], quadrants).await;
        assert_eq!(paid, [20; 10]);
        // Holders shuffle their rows without a seed, and single rounds differ by 0.02.
        report.rounds[10..]
            .iter()
            .filter_map(|it| it.score)
            .sum::<f64>()
            / 10.0
    };
    let clean = accuracy("plain", Fault::None).await;
    assert!(
        clean > 0.95 && accuracy("plain", Fault::Poisons(10)).await < 0.6,
        "{clean}"
    );
    for &factor in factors {
        let robust = accuracy("robust", Fault::Poisons(factor)).await;
        println!("{clean:.3} without poison, {robust:.3} with {factor} times the update");
        assert!(robust >= clean - 0.03);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stored_study_whose_result_may_be_wrong_opens_and_gets_no_further_round() {
    const DOUBT: &str = "the result may be wrong, because a holder's older release can misread x";
    let kind = json!({ "number": { "min": 0, "max": 1 } });
    let column = json!({ "name": "x", "kind": kind, "role": "counted", "is_delicate": true });
    let edits: [fn(&mut Value); 2] = [
        |state| state["is_basic"] = true.into(),
        |state| state["report"]["warnings"] = json!([DOUBT]),
    ];
    for edit in edits {
        let (rig, _streams) = Rig::new(&json!({ "columns": [column] }));
        let mut state = json!(rig.study(None).learner());
        edit(&mut state);
        let folder = rig.folder.path().join("study");
        std::fs::write(folder.join("state.json"), state.to_string()).expect("room");
        let study = Arc::new(coordinator::Study::open(folder).expect("a sound study"));
        let run = Arc::clone(&study).run(rig.host(RESEARCHER));
        let ended = tokio::time::timeout(Duration::from_secs(60), run.expect("its first run"));
        ended.await.expect("it waits for no holder");
        assert_eq!(study.progress().trouble, Some(Outdated.to_string()));
    }
}
