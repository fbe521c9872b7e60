//! Requests that list and change the supported projects. specs/protocol/support.md.

use super::{ControlServer, config::failure_of};
use crate::views::support;
use pocketmesh_api::{
    Answer, Api,
    support::{END_SUPPORT, GET_SUPPORT, Project, SET_SUPPORT, Support},
};
use pocketmesh_home as home;
use pocketmesh_types::PeerId;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_SUPPORT, server, list);
    api.on(SET_SUPPORT, server, set);
    api.on(END_SUPPORT, server, end);
}

async fn list(server: &ControlServer, (): ()) -> Answer<Support> {
    let home = server.home().clone();
    let gifts = server
        .with_driver(|driver| support::gifts(driver.peer().settlement().accounts()))
        .await?;
    Ok(Support {
        gifts,
        ..support::settings(&home)
    })
}

async fn set(server: &ControlServer, wanted: Project) -> Answer<Support> {
    let support = home::Support {
        project: wanted.project,
        share: wanted.share,
        long_tasks: wanted.long_tasks,
    };
    server.home().set_support(support).map_err(failure_of)?;
    // Otherwise the event loop would notice the change only at its next check.
    server.check_rules(None).await?;
    list(server, ()).await
}

async fn end(server: &ControlServer, project: PeerId) -> Answer<Support> {
    let nothing = Project {
        project,
        share: 0,
        long_tasks: false,
    };
    set(server, nothing).await
}
