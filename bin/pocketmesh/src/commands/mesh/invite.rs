//! `invite`: one string with which a device joins this mesh.

use super::{install_line::Installer, reply};
use crate::cli::Invite;
use crate::context::Context;
use crate::format::quantity::utc;
use crate::outcome::{Error, Exit, Outcome};
use crate::{format::names, output, ui::qr};
use pocketmesh_api::mesh::{self as api, INVITE, MeshInvitation, Scope};
use pocketmesh_api::status::GET_STATUS;
use pocketmesh_node::home::owner_name;
use pocketmesh_types::text::count;
use serde::Serialize;
use serde_json::json;
use std::io::IsTerminal;

/// What one owner is sent.
#[derive(Serialize)]
struct Handout {
    #[serde(flatten)]
    invitation: MeshInvitation,
    /// With `--install`: the command that installs and joins.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<String>,
}

pub async fn invite(context: &Context, args: Invite) -> Outcome {
    // A mistake in the last name must not leave invitations for the others that nobody has seen.
    let owners = args
        .owners
        .into_iter()
        .map(|name| owner_name(name).map(Some));
    let mut owners: Vec<_> = owners.collect::<Result<_, _>>().map_err(Error::usage)?;
    if owners.is_empty() {
        owners.push(None);
    }
    let installer = match args.install {
        true => Some(Installer::find(context).await?),
        false => None,
    };
    if args.router.address.is_some() {
        reply::exchange(context, args.router, None).await?;
    }
    let mut invitations = Vec::new();
    for owner in owners {
        if let Some(known) = owner.as_deref().and_then(names::owner_in_other_case) {
            context.note(format!("warning: this is a new owner: for another device of {known}, write the name like that"));
        }
        let request = api::Invite {
            owner,
            devices: args.devices,
            valid_for_s: args.expires.map(|span| span.as_secs()),
        };
        let invitation = context.client().call(INVITE, &request).await?;
        invitations.push(Handout {
            line: installer.as_ref().map(|it| it.line(&invitation.code)),
            invitation,
        });
    }
    if context.json {
        output::json(&json!({ "invitations": invitations }))?;
    } else {
        for handout in &invitations {
            show(context, handout, invitations.len() == 1)?;
        }
    }
    let scope = invitations.first().map(|it| it.invitation.scope);
    if let Some(warning) = invitations.first().and_then(|it| warning(&it.invitation)) {
        context.note(warning);
    } else if let Some(it) = context.client().call(GET_STATUS, ()).await?.reach.warning {
        context.note(format!("warning: {}\n  {}", it.text, it.remedy));
    }
    if let Some(warning) = installer.and_then(|installer| installer.warning(scope?)) {
        context.note(warning);
    }
    Ok(Exit::Complete)
}

/// A script gets the string alone, on one line.
fn show(context: &Context, handout: &Handout, is_single: bool) -> Result<(), Error> {
    let Handout { invitation, line } = handout;
    let code = &invitation.code;
    // The line is too long for a QR code that fits a terminal.
    if line.is_some() || context.quiet || !std::io::stdout().is_terminal() {
        context.note(terms(invitation));
        return output::text(line.as_ref().unwrap_or(code));
    }
    // Several pictures would push all else off the screen, such as the twelve words.
    if is_single {
        output::text(format!("{}\n ", qr::picture(code)?))?;
    }
    output::text(format!(
        "{}\n\n  pocketmesh join {code}\n ",
        terms(invitation)
    ))
}

fn terms(invitation: &MeshInvitation) -> String {
    let until = invitation.expires.map(|at| format!(", until {}", utc(at)));
    let until = until.unwrap_or_default();
    match (&invitation.owner, invitation.devices) {
        (Some(owner), Some(devices)) => format!(
            "for {} of {owner}{until}; show it to nobody else:",
            count(devices.into(), "device")
        ),
        _ => format!("for anybody{until}:"),
    }
}

fn warning(invitation: &MeshInvitation) -> Option<&'static str> {
    let is_closed = invitation.owner.is_some();
    match invitation.scope {
        Scope::Internet if invitation.is_tested => None,
        Scope::Internet if is_closed => Some(
            "warning: no dial from the internet has arrived at its addresses yet. If `join` reaches \
             nobody, it prints a reply: run `pocketmesh join REPLY` here",
        ),
        Scope::Internet => {
            Some("warning: no dial from the internet has arrived at its addresses yet")
        }
        Scope::LocalNetwork if is_closed => Some(
            "warning: this works only on your local network, because the router does not tell its \
             address. For other homes, switch its UPnP on, or invite with `--address IP`",
        ),
        Scope::LocalNetwork => Some(
            "warning: this works only on your local network. For others, one member needs a public \
             address: forward its port, and name that with `config set announce HOST:PORT`",
        ),
        Scope::Machine => Some(
            "warning: this works only on this machine, because its daemon has no other address",
        ),
    }
}
