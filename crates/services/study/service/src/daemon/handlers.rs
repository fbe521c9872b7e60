//! The requests about studies.

use super::{host::Host, state::State, views};
use crate::api::{FETCH_TERMS, FetchTerms, GET_STUDIES, RUN_STUDY, Studies};
use pocketmesh_api::{Answer, Api, Chunks, Code, Failure};
use pocketmesh_host::answers::in_pieces;
use pocketmesh_study::{Invitation, holder};
use pocketmesh_types::StudyId;
use std::{io, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// The time for a researcher behind a router to be reached.
const REACH_WITHIN: Duration = Duration::from_secs(15);

pub(super) fn register(api: &mut Api, state: &Arc<State>) {
    api.on(GET_STUDIES, state, show);
    api.on(RUN_STUDY, state, run);
    api.on(FETCH_TERMS, &state.host, terms);
}

async fn show(state: &State, (): ()) -> Answer<Studies> {
    state.own.scan().await;
    let context = &state.host.context;
    let folder = &state.folder;
    let register = folder.register().map_err(Failure::internal)?;
    let ids = register.data.iter().map(|entry| entry.id);
    let facts = views::Facts {
        unknown: ids.filter(|&id| folder.is_spending_unknown(id)).collect(),
        overlaps: folder.people().overlaps().map_err(Failure::internal)?,
        register,
        own: state.own.all(),
        joined: state.joined.lock().all(),
        network: context.network.clone(),
    };
    context
        .event_loop
        .ask(move |view| views::all(view, &facts))
        .await
}

async fn run(state: &State, id: StudyId) -> Answer<()> {
    state.own.scan().await;
    state.own.run(id).ok_or_else(|| {
        Failure::new(
            Code::NotFound,
            "there is no such study: see `pocketmesh study status`",
        )
    })
}

async fn terms(host: &Host, request: FetchTerms) -> Answer<Chunks> {
    let invitation = Invitation::try_from(request.invitation)
        .map_err(|why| Failure::new(Code::Invalid, why.to_string()))?;
    if invitation.researcher == host.context.me() {
        return Err(Failure::new(
            Code::Invalid,
            "this is your own study: join it from another device, or with another --data-dir",
        ));
    }
    let deadline = Instant::now() + REACH_WITHIN;
    loop {
        host.context.event_loop.go_online().await?;
        match holder::fetch_terms(host, &invitation).await {
            Ok(Some(text)) => return Ok(in_pieces(text.into())),
            Ok(None) => {
                return Err(Failure::new(
                    Code::NotFound,
                    "that study is over, or the code is wrong: ask the researcher for a new one",
                ));
            }
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(Failure::new(Code::Invalid, error.to_string()));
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
