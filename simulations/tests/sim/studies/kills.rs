//! A holder that is killed at each of its records, and a coordinator that asks again and again.

use super::hosts::{DATA, RESEARCHER, Rig, Streams, key, model};
use pocketmesh_protocol::{Effect, Record, services::studies::Input};
use pocketmesh_study::{
    Host,
    holder::Stage,
    masks::{Advert, ByHolder},
    message::{Call, Channel, Hello, Purpose, SHORT_BYTES_MAX},
};
use pocketmesh_types::{
    Bytes, Instant,
    study::{Denial, Rho, Spending},
};
use pocketmesh_wire::Signer;
use std::{io, sync::Arc};

/// Of the five of the study.
const ROUNDS_IN_BUDGET: u32 = 3;

/// Drops the streams that ask to resume, so that the holder gives up its round.
async fn next_greeting(streams: &mut Streams) -> Channel {
    loop {
        let mut channel = Channel::new(Box::new(streams.recv().await.expect("a stream").1));
        let hello: Hello = channel.receive(SHORT_BYTES_MAX).await.expect("a hello");
        if !matches!(hello.purpose, Purpose::Resume { .. }) {
            return channel;
        }
    }
}

/// Notes the number of each round that is answered.
async fn nag(rig: &Arc<Rig>, mut streams: Streams, answers: &mut Vec<u32>) {
    let terms = rig.terms();
    for number in [0, 1, 1, 1, 6, 2, 1, 2, 2, 3, 3, 3, 4, 4, 5, 5] {
        let mut channel = next_greeting(&mut streams).await;
        let round = async {
            channel
                .send(&Call::Round {
                    number,
                    model: vec![0; 4 * terms.vector_len()].into(),
                })
                .await?;
            channel.receive::<Advert>(SHORT_BYTES_MAX).await?;
            channel.send(&ByHolder::new()).await?;
            let began = tokio::time::Instant::now();
            channel.receive::<Bytes>(SHORT_BYTES_MAX).await?;
            assert_eq!(began.elapsed(), terms.round_time());
            answers.push(number);
            rig.host(RESEARCHER)
                .pay(rig.invitation.study, key(0).peer(), terms.price)
                .await;
            channel.send(&[0]).await
        };
        let _: io::Result<()> = round.await;
    }
}

/// The checker: no round is answered twice, or charged twice, or answered without its charge.
async fn play(kill_at: i32, forgets: fn(&Record) -> bool) -> Result<(), Vec<u32>> {
    let mut terms = model(5, "plain");
    terms["epsilon"] = 2.into();
    let (rig, streams) = Rig::new(&terms);
    let budget = Rho(u64::from(ROUNDS_IN_BUDGET) * rig.terms().mechanism().cost.0);
    let part = || rig.participant(0, "x,y,class\n1,2,0\n", budget);
    *rig.fuse.lock() = kill_at;
    let life = async {
        tokio::select! {
            () = part().run() => panic!("it was not killed"),
            () = rig.killed.notified() => rig.restart(0, forgets),
        }
        let part = part();
        let status = part.status.subscribe();
        part.run().await;
        assert_eq!(status.borrow().stage, Stage::Spent);
    };
    let mut answers = Vec::new();
    tokio::select! {
        () = life => {}
        () = nag(&rig, streams, &mut answers) => panic!("it has not ended"),
    }
    rig.restart(0, |_| false);
    rig.assert_no_violation();
    let charged = rig.budgets(0, |it| {
        (it.spent(DATA), it.last_round(DATA, rig.invitation.study))
    });
    let is_once = answers.is_sorted_by(|a, b| a < b) && (2..=3).contains(&answers.len());
    (is_once && charged == (budget, ROUNDS_IN_BUDGET)).ok_or(answers)
}

#[tokio::test(start_paused = true)]
async fn a_kill_at_any_record_brings_no_second_answer_and_no_second_charge() {
    for point in 1..=4 * ROUNDS_IN_BUDGET as i32 {
        assert_eq!(play(point, |_| false).await, Ok(()), "{point}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_planted_loss_of_the_record_shows_as_a_second_answer() {
    assert_eq!(
        play(3, |it| matches!(it, Record::Studies(_))).await,
        Err(vec![1, 1, 2, 3])
    );
}

#[test]
fn a_cost_counts_at_once_but_allows_no_answer_before_it_is_stored() {
    let (rig, _) = Rig::new(&model(1, "plain"));
    let mut world = rig.world.lock();
    let peer = world.core.host_mut(0).peer.as_mut().unwrap();
    let spending = Spending {
        data: DATA,
        budget: Rho(3),
        study: rig.invitation.study,
        researcher: key(1).peer(),
        round: 1,
        cost: Rho(2),
    };
    let effects = peer.handle(
        Instant::default(),
        Input::Spend {
            ticket: 0,
            spending,
        }
        .into(),
    );
    assert!(matches!(effects[..], [Effect::Store { .. }]));
    assert_eq!(
        peer.services().studies.check(&Spending {
            study: Default::default(),
            ..spending
        }),
        Err(Denial::Spent)
    );
}
