//! The requests for the members of the mesh. specs/protocol/membership.md.

use super::{
    invite::{exchange_replies, invite},
    server::ControlServer,
};
use crate::{
    control::invite::command_mesh,
    views::{health, members},
};
use pocketmesh_api::mesh::{
    CHANGE_MESH, EXCHANGE_REPLIES, GET_MESH, GET_NAMES, INVITE, MemberNames, Mesh, MeshChange,
};
use pocketmesh_api::{Answer, Api};
use pocketmesh_home::in_ascii;
use pocketmesh_host::answers::stopping;
use pocketmesh_protocol::membership::Command;
use std::{sync::Arc, time::Duration};

/// How long a list of members waits for what the neighbours have seen.
const SURVEY_WITHIN: Duration = Duration::from_secs(2);
/// How long it then waits for ways to the members that are online, and to how many.
const REACHED_WITHIN: Duration = Duration::from_secs(4);
const REACHED_MAX: usize = 32;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_MESH, server, mesh);
    api.on(CHANGE_MESH, server, change_mesh);
    api.on(GET_NAMES, server, names);
    api.on(INVITE, server, invite);
    api.on(EXCHANGE_REPLIES, server, exchange_replies);
}

async fn mesh(server: &ControlServer, (): ()) -> Answer<Mesh> {
    survey(server).await;
    try_paths(server).await?;
    let neighbours = server.network.peers().await.map_err(|_| stopping())?;
    server
        .with_driver(|driver| {
            members::mesh(driver.peer(), driver.config(), driver.network(), neighbours)
        })
        .await
}

async fn change_mesh(server: &ControlServer, change: MeshChange) -> Answer<Mesh> {
    let command = match change {
        MeshChange::Remove(member) => Command::Remove(in_ascii(&member)),
        MeshChange::Withdraw(owner) => Command::Withdraw(in_ascii(&owner)),
        MeshChange::Admit(device) => Command::Admit(in_ascii(&device)),
        MeshChange::Disown(member) => Command::Disown(in_ascii(&member)),
        MeshChange::Appoint(member) => Command::Appoint {
            member: in_ascii(&member),
            is_deputy: true,
        },
        MeshChange::Dismiss(member) => Command::Appoint {
            member: in_ascii(&member),
            is_deputy: false,
        },
    };
    server.go_online().await?;
    // The answers follow the statements that the neighbours have for us.
    survey(server).await;
    command_mesh(server, command).await?;
    mesh(server, ()).await
}

async fn survey(server: &ControlServer) {
    // Without answers, this device has what it has seen itself.
    let _ = tokio::time::timeout(SURVEY_WITHIN, server.command(Command::Survey)).await;
}

/// Dials the members that only our neighbours are connected to, so that the list can say which of
/// them cannot be reached.
async fn try_paths(server: &ControlServer) -> Answer<()> {
    let unreached = server.with_driver(|it| health::unreached(it.peer(), it.network()));
    let network = &server.network;
    let attempts = unreached
        .await?
        .into_iter()
        .take(REACHED_MAX)
        .map(|member| async move {
            network.reach(member, Vec::new()).await.is_ok() && network.reached(member).await
        });
    // A dial that takes longer shows in the next list.
    let _ = tokio::time::timeout(REACHED_WITHIN, futures::future::join_all(attempts)).await;
    Ok(())
}

async fn names(server: &ControlServer, (): ()) -> Answer<MemberNames> {
    server
        .with_driver(|driver| members::names(driver.peer()))
        .await
}
