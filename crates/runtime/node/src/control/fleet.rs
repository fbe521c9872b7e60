//! The owner's view of the fleet. specs/protocol/fleet.md.

use super::server::ControlServer;
use crate::driver::{Driver, Request};
use pocketmesh_api::fleet::{CHANGE_FLEET, GET_FLEET, INVITE_DEVICE};
use pocketmesh_api::{
    Answer, Api, Code, Failure, Fleet, FleetChange, FleetCode, FleetMember, InviteDevice,
};
use pocketmesh_home::device_name;
use pocketmesh_host::answers::stopping;
use pocketmesh_protocol::{FleetCommand, Reply};
use pocketmesh_wire::Key;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_FLEET, server, fleet);
    api.on(INVITE_DEVICE, server, invite);
    api.on(CHANGE_FLEET, server, change_fleet);
}

pub(super) async fn fleet(server: &ControlServer, (): ()) -> Answer<Fleet> {
    server.with_driver(fleet_of).await
}

async fn invite(server: &ControlServer, request: InviteDevice) -> Answer<FleetCode> {
    let name = device_name(request.name).map_err(invalid)?;
    hand_over_key(server).await?;
    match command_fleet(server, FleetCommand::Invite { name }).await? {
        Reply::Invited(invitation) => Ok(FleetCode {
            code: invitation.to_string(),
            expires: invitation.expires,
        }),
        other => Err(Failure::internal(format!("an unexpected reply: {other:?}"))),
    }
}

pub(super) async fn change_fleet(server: &ControlServer, change: FleetChange) -> Answer<Fleet> {
    let command = match change {
        FleetChange::Join { code, name } => FleetCommand::Join {
            invitation: code.trim().parse().map_err(invalid)?,
            name: device_name(name).map_err(invalid)?,
        },
        FleetChange::Remove(member) => FleetCommand::Remove(member),
        FleetChange::Leave => FleetCommand::Leave,
    };
    server.go_online().await?;
    command_fleet(server, command).await?;
    fleet(server, ()).await
}

/// Makes sure that the protocol has the owner's key, which is created with the first
/// invitation.
async fn hand_over_key(server: &ControlServer) -> Answer<()> {
    let seed = {
        let home = server.home();
        match home.fleet_key().map_err(Failure::internal)? {
            Some(seed) => seed,
            None => home.create_fleet_key().map_err(Failure::internal)?,
        }
    };
    let key = Box::new(Key::from_seed(seed.bytes()));
    let request = Request::OwnFleet(key);
    server.requests.send(request).await.map_err(|_| stopping())
}

async fn command_fleet(server: &ControlServer, command: FleetCommand) -> Answer<Reply> {
    match server.command(command).await? {
        Reply::Refused(reason) => Err(invalid(reason)),
        reply => Ok(reply),
    }
}

fn fleet_of(driver: &Driver) -> Fleet {
    let Some(list) = driver.peer().fleet().list() else {
        return Fleet::default();
    };
    let me = driver.peer().me();
    let members = list
        .members
        .iter()
        .enumerate()
        .map(|(at, member)| FleetMember {
            name: member.name.clone(),
            peer: member.peer,
            is_owner: at == 0,
            is_here: member.peer == me,
            is_removed: !driver.peer().fleet().is_listed(&member.peer),
            is_connected: driver.peer().peers().any(|peer| *peer == member.peer),
        });
    Fleet {
        members: members.collect(),
        expires: Some(list.expires),
    }
}

fn invalid(reason: impl ToString) -> Failure {
    Failure::new(Code::Invalid, reason.to_string())
}
