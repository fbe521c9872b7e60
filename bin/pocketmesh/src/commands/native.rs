//! `native`: which devices may run commands here, outside the sandbox.
//!
//! This command writes the consent into the data folder itself. The daemon has no request for that.

use crate::cli::Native;
use pocketmesh_api::{NativeStatus, native::GET_NATIVE, status::GET_STATUS};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity,
        table::{self, Table},
        terminal::one_line,
    },
    grants::{self, unusable},
    outcome::{Error, Exit, Outcome},
    output,
    ui::question::confirm,
};
use pocketmesh_home::grants::{Grant, Kind, Row};
use pocketmesh_native::{self as native, log};
use pocketmesh_types::{PeerId, text::quoted};

/// What this device is called, whatever name it has in a fleet.
const SELF: &str = "self";

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Native) -> Outcome {
    match command {
        Native::Allow { device, yes } => allow(context, &device, yes).await?,
        Native::Deny { device } => {
            let peer = find(context, &device).await?;
            grants::table(context)?
                .withdraw(&Grant::new(peer, Kind::Native))
                .map_err(unusable)?;
            apply(context, &device, peer, false).await?;
        }
        Native::List => list(context).await?,
        Native::Log { last } => show_log(context, last)?,
    }
    Ok(Exit::Complete)
}

async fn allow(context: &Context, device: &str, yes: bool) -> Result<(), Error> {
    if native::is_root() {
        return Err(Error::failed(
            "native tasks never run as root: run the daemon and this command as another user",
        ));
    }
    let peer = find(context, device).await?;
    let is_self = peer == context.home()?.seed().map_err(Error::failed)?.peer();
    let who = if is_self {
        "can submit jobs to this daemon, also with the token of its API,".into()
    } else {
        let status = context.client().call(GET_STATUS, ()).await?;
        let member = status.native.devices.iter().find(|one| one.peer == peer);
        let member = member.ok_or_else(|| no_member(context, device))?;
        if !status.provide.active {
            let why = one_line(&status.provide.reason);
            context.note(format!("this device works for no member now: {why}"));
        }
        format!("controls {} ({})", member.name, peer.short())
    };
    output::note(format!(
        "Whoever {who} can run any program on this device as you.\n\
         Results are not checked, and a task may run twice."
    ));
    if !native::can_hide_folder() {
        output::note(format!("warning: {}", native::UNHIDDEN));
    }
    confirm("allow it?", yes)?;
    grants::table(context)?
        .give(&Grant::new(peer, Kind::Native), &Row::new(device, ()))
        .map_err(unusable)?;
    apply(context, device, peer, true).await
}

/// The peer that the owner means. Only the daemon knows the names of members.
async fn find(context: &Context, device: &str) -> Result<PeerId, Error> {
    let home = context.home()?;
    if device == SELF {
        return Ok(home.seed().map_err(Error::failed)?.peer());
    }
    if let Ok(peer) = device.parse() {
        return Ok(peer);
    }
    let status = context.client().call(GET_NATIVE, ()).await?;
    let member = status.devices.iter().find(|one| one.name == device);
    Ok(member.ok_or_else(|| no_member(context, device))?.peer)
}

/// Makes a running daemon read the consent now, and says what holds.
async fn apply(
    context: &Context,
    device: &str,
    peer: PeerId,
    is_allowed: bool,
) -> Result<(), Error> {
    grants::apply(context).await?;
    if context.json {
        return output::json(&serde_json::json!({ "peer": peer, "is_allowed": is_allowed }));
    }
    let who = if device == SELF {
        "this device"
    } else {
        device
    };
    context.note(if is_allowed {
        let program = &context.program;
        format!("{who} may run commands here, until `{program} native deny {device}`")
    } else {
        format!("{who} may not run commands here")
    });
    Ok(())
}

async fn list(context: &Context) -> Result<(), Error> {
    let status = context.client().call(GET_NATIVE, ()).await?;
    if context.json {
        return output::json(&status);
    }
    let mut table = Table::new(&["name", "peer", "allowed here", "runs ours"]);
    for device in status.devices {
        let here = if device.is_allowed { "yes" } else { "no" };
        let there = match device.slots {
            0 if device.allows_us => "paused".into(),
            0 => "no".into(),
            slots => quantity::count(slots.into(), "core"),
        };
        table.row([device.name, table::peer(&device.peer), here.into(), there]);
    }
    output::text(table.to_string())
}

fn show_log(context: &Context, last: usize) -> Result<(), Error> {
    let entries = log::read(context.home()?.dir()).map_err(unusable)?;
    let newest = &entries[entries.len().saturating_sub(last)..];
    if context.json {
        return output::json(&newest);
    }
    if entries.is_empty() {
        context.note("no native command has run here");
        return Ok(());
    }
    let mut table = Table::new(&["time", "requester", "job", "command"]);
    for entry in newest {
        let words: Vec<String> = entry.command.iter().map(|word| quoted(word)).collect();
        table.row([
            quantity::utc(entry.at),
            entry.requester.short(),
            entry.job.short(),
            one_line(&words.join(" ")),
        ]);
    }
    output::text(table.to_string())
}

/// The line of `status`. Empty while nobody is allowed.
pub fn status_line(status: &NativeStatus) -> String {
    let allowed = status.devices.iter().filter(|device| device.is_allowed);
    let names: Vec<&str> = allowed.map(|device| &*device.name).collect();
    if names.is_empty() {
        return String::new();
    }
    format!("native     {} may run any command here\n", names.join(", "))
}

fn no_member(context: &Context, device: &str) -> Error {
    Error::usage(format!(
        "no other member has the name or id `{device}`: `{} native list` shows the devices, and \
         `lend` is for those outside your fleet",
        context.program
    ))
}
