//! `grants revoke`: ends any grant, with the command of the service that has given it.

use crate::system::itself;
use pocketmesh_api::{
    Grant,
    grant::{GET_GRANT_TABLE, LIST_GRANTS},
};
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    grants::{Devices, matching},
    outcome::{Error, Exit, Outcome},
    output,
    ui::question::confirm,
};
use pocketmesh_types::Hash;
use std::process::Stdio;

/// The digits of a label. Among a hundred grants, two share one with a chance of 1 in 3,400.
const LABEL_DIGITS: usize = 6;

/// Names a grant in the list. Unlike a row's number, it stays the same when others come and go.
pub fn label(grant: &Grant) -> String {
    let hash = Hash::of_parts("pocketmesh grant label 1", &[grant.revoke.as_bytes()]);
    hash.to_string()[..LABEL_DIGITS].into()
}

pub async fn run(context: &Context, name: &str, yes: bool) -> Outcome {
    let grants = meant(context, name).await?;
    if grants.is_empty() {
        let error = Error::usage(format!("`{}` names no grant of its own", one_line(name)));
        let list = format!("`{} grants` has a line to copy for each", context.program);
        return Err(error.advise(list));
    }
    // A name may stand for more than the person has in mind, such as a place in the fleet.
    if grants.len() > 1 {
        for grant in &grants {
            context.note(one_line(&format!("{} may {}", grant.who, grant.may)));
        }
        confirm("revoke all of these?", yes)?;
    }
    for grant in &grants {
        // One command may have ended several, as leaving the fleet ends native commands.
        let left = context.client().call(LIST_GRANTS, ()).await?;
        if left.iter().any(|it| it.revoke == grant.revoke) {
            end(context, grant).await?;
        }
    }
    if context.json {
        output::json(&grants)?;
    }
    Ok(Exit::Complete)
}

/// The grant with this label, or else those of the devices with this name.
async fn meant(context: &Context, name: &str) -> Result<Vec<Grant>, Error> {
    let mut grants = context.client().call(LIST_GRANTS, ()).await?;
    if grants.iter().any(|it| label(it) == name) {
        grants.retain(|it| label(it) == name);
        return Ok(grants);
    }
    let rows = context.client().call(GET_GRANT_TABLE, ()).await?;
    let grantees = grants.iter().filter_map(|it| it.peer);
    let mut devices = Devices::from_iter(grantees.map(|peer| (peer, peer.short())));
    devices.extend(rows.into_iter().map(|row| (row.key.peer, row.name)));
    let devices = matching(&devices, name);
    grants.retain(|it| it.peer.is_some_and(|peer| devices.contains_key(&peer)));
    Ok(grants)
}

async fn end(context: &Context, grant: &Grant) -> Result<(), Error> {
    let line = one_line(&grant.revoke);
    let words = shlex::split(&grant.revoke);
    let words = words.ok_or_else(|| Error::failed(format!("`{line}` is no command")))?;
    let mut command = itself::command(&context.dir).map_err(Error::failed)?;
    if context.json {
        command.stdout(Stdio::null());
    }
    command.args(context.quiet.then_some("--quiet")).args(words);
    match command.status().await.map_err(Error::failed)?.success() {
        true => Ok(()),
        false => Err(Error::failed(format!("`{line}` has failed"))
            .advise(format!("`{} grants` shows what is left", context.program))),
    }
}
