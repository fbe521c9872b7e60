//! What the commands share that grant something to other devices. They write the grant into the
//! data folder themselves, because the daemon has no request for that.

use crate::{
    args::Grantees,
    context::Context,
    format::{names, terminal::one_line},
    outcome::Error,
    which_peer,
};
use pocketmesh_api::{
    fleet::GET_FLEET,
    mesh::GET_NAMES,
    peer::LIST_PEERS,
    rules::CHECK_RULES,
    trust::{GET_TRUST, listed},
};
use pocketmesh_home::{Home, grants::Table, in_ascii};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

/// The first version of the data folder that has the table of grants.
const GRANTS_SINCE: u32 = 11;

/// Devices with their names: `OWNER/DEVICE` in a closed mesh, and else the short id.
pub type Devices = BTreeMap<PeerId, String>;

/// The table of grants. Fails until the daemon has moved the consents of an old folder into it.
pub fn table(context: &Context) -> Result<Table, Error> {
    if context.home()?.layout() < GRANTS_SINCE {
        return Err(Error::failed(format!(
            "the data folder is not upgraded yet: start the daemon with `{0} daemon --detach`, \
             after `{0} stop` if it runs",
            context.program
        )));
    }
    Ok(Table::of(&context.dir))
}

/// The devices that are to get a grant, by the keys that have these names now.
pub async fn chosen(context: &Context, args: &Grantees) -> Result<Devices, Error> {
    if args.all {
        let all = colleagues(context).await?;
        if all.is_empty() {
            return Err(Error::usage(if context.is_in_closed_mesh() {
                "the mesh has no members outside your fleet yet: `pocketmesh invite NAME` adds one"
            } else {
                "anybody can enter an open mesh: name peer ids instead of --all"
            }));
        }
        return Ok(all);
    }
    // `trust revoke NAME` has to work without a daemon, as `trust --remove NAME` does.
    let first = args.names.first().map_or("", String::as_str);
    let known = known(context)
        .await
        .map_err(|error| error.with_unknown_name(first))?;
    let own = own(context).await?;
    let mut chosen = Devices::new();
    for name in &args.names {
        let mut found = matching(&known, name);
        if found.is_empty() && context.is_in_closed_mesh() {
            let advice = in_other_case(&known, name)
                .unwrap_or_else(|| format!("`{} mesh members` shows them", context.program));
            let message = format!(
                "no member has the name or id `{}`: {advice}",
                one_line(name)
            );
            return Err(Error::usage(message).with_unknown_name(name));
        } else if found.is_empty() {
            let peer =
                which_peer::among(name, []).map_err(|error| error.with_unknown_name(name))?;
            found.insert(peer, peer.short());
        }
        found.retain(|peer, _| !own.contains(peer));
        if found.is_empty() {
            return Err(Error::usage(format!(
                "`{name}` is this device or in your fleet, and trusted anyway: `{} native allow` \
                 lets it run commands here",
                context.program
            )));
        }
        chosen.extend(found);
    }
    Ok(chosen)
}

/// The `holders` of a grant that are to lose it. This needs no daemon.
pub fn revoked(args: &Grantees, holders: Devices) -> Result<Devices, Error> {
    if args.all {
        return Ok(holders);
    }
    let mut revoked = Devices::new();
    for name in &args.names {
        let found = matching(&holders, name);
        if found.is_empty() {
            let advice = in_other_case(&holders, name)
                .unwrap_or_else(|| "the command without arguments shows who is".into());
            return Err(Error::usage(format!(
                "`{}` is not on the list: {advice}",
                one_line(name)
            )));
        }
        revoked.extend(found);
    }
    Ok(revoked)
}

/// The members of a closed mesh outside the fleet.
pub async fn colleagues(context: &Context) -> Result<Devices, Error> {
    let own = own(context).await?;
    let mut members = context.client().call(GET_NAMES, ()).await?.names;
    members.retain(|peer, _| !own.contains(peer));
    Ok(members)
}

/// A line for each device that lacks the grant of `command`, while another of its owner has it.
pub async fn unconfirmed(
    context: &Context,
    command: &str,
    holders: &[PeerId],
) -> Result<String, Error> {
    let mut others = colleagues(context).await?;
    let granted = Vec::from_iter(holders.iter().filter_map(|peer| others.remove(peer)));
    others.retain(|_, name| granted.iter().any(|it| owner_of(it) == owner_of(name)));
    let program = &context.program;
    let lines = others.values().map(|name| {
        format!(
            "\n{name} awaits your confirmation: ask its owner, then `{program} {command} {name}`"
        )
    });
    Ok(lines.collect())
}

/// Makes a running daemon read the grants now.
pub async fn apply(context: &Context) -> Result<(), Error> {
    if Home::is_in_use(&context.dir) {
        context.client().call(CHECK_RULES, ()).await?;
    }
    Ok(())
}

/// All names, because a person has to see who gets a grant.
pub fn names_of(devices: &Devices) -> String {
    let mut names = Vec::from_iter(devices.values().cloned());
    names.sort();
    if names.is_empty() {
        "nobody".into()
    } else {
        names.join(", ")
    }
}

/// A line of `status`. Empty if there are no names.
pub fn status_line<'a>(subject: &str, names: impl Iterator<Item = &'a String>) -> String {
    listed(names).map_or_else(String::new, |names| format!("{subject:<11}{names}\n"))
}

pub fn unusable(error: io::Error) -> Error {
    Error::failed(format!(
        "cannot use the data folder: {error}; check its permissions and its free space"
    ))
}

/// The devices that a name can mean.
async fn known(context: &Context) -> Result<Devices, Error> {
    let client = context.client();
    let mut known = client.call(GET_NAMES, ()).await?.names;
    if !context.is_in_closed_mesh() {
        let connected = client.call(LIST_PEERS, ()).await?;
        known.extend(connected.iter().map(|it| (it.peer, it.peer.short())));
        let trusted = client.call(GET_TRUST, ()).await?.trusted;
        known.extend(trusted.into_iter().map(|it| (it.peer, it.name)));
    }
    let fleet = client.call(GET_FLEET, ()).await?.members;
    known.extend(fleet.into_iter().map(|it| (it.peer, it.name)));
    Ok(known)
}

/// This device and its fleet.
async fn own(context: &Context) -> Result<BTreeSet<PeerId>, Error> {
    let me = context.home()?.seed().map_err(Error::failed)?.peer();
    let fleet = context.client().call(GET_FLEET, ()).await?.members;
    Ok(fleet.iter().map(|it| it.peer).chain([me]).collect())
}

/// An id means only its own device, even if an owner has taken it as a name.
pub fn matching(devices: &Devices, wanted: &str) -> Devices {
    let by_id = which_peer::by_id(wanted, devices.keys().copied());
    let wanted = in_ascii(wanted);
    let is_meant = |name: &str| name == wanted || owner_of(name) == wanted;
    let mut found = devices.clone();
    found.retain(|peer, name| match by_id {
        Some(id) => *peer == id,
        // A short id that two devices share means neither.
        None => (is_meant(name) && *name != peer.short()) || names::of(peer).is_some_and(is_meant),
    });
    found
}

/// Suggests a name that differs from `wanted` only by capitals. It may be another person's.
fn in_other_case(devices: &Devices, wanted: &str) -> Option<String> {
    let mut names = devices.values().flat_map(|it| [owner_of(it), it.as_str()]);
    let similar = names.find(|it| *it != wanted && it.eq_ignore_ascii_case(wanted))?;
    Some(format!("did you mean `{similar}`?"))
}

fn owner_of(name: &str) -> &str {
    name.split_once('/').map_or(name, |(owner, _)| owner)
}
