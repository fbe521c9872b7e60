//! A holder whose budget has no room for a round.

use super::hosts::{RESEARCHER, Rig, Streams, key};
use pocketmesh_study::{
    coordinator::{self, Study},
    holder::{Data, Participant, Stage},
};
use pocketmesh_types::{PeerId, study::Rho};
use pocketmesh_wire::Signer;
use serde_json::json;
use std::{collections::BTreeSet, io, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

const HOUR: Duration = Duration::from_secs(3600);

/// A study of one holder, who has no budget so far.
fn spent_holder() -> (Arc<Rig>, Streams, Participant, watch::Sender<Data>) {
    let terms = json!({ "holders": 1, "min_holders": 1, "aggregate": "plain", "epsilon": 1 });
    let (rig, streams) = Rig::new(&terms);
    let mut participant = rig.participant(0, "x\n1\n", Rho(0));
    let owner = watch::Sender::new(participant.data.borrow().clone());
    participant.data = owner.subscribe();
    (rig, streams, participant, owner)
}

async fn serve_next(study: &Arc<Study>, streams: &mut Streams) -> io::Result<()> {
    let (who, stream) = timeout(HOUR, streams.recv()).await?.expect("a stream");
    let find = |_| Some(Arc::clone(study));
    coordinator::serve(find, key(who).peer(), Box::new(stream)).await
}

/// The holders that are spent, as the researcher knows them after a restart.
fn saved(rig: &Rig) -> io::Result<BTreeSet<PeerId>> {
    let study = Study::open(rig.folder.path().join("study"))?;
    Ok(study.progress().spent)
}

#[tokio::test(start_paused = true)]
async fn a_researcher_that_was_off_hears_of_it_once_and_remembers() -> io::Result<()> {
    let (rig, mut streams, participant, owner) = spent_holder();
    let study = rig.study(None);
    *rig.outage_ends.lock() = Instant::now() + HOUR / 2;
    let _holder = JoinSet::from_iter([participant.run()]);
    serve_next(&study, &mut streams).await?;
    assert_eq!(saved(&rig)?, [key(0).peer()].into());

    owner.send_modify(|data| data.budget = Rho(1));
    sleep(HOUR).await;
    assert!(streams.is_empty());

    // A new study in the same folder inherits nothing.
    assert!(rig.study(None).progress().spent.is_empty());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_budget_that_is_raised_while_the_holder_reports_brings_it_back() -> io::Result<()> {
    let (rig, mut streams, participant, owner) = spent_holder();
    let study = rig.study(None);
    let mut status = participant.status.subscribe();
    let _holder = JoinSet::from_iter([participant.run()]);
    let spent = status.wait_for(|it| it.stage == Stage::Spent).await;
    drop(spent.expect("it runs"));
    owner.send_modify(|data| data.budget = rig.terms().mechanism().cost);

    serve_next(&study, &mut streams).await?;
    serve_next(&study, &mut streams).await?;
    assert!(saved(&rig)?.is_empty());
    let rounds = Arc::clone(&study).run(rig.host(RESEARCHER));
    timeout(HOUR, rounds.expect("its first run")).await?;
    assert_eq!(study.report().rounds[0].holders, 1);
    Ok(())
}
