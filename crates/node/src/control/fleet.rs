//! The owner's view of the fleet. specs/fleet.md.

use super::server::ControlServer;
use crate::{
    answers::stopping,
    driver::{Driver, Request},
};
use pocketmesh_api::fleet::{CHANGE_FLEET, GET_FLEET, INVITE_DEVICE};
use pocketmesh_api::{
    Answer, Api, Code, Failure, Fleet, FleetChange, FleetCode, FleetMember, InviteDevice,
};
use pocketmesh_protocol::{FleetCommand, Reply};
use pocketmesh_types::limits;
use pocketmesh_wire::{
    Key,
    fleet::{is_in_names, is_name},
};
use std::sync::Arc;

/// The name of this computer in its network.
const HOST_NAME: &str = "/proc/sys/kernel/hostname";

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_FLEET, server, fleet);
    api.on(INVITE_DEVICE, server, invite);
    api.on(CHANGE_FLEET, server, change_fleet);
}

pub(super) async fn fleet(server: &ControlServer, (): ()) -> Answer<Fleet> {
    server.with_driver(fleet_of).await
}

async fn invite(server: &ControlServer, request: InviteDevice) -> Answer<FleetCode> {
    let name = name_of(request.name)?;
    hand_over_key(server).await?;
    match command_fleet(server, FleetCommand::Invite { name }).await? {
        Reply::Invited(invitation) => Ok(FleetCode {
            code: invitation.to_string(),
            expires: invitation.expires,
        }),
        other => Err(Failure::internal(format!("an unexpected reply: {other:?}"))),
    }
}

async fn change_fleet(server: &ControlServer, change: FleetChange) -> Answer<Fleet> {
    let command = match change {
        FleetChange::Join { code, name } => FleetCommand::Join {
            invitation: code.trim().parse().map_err(invalid)?,
            name: name_of(name)?,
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
            is_connected: driver.peer().peers().any(|peer| *peer == member.peer),
        });
    Fleet {
        members: members.collect(),
        expires: Some(list.expires),
    }
}

/// The name that the owner has given, or else that of this computer.
fn name_of(given: Option<String>) -> Answer<String> {
    let name = given.unwrap_or_else(|| {
        let host = std::fs::read_to_string(HOST_NAME).unwrap_or_default();
        let letters = host.trim().chars().take(limits::FLEET_NAME_BYTES_MAX);
        let name: String = letters
            .map(|letter| if is_in_names(letter) { letter } else { '-' })
            .collect();
        if name.is_empty() {
            "device".into()
        } else {
            name
        }
    });
    if is_name(&name) {
        Ok(name)
    } else {
        Err(invalid(format!(
            "the name of a device has 1 to {} letters, digits, `-`, `_` or `.`",
            limits::FLEET_NAME_BYTES_MAX
        )))
    }
}

fn invalid(reason: impl ToString) -> Failure {
    Failure::new(Code::Invalid, reason.to_string())
}
