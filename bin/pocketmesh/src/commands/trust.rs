//! `trust`: whose results this device accepts without checks.

use crate::cli::Grantees;
use crate::context::Context;
use crate::format::table::Table;
use crate::outcome::{Error, Exit, Outcome};
use crate::peers::grants::{self, Devices, names_of, unusable};
use crate::ui::report::report;
use crate::{output, ui::question};
use pocketmesh_api::{TrustStatus, trust::GET_TRUST};
use pocketmesh_node::{reasons, trust};
use serde_json::json;

const BENEFIT: &str = "your jobs end sooner on devices that you trust, because their results are \
    not checked. Trust gives them no right on this device.";

pub async fn run(context: &Context, args: &Grantees) -> Outcome {
    let suspensions = trust::suspensions(context.home()?.dir());
    if args.is_empty() {
        list(context).await.map(|()| Exit::Complete)
    } else if args.remove {
        let mut holders = trust::read(&context.dir);
        holders.extend(suspensions.keys().map(|peer| (*peer, peer.short())));
        withdraw(context, &grants::revoked(args, holders)?).await
    } else {
        let mut devices = grants::chosen(context, args).await?;
        for (_, name) in devices.extract_if(.., |it, _| args.all && suspensions.contains_key(it)) {
            context.note(format!("{name} stays suspended unless you name it"));
        }
        give(context, &devices).await
    }
}

/// Offers trust to a person who has just entered a closed mesh. It can only be for present members.
pub async fn offer(context: &Context, may_ask: bool) -> Outcome {
    let Some(terminal) = question::person(context).filter(|_| context.is_in_closed_mesh()) else {
        return Ok(Exit::Complete);
    };
    context.note(format!("\n{BENEFIT}"));
    let members = grants::colleagues(context).await.unwrap_or_default();
    let question = format!("trust {}?", names_of(&members));
    if may_ask && !members.is_empty() && question::ask(&terminal, &question).unwrap_or(false) {
        return give(context, &members).await;
    }
    let program = &context.program;
    context.note(format!(
        "`{program} trust --all` trusts all who have joined by then"
    ));
    Ok(Exit::Complete)
}

async fn give(context: &Context, devices: &Devices) -> Outcome {
    for (peer, name) in devices {
        trust::give(&context.dir, peer, name).map_err(unusable)?;
    }
    grants::apply(context).await?;
    let note = format!(
        "trusted now: {}\ntheir results count without checks; they get no right on this device",
        names_of(devices)
    );
    report(
        context,
        json!({ "devices": devices, "is_trusted": true }),
        note,
    )
}

async fn withdraw(context: &Context, devices: &Devices) -> Outcome {
    for peer in devices.keys() {
        trust::withdraw(&context.dir, peer).map_err(unusable)?;
    }
    grants::apply(context).await?;
    let note = format!("no longer trusted: {}", names_of(devices));
    report(
        context,
        json!({ "devices": devices, "is_trusted": false }),
        note,
    )
}

async fn list(context: &Context) -> Result<(), Error> {
    let status = context.client().call(GET_TRUST, ()).await?;
    if context.json {
        return output::json(&status);
    }
    if status.trusted.is_empty() {
        let program = &context.program;
        return output::page(format!(
            "you trust only your fleet: `{program} trust NAME` adds others"
        ));
    }
    let mut table = Table::new(&["trusted", "state"]);
    let mut notes = String::new();
    for device in &status.trusted {
        let state = match &device.suspended {
            Some(why) => {
                notes += &format!("\nwarning: {}", reasons::line(why));
                "suspended"
            }
            None if device.is_connected => "connected",
            None => "away",
        };
        table.row([device.name.clone(), state.into()]);
    }
    let holders = Vec::from_iter(status.trusted.iter().map(|it| it.peer));
    notes += &grants::unconfirmed(context, "trust", &holders).await?;
    output::page(format!("{table}{notes}"))
}

/// The line of `status`.
pub fn status_line(status: &TrustStatus) -> String {
    let trusted = status.trusted.iter().filter(|it| it.suspended.is_none());
    grants::status_line("trusts", trusted.map(|it| &it.name))
}
