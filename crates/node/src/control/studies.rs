//! The requests about studies.

use super::{ControlServer, server::in_pieces};
use crate::{services::studies::folder::StudyFolder, views};
use pocketmesh_api::{
    Answer, Api, Chunks, Code, Failure,
    study::{FETCH_TERMS, FetchTerms, GET_STUDIES, RUN_STUDY, Studies},
};
use pocketmesh_study::{Invitation, holder};
use pocketmesh_types::StudyId;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// The time for a researcher behind a router to be reached.
const REACH_WITHIN: Duration = Duration::from_secs(15);

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_STUDIES, server, show);
    api.on(RUN_STUDY, server, run);
    api.on(FETCH_TERMS, server, terms);
}

async fn show(server: &ControlServer, (): ()) -> Answer<Studies> {
    server
        .with_driver(|it| Arc::clone(&it.studies().own))
        .await?
        .scan()
        .await;
    let register = StudyFolder::of(server.home().dir())
        .register()
        .map_err(Failure::internal)?;
    server
        .with_driver(move |driver| views::studies::all(driver, &register))
        .await
}

async fn run(server: &ControlServer, id: StudyId) -> Answer<()> {
    let own = server
        .with_driver(|it| Arc::clone(&it.studies().own))
        .await?;
    own.scan().await;
    own.run(id).then_some(()).ok_or_else(|| {
        Failure::new(
            Code::NotFound,
            "there is no such study: see `pocketmesh study status`",
        )
    })
}

async fn terms(server: &ControlServer, request: FetchTerms) -> Answer<Chunks> {
    let invitation =
        Invitation::try_from(request.invitation).map_err(|why| Failure::new(Code::Invalid, why))?;
    if invitation.researcher == server.network.peer_id() {
        return Err(Failure::new(
            Code::Invalid,
            "this is your own study: join it from another device, or with another --data-dir",
        ));
    }
    let host = server
        .with_driver(|it| Arc::clone(&it.studies().host))
        .await?;
    let deadline = Instant::now() + REACH_WITHIN;
    loop {
        server.go_online().await?;
        match holder::fetch_terms(&*host, &invitation).await {
            Ok(Some(text)) => return Ok(in_pieces(text.into())),
            Ok(None) => {
                return Err(Failure::new(
                    Code::NotFound,
                    "that study is over, or the code is wrong: ask the researcher for a new one",
                ));
            }
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(500)).await,
            Err(error) => {
                return Err(Failure::new(
                    Code::Unreachable,
                    format!(
                        "the researcher cannot be reached ({error}): ask whether their daemon runs"
                    ),
                ));
            }
        }
    }
}
