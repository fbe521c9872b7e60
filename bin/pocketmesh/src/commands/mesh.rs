//! `invite`, `join` and `mesh`: starting a mesh, and who belongs to it.

mod entering;
mod founding;
mod install_line;
mod invite;
mod join;
mod members;

pub use invite::invite;
pub use join::join;

use crate::cli::Mesh;
use crate::context::Context;
use crate::exit::{Exit, Outcome};
use crate::output;
use pocketmesh_api::mesh::{CHANGE_MESH, GET_MESH, MeshChange};

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Mesh) -> Outcome {
    let change = match command {
        Mesh::Create {
            network,
            closed,
            founder,
        } => return founding::create(context, &network, closed, founder).await,
        Mesh::Recover {
            network,
            bootstrap,
            founder,
        } => return founding::recover(context, &network, bootstrap, founder).await,
        Mesh::Members => None,
        Mesh::Remove {
            member,
            stolen: true,
        } => Some(MeshChange::Disown(member)),
        Mesh::Remove { member, .. } => Some(MeshChange::Remove(member)),
        Mesh::Appoint { member } => Some(MeshChange::Appoint(member)),
        Mesh::Dismiss { member } => Some(MeshChange::Dismiss(member)),
    };
    let mesh = match &change {
        None => context.client().call(GET_MESH, ()).await?,
        Some(change) => context.client().call(CHANGE_MESH, change).await?,
    };
    if context.json {
        output::json(&mesh)?;
    } else {
        output::text(members::page(&mesh))?;
    }
    if change.is_some() && !mesh.members.iter().any(|member| member.is_connected) {
        context.note(
            "warning: no member is connected, so none has heard of this yet: keep the daemon running",
        );
    }
    Ok(Exit::Complete)
}
