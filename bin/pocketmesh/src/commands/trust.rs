//! `trust`: whose results this device accepts without checks.

use pocketmesh_api::{
    TrustStatus, reason,
    trust::{GET_TRUST, listed},
};
use pocketmesh_cli::{
    args::Grantees,
    context::Context,
    format::table::Table,
    grants::{self, Devices, names_of, unusable},
    outcome::{Error, Exit, Outcome},
    output,
    ui::{question, report::report},
};
use pocketmesh_home::grants::{Grant, Kind, Row};
use serde_json::json;

const BENEFIT: &str =
    "your jobs end sooner on devices that you trust, whose results need no checks";

pub async fn run(context: &Context, args: &Grantees) -> Outcome {
    if args.is_empty() {
        return list(context).await.map(|()| Exit::Complete);
    }
    let rows = grants::table(context)?.read();
    let suspensions = rows.wrong_results();
    if args.remove {
        let mut holders = rows.devices(Kind::Trust, "");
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

/// Offers trust to a person who has just joined a closed mesh. It can only be for present members.
pub async fn offer(context: &Context) -> Outcome {
    let Some(terminal) = question::person(context).filter(|_| context.is_in_closed_mesh()) else {
        return Ok(Exit::Complete);
    };
    let members = grants::colleagues(context).await.unwrap_or_default();
    let Some(names) = listed(members.values()) else {
        return Ok(Exit::Complete);
    };
    context.note(BENEFIT);
    match question::ask(&terminal, &format!("trust {names}?")).unwrap_or(false) {
        true => give(context, &members).await,
        false => Ok(Exit::Complete),
    }
}

async fn give(context: &Context, devices: &Devices) -> Outcome {
    let table = grants::table(context)?;
    for (&peer, name) in devices {
        let grant = Grant::new(peer, Kind::Trust);
        table.give(&grant, &Row::new(name, ())).map_err(unusable)?;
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
    let table = grants::table(context)?;
    for &peer in devices.keys() {
        let grant = Grant::new(peer, Kind::Trust);
        table.withdraw(&grant).map_err(unusable)?;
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
                notes += &format!("\nwarning: {}", reason::line(why));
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
