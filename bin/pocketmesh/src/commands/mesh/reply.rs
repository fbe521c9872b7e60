//! Replies: how two homes meet that nobody can dial. specs/protocol/nat.md §6.

use super::entering;
use crate::cli::Router;
use pocketmesh_api::mesh::{EXCHANGE_REPLIES, Meeting, MeshReply};
use pocketmesh_api::peer::LIST_PEERS;
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::Invitation;
use std::time::Duration;

/// Both sides dial every 15 s.
const MET_WITHIN: Duration = Duration::from_secs(35);

/// Tells the daemon what the person has typed.
pub async fn exchange(
    context: &Context,
    router: Router,
    code: Option<&str>,
) -> Result<MeshReply, Error> {
    let meeting = Meeting {
        address: router.address.map(|ip| ip.to_string()),
        code: code.map(Into::into),
    };
    Ok(context.client().call(EXCHANGE_REPLIES, &meeting).await?)
}

/// `mesh reply`
pub async fn print(context: &Context, router: Router) -> Outcome {
    let reply = exchange(context, router, None).await?;
    match &reply.code {
        None => return Err(Error::failed(ask_for_address(context))),
        Some(_) if context.json => output::json(&reply)?,
        Some(code) => show(context, code)?,
    }
    Ok(Exit::Complete)
}

/// `join REPLY`
pub async fn answer(context: &Context, router: Router, code: &str, theirs: &Invitation) -> Outcome {
    if !context.is_in_closed_mesh() {
        return Err(Error::usage(
            "this is a reply, which only a member can use: ask for an invitation",
        ));
    }
    let own = exchange(context, router, Some(code)).await?;
    match &own.code {
        None => context.note(format!("warning: {}", ask_for_address(context))),
        Some(own) if code.contains(own) => {
            return Err(Error::usage(
                "this is the reply of this device: send it to another member",
            ));
        }
        Some(_) => {}
    }
    let host = |address: &str| address.split('/').nth(2).map(String::from);
    let find = async || {
        let peers = context.client().call(LIST_PEERS, ()).await.ok()?;
        let mut peers = peers.into_iter();
        peers.find(|peer| {
            theirs
                .addresses
                .iter()
                .any(|it| host(it) == host(&peer.address))
        })
    };
    let Some(peer) = entering::wait_for(context, "dialling the sender", MET_WITHIN, find).await
    else {
        offer(context, &own)?;
        return Err(Error::failed(
            "the sender has not answered yet; the daemon dials it for an hour. It may need this \
             device's reply too. If that does not help, a router is strict: forward one member's port",
        ));
    };
    if context.json {
        output::json(&peer)?;
    } else {
        output::text("connected to the sender of the reply")?;
    }
    Ok(Exit::Complete)
}

/// Says how to go on after nobody has answered.
pub fn offer(context: &Context, own: &MeshReply) -> Result<(), Error> {
    match &own.code {
        // A script asks `mesh reply`.
        _ if context.json => {}
        Some(code) => show(context, code)?,
        None => context.note(ask_for_address(context)),
    }
    Ok(())
}

fn show(context: &Context, code: &str) -> Result<(), Error> {
    context.note(
        "send this reply to the other side, who runs `pocketmesh join REPLY`; then both dial:",
    );
    output::text(code)
}

fn ask_for_address(context: &Context) -> String {
    format!(
        "your router does not tell its address on the internet: look it up on the router's page, \
         run `{} mesh reply --address IP`, and send what that prints",
        context.program
    )
}
