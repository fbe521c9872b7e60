//! `invite`: one string with which a device joins this mesh.

use super::{install_line::Installer, reply};
use crate::cli::Invite;
use crate::commands::admission::consequences;
use pocketmesh_api::mesh::{self as api, GET_MESH, INVITE, MeshInvitation, Scope};
use pocketmesh_api::status::{GET_STATUS, Reach};
use pocketmesh_api::trust::listed;
use pocketmesh_cli::{
    context::Context,
    format::{names, quantity::utc},
    outcome::{Error, Exit, Outcome},
    output,
    ui::{qr, question},
};
use pocketmesh_home::owner_name;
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
    if owners.len() > 1 && args.replaces.is_some() {
        return Err(Error::usage(
            "--replaces is for one owner: invite the others apart",
        ));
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
        let is_new_person = match (args.new, args.known || args.replaces.is_some()) {
            (false, false) => ask_if_new(context, owner.as_deref()).await?,
            (is_new, _) => Some(is_new),
        };
        let request = api::Invite {
            owner,
            is_new_person,
            replaces: args.replaces.clone(),
            devices: args.devices,
            valid_for_s: args.expires.map(|span| span.as_secs()),
        };
        let invitation = context.client().call(INVITE, &request).await?;
        if let Some(meaning) = meaning(&invitation, is_new_person.is_some()) {
            context.note(meaning);
        }
        let replaced = Vec::from_iter(invitation.replaces.iter().map(|it| it.peer));
        consequences::warn_of_removal(context, &replaced).await;
        invitations.push(Handout {
            line: installer
                .as_ref()
                .map(|it| it.line(std::slice::from_ref(&invitation.code))),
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
    let reach = context.client().call(GET_STATUS, ()).await?.reach;
    if let Some(warning) = invitations
        .first()
        .and_then(|it| warning(&it.invitation, &reach))
    {
        context.note(warning);
    } else if let Some(it) = reach.warning {
        context.note(format!("warning: {}\n  {}", it.text, it.remedy));
    }
    if let Some(warning) = installer.and_then(|installer| installer.warning(scope?)) {
        context.note(warning);
    }
    Ok(Exit::Complete)
}

/// Asks a person at a terminal who is meant by the name of an owner that has no device any more.
async fn ask_if_new(context: &Context, owner: Option<&str>) -> Result<Option<bool>, Error> {
    let is_gone = |it: &&str| names::is_of_member(it) && names::devices_of(it).is_empty();
    let Some((owner, terminal)) = owner.filter(is_gone).zip(question::person(context)) else {
        return Ok(None);
    };
    let invited = context.client().call(GET_MESH, ()).await?.invited;
    if invited.iter().any(|it| it.owner == owner) {
        return Ok(None);
    }
    let question = format!("is this the same {owner} who was a member before?");
    Ok(Some(!question::ask(&terminal, &question).unwrap_or(false)))
}

/// What the invited device inherits, or that it does not. `is_stated` if the inviter has said whom
/// the name means.
fn meaning(invitation: &MeshInvitation, is_stated: bool) -> Option<String> {
    let owner = invitation.owner.as_ref()?;
    let replaced = listed(invitation.replaces.iter().map(|it| &it.name));
    let (meaning, other) = match replaced {
        Some(replaced) => (
            format!("this device replaces {replaced}, and inherits its shares and denials"),
            "a new person: `mesh withdraw` it, and invite with --new",
        ),
        None if invitation.has_namesake => (
            format!("this is a new person, who inherits nothing of the removed {owner}"),
            "the same person: `mesh withdraw` it, and invite with --known",
        ),
        None => return None,
    };
    Some(match is_stated {
        true => meaning,
        false => format!("{meaning}. For {other}"),
    })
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

fn warning(invitation: &MeshInvitation, reach: &Reach) -> Option<&'static str> {
    let is_closed = invitation.owner.is_some();
    match invitation.scope {
        Scope::Internet if invitation.is_tested => None,
        Scope::Internet if invitation.has_lookup => {
            Some("leave this device on until the others have joined: it looks for them")
        }
        Scope::LocalNetwork if invitation.has_lookup => Some(
            "warning: the lookup has not answered, so for now this works only on your local \
             network. The daemon goes on trying",
        ),
        Scope::LocalNetwork if is_closed && reach.is_behind_two_routers => Some(
            "warning: this works only on your local network, because your router is behind a second \
             one, perhaps your provider's. For other homes, run `config set lookup true` and invite \
             again",
        ),
        Scope::Internet if is_closed => Some(
            "leave this device on until the others have joined. If one sends you a reply code, run \
             `pocketmesh join REPLY` here",
        ),
        Scope::Internet => Some("nobody has connected from the internet yet, so this is untested"),
        Scope::LocalNetwork if is_closed => Some(
            "warning: this works only on your local network, because the router does not tell its \
             address. For other homes, switch its UPnP on, run `config set lookup true`, or invite \
             with `--address IP`",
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
