//! `invite`, `join` and `mesh`: starting a mesh, and who belongs to it.

pub mod entering;
mod founding;
pub mod install_line;
mod invite;
mod join;
mod leave;
mod lookup;
mod members;
mod reply;

pub use invite::invite;
pub use join::join;

use crate::cli::Mesh;
use crate::commands::admission::consequences;
use pocketmesh_api::mesh::{self as api, CHANGE_MESH, GET_MESH, GET_NAMES, MeshChange};
use pocketmesh_cli::{
    context::Context,
    format::{names, spending::if_priced},
    outcome::{Error, Exit, Outcome},
    output,
    ui::question,
};
use pocketmesh_home::device_name;
use serde_json::json;

const LOSSES: &str = "a removed device can no longer read its backups here. Keepers \
    delete those backups in time, unless its owner restores them on a device that is a member.";

const AFTER_REMOVAL: &str = "its fleet ends its tasks, and serves it again only if it returns.
  to keep it out of the fleet, its owner runs `pocketmesh fleet remove`.
  if it was lost or stolen, the founder repeats this command with --stolen.";

const THEFT: &str = "its key can never join this mesh again, and its fleet ends its tasks. \
    Its owner's open invitations are withdrawn, so a new device needs a new one.";

const AFTER_THEFT: &str = "left for its owner to do:
  check the devices that ran its native tasks: what those have changed stays.
  if it had the storage recovery phrase, store the files under a new one.
  if it was the custodian of a storage, name another with `pocketmesh storage custodian`.
  if it managed a fleet, run `pocketmesh fleet leave` on the other devices, and begin a new one.";

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Mesh) -> Outcome {
    let mut is_warned = false;
    let change = match command {
        Mesh::Create {
            network,
            closed,
            lookup,
            no_lookup,
            founder,
        } => {
            let lookup = (lookup || no_lookup).then_some(lookup);
            return founding::create(context, &network, closed, lookup, founder).await;
        }
        Mesh::Recover {
            network,
            bootstrap,
            founder,
        } => return founding::recover(context, &network, bootstrap, founder).await,
        Mesh::Members => None,
        Mesh::Reply(router) => return reply::print(context, router).await,
        Mesh::Leave { yes } => return leave::leave(context, yes).await,
        Mesh::Rename { name } => return rename(context, name),
        Mesh::Remove {
            member,
            stolen,
            yes,
        } => {
            let mut devices = names::devices_of(&member);
            devices.extend(names::find(&member).or(member.parse().ok()));
            consequences::warn_of_removal(context, &devices).await;
            if !yes && question::person(context).is_some() {
                question::confirm(&format!("{}\nremove {member}?", losses(stolen)), false)?;
                is_warned = true;
            }
            Some(if stolen {
                MeshChange::Disown(member)
            } else {
                MeshChange::Remove(member)
            })
        }
        Mesh::Withdraw { owner } => Some(MeshChange::Withdraw(owner)),
        Mesh::Admit { device } => Some(MeshChange::Admit(device)),
        Mesh::Appoint { member } => Some(MeshChange::Appoint(member)),
        Mesh::Dismiss { member } => Some(MeshChange::Dismiss(member)),
    };
    let mesh = match &change {
        None => context.client().call(GET_MESH, ()).await?,
        Some(change) => apply(context, change).await?,
    };
    if context.json {
        output::json(&mesh)?;
    } else {
        output::text(members::page(&mesh))?;
    }
    if let Some(removal @ (MeshChange::Remove(_) | MeshChange::Disown(_))) = &change {
        let is_stolen = matches!(removal, MeshChange::Disown(_));
        if !is_warned {
            context.note(losses(is_stolen));
        }
        context.note(if is_stolen {
            AFTER_THEFT
        } else {
            AFTER_REMOVAL
        });
    }
    if change.is_some() && members::is_alone(&mesh) {
        context.note(
            "warning: no member is connected, so none has heard of this yet: keep the daemon running",
        );
    }
    Ok(Exit::Complete)
}

/// What a removal takes away.
fn losses(is_stolen: bool) -> String {
    let losses = format!("{LOSSES}{}", if_priced(" It also loses its credit."));
    if is_stolen {
        format!("{losses}\n{THEFT}")
    } else {
        losses
    }
}

/// Says who is out and who is back, since one command can concern several devices.
async fn apply(context: &Context, change: &MeshChange) -> Result<api::Mesh, Error> {
    let mut before = context.client().call(GET_NAMES, ()).await?.names;
    let mesh = context.client().call(CHANGE_MESH, change).await?;
    for member in &mesh.members {
        if let (None, Some(name), MeshChange::Disown(_)) =
            (before.remove(&member.peer), &member.name, change)
        {
            context.note(format!("{name} is a member again"));
        }
    }
    for name in before.values() {
        context.note(format!("removed {name}"));
    }
    Ok(mesh)
}

fn rename(context: &Context, name: String) -> Outcome {
    let name = device_name(Some(name)).map_err(Error::usage)?;
    let mut home = context.home()?;
    if !context.is_in_closed_mesh() {
        return Err(Error::usage(
            "devices have names only in a closed mesh: join one with --name",
        ));
    }
    let _lock = context.lock_settings();
    home.change_setting("name", Some(&name))?;
    if context.json {
        output::json(&json!({ "name": name }))?;
    } else {
        output::text(format!(
            "this device is called {name}; connected members hear of it in a moment"
        ))?;
    }
    Ok(Exit::Complete)
}
