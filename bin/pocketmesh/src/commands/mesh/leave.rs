//! `mesh leave`, and the same step before a device enters another mesh.

use crate::commands::{daemon, service};
use crate::system::supervisor::Supervisor;
use pocketmesh_cli::background;
use pocketmesh_cli::{
    args::Daemon,
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
    ui::question,
};
use pocketmesh_home::{self as home, EditError, Home, layout::MESH_KEY, mesh::MeshError};
use pocketmesh_io::atomic_file;
use pocketmesh_node::{lock_folder, open_in_network};
use pocketmesh_types::PeerId;
use serde_json::json;
use std::{fs, path::PathBuf};

/// What a device had before it left.
pub struct Left {
    folder: PathBuf,
    service: Option<Box<dyn Supervisor>>,
}

impl Left {
    /// Puts it back in place of the new peer, which no mesh has let in.
    pub async fn undo(self, context: &Context, was_running: bool) -> Result<(), Error> {
        let lock = lock_folder(&context.dir).await.map_err(Error::failed)?;
        let moved = fs::remove_dir_all(&context.dir)
            .and_then(|()| atomic_file::rename(&self.folder, &context.dir));
        moved.map_err(|error| {
            Error::failed(format!(
                "cannot move {} back: {error}",
                self.folder.display()
            ))
        })?;
        drop(lock);
        context.note("this device stays in its old mesh, with all its data");
        match self.service {
            Some(supervisor) => service::install(context, &*supervisor).await,
            None if was_running => background::start(context, &Daemon::default()).await,
            None => Ok(()),
        }
    }
}

pub async fn leave(context: &Context, yes: bool) -> Outcome {
    if !context.home()?.journal().exists() && !context.is_in_closed_mesh() {
        return Err(Error::usage(
            "this device is in no mesh yet: `pocketmesh join` enters one",
        ));
    }
    let Left { folder, .. } = set_aside(context, yes).await?;
    if context.json {
        output::json(&json!({ "folder": folder }))?;
    } else {
        output::text(format!(
            "this device has left; its data is in {}",
            folder.display()
        ))?;
    }
    Ok(Exit::Complete)
}

/// Fails if the folder is bound to another mesh than this one, unless the person agrees to leave that.
pub async fn make_room(
    context: &Context,
    network: &str,
    mesh: Option<PeerId>,
    switch: bool,
) -> Result<Option<Left>, Error> {
    match obstacle(context, network, mesh).await? {
        None => Ok(None),
        Some(error) if !switch && question::person(context).is_none() => Err(error),
        Some(_) => set_aside(context, switch).await.map(Some),
    }
}

async fn obstacle(
    context: &Context,
    network: &str,
    mesh: Option<PeerId>,
) -> Result<Option<Error>, Error> {
    match home::mesh::require(&context.dir, mesh) {
        Err(error @ MeshError::OtherMesh(_)) => return Ok(Some(Error::usage(error))),
        checked => checked.map_err(Error::usage)?,
    }
    if !Home::is_initialised(&context.dir) || Home::is_in_use(&context.dir) {
        return Ok(None);
    }
    let lock = lock_folder(&context.dir).await.map_err(Error::failed)?;
    match open_in_network(&lock, network) {
        Ok(_) => Ok(None),
        Err(error @ EditError::Settled { .. }) => Ok(Some(error.into())),
        Err(error) => Err(error.into()),
    }
}

async fn set_aside(context: &Context, yes: bool) -> Result<Left, Error> {
    let home = context.home()?;
    let folder = home::place_after_leaving(&home);
    context.note(consequences(context, &home));
    question::confirm("leave?", yes)?;
    let service = service::installed(context);
    if let Some(supervisor) = &service {
        // After a reboot, the new peer would work for anybody on the local network.
        supervisor.remove()?;
    }
    if Home::is_in_use(&context.dir) {
        daemon::end(context).await?;
    }
    let _lock = lock_folder(&context.dir).await.map_err(Error::failed)?;
    home::leave(home).map_err(Error::failed)?;
    Ok(Left { folder, service })
}

fn consequences(context: &Context, home: &Home) -> String {
    let mut text = format!(
        "this device leaves `{}`. Its daemon, its jobs and its scheduled backups stop.\n  \
         keepers delete its backups in time: fetch what you need first.\n  \
         nothing is deleted here: results, credit and keys move to {}, which --data-dir can open.\n  \
         a closed mesh and a fleet list the device until somebody removes it.",
        home.config().network,
        home::place_after_leaving(home).display()
    );
    for service in &context.services {
        if let Some(warning) = service.leaving_warning(home) {
            text += &format!("\nwarning: {warning}");
        }
    }
    if MESH_KEY.path(home.dir()).exists() {
        text +=
            "\nwarning: it is the founder's device: without a deputy, nobody can invite or remove.";
    }
    text
}
