//! A masked round of three, which needs all of them, and one whose stream breaks or who restarts.

use super::{
    dropouts::bits,
    hosts::{DATA, RESEARCHER, Rig, Streams, key},
};
use pocketmesh_study::{
    coordinator::{self, Study},
    masks::{Advert, ByHolder},
    message::{Call, Channel, Hello, Purpose, SHORT_BYTES_MAX},
};
use pocketmesh_types::{Bytes, Credits, study::Rho};
use pocketmesh_wire::Signer;
use serde_json::json;
use std::{future::pending, io, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream},
    task::JoinSet,
    time::{Instant, sleep},
};

/// The messages of a masked round after the hello. The coordinator has the even ones.
const MESSAGES: usize = 11;
/// The coordinator's message after which budgets are spent.
const ENVELOPES: usize = 4;
const OUTAGE: Duration = Duration::from_secs(120);

/// Where the first stream of holder 0 ends.
#[derive(Debug, Clone, Copy)]
struct Cut {
    message: usize,
    /// The bytes of that message that still arrive, with its header.
    bytes: usize,
    event: Event,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Event {
    /// Only the holder notices.
    NewAddress,
    Outage,
    Restart,
}

async fn pass(from: &mut DuplexStream, to: &mut DuplexStream, bytes_max: usize) -> io::Result<()> {
    let len = from.read_u32().await?;
    let mut frame = len.to_be_bytes().to_vec();
    from.take(len.into()).read_to_end(&mut frame).await?;
    frame.truncate(bytes_max);
    to.write_all(&frame).await
}

async fn carry(
    rig: Arc<Rig>,
    mut holder: DuplexStream,
    mut researcher: DuplexStream,
    cut: Cut,
) -> io::Result<()> {
    pass(&mut holder, &mut researcher, usize::MAX).await?;
    for message in 0..=cut.message {
        let bytes = if message == cut.message {
            cut.bytes
        } else {
            usize::MAX
        };
        match message % 2 {
            0 => pass(&mut researcher, &mut holder, bytes).await?,
            _ => pass(&mut holder, &mut researcher, bytes).await?,
        }
    }
    drop(holder);
    match cut.event {
        Event::NewAddress => pending().await,
        Event::Outage => *rig.outage_ends.lock() = Instant::now() + OUTAGE,
        Event::Restart => {
            // Time passes only when the holder has done all that it can.
            sleep(Duration::from_millis(100)).await;
            rig.killed.notify_one();
        }
    }
    Ok(())
}

async fn accept(rig: Arc<Rig>, study: Arc<Study>, mut streams: Streams, cut: Cut) {
    let mut tasks = JoinSet::new();
    let mut cut = Some(cut);
    while let Some((who, mut stream)) = streams.recv().await {
        if let Some(cut) = cut.take_if(|_| who == 0) {
            let (near, far) = tokio::io::duplex(1 << 20);
            tasks.spawn(carry(Arc::clone(&rig), stream, near, cut));
            stream = far;
        }
        let study = Arc::clone(&study);
        tasks.spawn(coordinator::serve(
            move |_| Some(study),
            key(who).peer(),
            Box::new(stream),
        ));
    }
}

async fn live(rig: Arc<Rig>, who: u8) {
    loop {
        tokio::select! {
            () = rig.participant(who, &bits(who), Rho::UNLIMITED).run() => return,
            () = rig.killed.notified(), if who == 0 => rig.restart(0, |_| false),
        }
    }
}

/// Checks that the round has all rows soon, and that each holder has spent and earned it once.
async fn play(cut: Cut) {
    // The noise has a standard deviation of 0.2, and the count is only checked for left-over masks.
    let (rig, streams) = Rig::new(&json!({ "holders": 3, "min_holders": 3, "epsilon": 100 }));
    let study = rig.study(None);
    let began = Instant::now();
    let holders = JoinSet::from_iter((0..3).map(|who| live(Arc::clone(&rig), who)));
    let _accept = JoinSet::from_iter([accept(Arc::clone(&rig), Arc::clone(&study), streams, cut)]);
    Arc::clone(&study)
        .run(rig.host(RESEARCHER))
        .expect("its first run")
        .await;
    let away = OUTAGE * u32::from(cut.event == Event::Outage);
    assert!(
        began.elapsed() < away + rig.terms().round_time() + Duration::from_secs(15),
        "{cut:?}"
    );
    holders.join_all().await;

    let report = study.report();
    assert_eq!(report.rounds[0].failure, None, "{cut:?}");
    assert!((report.table[0].value - 7.0).abs() < 5.0, "{cut:?}");
    for who in 0..3 {
        let spent = rig.budgets(who, |it| it.spent(DATA));
        assert_eq!(spent, rig.terms().mechanism().cost, "{cut:?}");
        assert_eq!(rig.paid_to(who).0, 5 * Credits::NANO.0, "{cut:?}");
    }
    rig.assert_no_violation();
}

#[tokio::test(start_paused = true)]
async fn a_round_outlasts_a_break_at_any_message() {
    for event in [Event::NewAddress, Event::Outage, Event::Restart] {
        for message in 0..MESSAGES {
            for bytes in [0, 7] {
                play(Cut {
                    message,
                    bytes,
                    event,
                })
                .await;
            }
        }
        // The holder is at work then.
        play(Cut {
            message: ENVELOPES,
            bytes: usize::MAX,
            event,
        })
        .await;
    }
}

async fn greeted(streams: &mut Streams) -> io::Result<(Channel, Purpose)> {
    let mut channel = Channel::new(Box::new(streams.recv().await.expect("a stream").1));
    let hello: Hello = channel.receive(SHORT_BYTES_MAX).await?;
    Ok((channel, hello.purpose))
}

#[tokio::test(start_paused = true)]
async fn a_coordinator_that_denies_an_answer_gets_the_same_noise_again() -> io::Result<()> {
    let (rig, mut streams) = Rig::new(&json!({ "aggregate": "plain", "epsilon": 1 }));
    let _holder = JoinSet::from_iter([live(Arc::clone(&rig), 0)]);
    let (mut first, _) = greeted(&mut streams).await?;
    let model = vec![0; 4 * rig.terms().vector_len()].into();
    first.send(&Call::Round { number: 1, model }).await?;
    let advert: Advert = first.receive(SHORT_BYTES_MAX).await?;
    first.send(&ByHolder::new()).await?;
    let answer: Bytes = first.receive(SHORT_BYTES_MAX).await?;

    rig.killed.notify_one();
    let (mut second, purpose) = greeted(&mut streams).await?;
    assert!(matches!(purpose, Purpose::Resume { .. }));
    let received = 4 + pocketmesh_wire::cbor::encode(&advert).len() as u64;
    second.send(&Call::Resume { received }).await?;
    assert_eq!(second.receive::<Bytes>(SHORT_BYTES_MAX).await?, answer);
    Ok(())
}
