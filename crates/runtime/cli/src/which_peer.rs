//! Finds the peer that a person means by an argument.

use crate::{
    context::Context,
    format::{names, spending, terminal::one_line},
    outcome::Error,
};
use pocketmesh_api::{fleet::GET_FLEET, mesh::GET_NAMES, peer::LIST_PEERS};
use pocketmesh_types::PeerId;
use std::time::Duration;

/// A daemon that hangs must not hold up `stop` or `doctor` any longer.
const LOAD_WITHIN: Duration = Duration::from_secs(2);

/// Asks the daemon for the names of members. In an open mesh that would cost each command a request
/// for nothing.
pub async fn load_names(context: &Context) {
    if !context.is_in_closed_mesh() {
        return;
    }
    let client = context.client();
    if let Ok(Ok(found)) = tokio::time::timeout(LOAD_WITHIN, client.call(GET_NAMES, ())).await {
        names::set(found.names, found.removed);
        spending::set_gifts(found.is_free);
    }
}

/// The peer with this id, the only known one with this short name, or a member of a closed mesh.
pub fn among(name: &str, known: impl IntoIterator<Item = PeerId>) -> Result<PeerId, Error> {
    let found = by_id(name, known).or_else(|| names::find(name));
    found.ok_or_else(|| {
        let by_name = if names::are_known() {
            "its name in `pocketmesh mesh members`, or "
        } else {
            ""
        };
        Error::usage(format!(
            "cannot tell which peer `{}` is: give {by_name}its whole id, as `pocketmesh id` \
             prints it there",
            one_line(name)
        ))
    })
}

/// The same without the names of members.
pub fn by_id(name: &str, known: impl IntoIterator<Item = PeerId>) -> Option<PeerId> {
    let short = name.trim_start_matches('…');
    let mut matching = known.into_iter().filter(|peer| peer.short() == short);
    match (name.parse(), matching.next(), matching.next()) {
        (Ok(peer), ..) | (_, Some(peer), None) => Some(peer),
        _ => None,
    }
}

/// The peers that a person means by ids, short names, or names in the fleet.
pub async fn named(context: &Context, names: &[String]) -> Result<Vec<PeerId>, Error> {
    let members = context.client().call(GET_FLEET, ()).await?.members;
    let connected = context.client().call(LIST_PEERS, ()).await?;
    let find = |name: &String| match members.iter().find(|member| member.name == *name) {
        _ if name == "self" => Ok(context.home()?.seed().map_err(Error::failed)?.peer()),
        Some(member) => Ok(member.peer),
        None => among(name, connected.iter().map(|it| it.peer)).map_err(|error| {
            error.advise("`pocketmesh fleet list` shows the names of your own devices")
        }),
    };
    names.iter().map(find).collect()
}

/// Like [`named`], for an argument that must not name this device.
pub async fn others(context: &Context, names: &[String]) -> Result<Vec<PeerId>, Error> {
    let peers = named(context, names).await?;
    peers
        .iter()
        .try_for_each(|&peer| refuse_self(context, peer))?;
    Ok(peers)
}

/// Fails if `peer` is this device.
pub fn refuse_self(context: &Context, peer: PeerId) -> Result<(), Error> {
    if context.home()?.seed().is_ok_and(|seed| seed.peer() == peer) {
        return Err(Error::usage(
            "that is this device: run `pocketmesh id` on the other one",
        ));
    }
    Ok(())
}
