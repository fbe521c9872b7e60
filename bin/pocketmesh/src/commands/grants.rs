//! `grants`: who may do what on this device, and how to revoke it.

mod revoke;

use crate::cli::GrantsCommand;
use pocketmesh_api::{
    Grant, NativeDevice,
    grant::{CHANGE_GRANT, DeviceGrant, GET_GRANT_TABLE, GrantChange, GrantState, LIST_GRANTS},
    native::GET_NATIVE,
};
use pocketmesh_cli::{
    context::Context,
    format::{names, table::Table, terminal::one_line},
    grants::matching,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::grants::Kind;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Option<GrantsCommand>) -> Outcome {
    match command {
        None => list(context).await?,
        Some(GrantsCommand::Table) => table(context).await?,
        Some(GrantsCommand::Revoke { name, yes }) => return revoke::run(context, &name, yes).await,
        Some(GrantsCommand::Confirm { name }) => return decide(context, &name, true).await,
        Some(GrantsCommand::Decline { name }) => return decide(context, &name, false).await,
    }
    Ok(Exit::Complete)
}

/// Prints the grants under the names of their services.
async fn list(context: &Context) -> Result<(), Error> {
    let grants = context.client().call(LIST_GRANTS, ()).await?;
    if context.json {
        return output::json(&grants);
    }
    let own = context.client().call(GET_NATIVE, ()).await?.devices;
    let mut sections = Vec::new();
    for section in grants.chunk_by(|one, next| one.service == next.service) {
        let entries = String::from_iter(section.iter().map(|it| entry(context, it, &own)));
        sections.push(format!("{}\n{entries}", section[0].service));
    }
    if grants.is_empty() {
        sections.push("this device grants nothing to anybody\n".into());
    }
    let rows = context.client().call(GET_GRANT_TABLE, ()).await?;
    sections.extend(other_sections(context, &rows));
    // Not as a page: a folded command cannot be copied.
    output::text(sections.join("\n"))
}

/// `own` has the names of this device and of its fleet.
fn entry(context: &Context, grant: &Grant, own: &[NativeDevice]) -> String {
    let mut who = own.iter().fold(grant.who.clone(), |who, device| {
        who.replace(&device.peer.short(), &device.name)
    });
    let mut revoke = grant.revoke.clone();
    if let Some(peer) = grant.peer {
        // The commands for the fleet take its own names.
        let is_own = own.iter().any(|it| it.peer == peer);
        if let Some(name) = names::of_removed(&peer) {
            who = format!("{name} (removed)");
        } else if let Some(name) = names::of(&peer).filter(|_| !is_own) {
            revoke = revoke.replace(&peer.to_string(), name);
        }
    }
    let sentence = one_line(&format!("{who} may {}", grant.may));
    let (program, label) = (&context.program, revoke::label(grant));
    format!("  {sentence}\n    revoke: {program} grants revoke {label}  # {revoke}\n")
}

/// The rows of the table that give nothing.
fn other_sections(context: &Context, rows: &[DeviceGrant]) -> Vec<String> {
    let program = &context.program;
    let denials = rows.iter().filter(|it| it.key.kind == Kind::Deny.name());
    let denials = String::from_iter(denials.map(|it| {
        let peer = &it.key.peer;
        let name = names::of(peer).map_or_else(|| peer.to_string(), Into::into);
        format!("  {}\n    lift: {program} deny rm {name}\n", name_of(it))
    }));
    let awaited = rows.iter().filter(|it| is_awaited(it));
    let awaited = String::from_iter(awaited.map(|DeviceGrant { name, may, .. }| {
        let may = one_line(may);
        format!("  {name} would {may}\n    confirm: {program} grants confirm {name}\n")
    }));
    let sections = [("denied", denials), ("awaits your confirmation", awaited)];
    let sections = sections.into_iter().filter(|(_, it)| !it.is_empty());
    Vec::from_iter(sections.map(|(title, entries)| format!("{title}\n{entries}")))
}

fn name_of(row: &DeviceGrant) -> String {
    match row.state {
        GrantState::DeviceRemoved => format!("{} (removed)", row.name),
        GrantState::Active | GrantState::AwaitsConfirmation => row.name.clone(),
    }
}

fn is_awaited(row: &DeviceGrant) -> bool {
    row.state == GrantState::AwaitsConfirmation
}

async fn table(context: &Context) -> Result<(), Error> {
    let rows = context.client().call(GET_GRANT_TABLE, ()).await?;
    if context.json {
        return output::json(&rows);
    }
    if rows.is_empty() {
        return output::text("no device has a grant or a denial of its own");
    }
    let mut table = Table::new(&["device", "grant", "may"]);
    for row in &rows {
        let condition = if is_awaited(row) {
            ", if you confirm"
        } else {
            ""
        };
        let kind = format!("{}{condition}", row.key.kind);
        table.row([name_of(row), kind, one_line(&row.may)]);
    }
    output::text(table.to_string())
}

/// Confirms or declines all that awaits a confirmation for these devices.
async fn decide(context: &Context, name: &str, is_confirmed: bool) -> Outcome {
    let client = context.client();
    let mut rows = client.call(GET_GRANT_TABLE, ()).await?;
    rows.retain(is_awaited);
    let waiting = rows.iter().map(|it| (it.key.peer, it.name.clone()));
    let meant = matching(&waiting.collect(), name);
    rows.retain(|it| meant.contains_key(&it.key.peer));
    if rows.is_empty() {
        let error = Error::usage(format!("`{}` awaits no confirmation", one_line(name)));
        return Err(error.advise(format!("`{} grants` shows who does", context.program)));
    }
    let is_native = |it: &mut DeviceGrant| is_confirmed && it.key.kind == Kind::Native.name();
    let left = Vec::from_iter(rows.extract_if(.., is_native));
    for DeviceGrant { key, name, may, .. } in &rows {
        let (change, verb) = match is_confirmed {
            true => (GrantChange::Confirm(key.clone()), "may"),
            false => (GrantChange::Revoke(key.clone()), "may not"),
        };
        client.call(CHANGE_GRANT, &change).await?;
        context.note(one_line(&format!("{name} {verb} {may}")));
    }
    for DeviceGrant { name, key, .. } in &left {
        context.note(format!(
            "commands outside the sandbox are left: add {name} to your fleet, and run `{} native \
             allow {}`",
            context.program, key.peer
        ));
    }
    if context.json {
        output::json(&client.call(GET_GRANT_TABLE, ()).await?)?;
    }
    Ok(Exit::Complete)
}
