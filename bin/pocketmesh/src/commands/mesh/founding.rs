//! `mesh create` and `mesh recover`: the commands that make a device the founder's.

use super::entering::{self, Arrival};
use crate::cli::Founder;
use crate::commands::identity;
use crate::context::Context;
use crate::exit::{Error, Exit, Outcome};
use crate::output;
use crate::twelve_words;
use pocketmesh_io::Words;
use pocketmesh_node::home::{self, address, device_name, mesh::MeshError, owner_name};
use serde_json::json;

pub async fn create(context: &Context, network: &str, closed: bool, args: Founder) -> Outcome {
    let names = names(&args)?;
    entering::require_no_daemon(context)?;
    home::mesh::require(&context.dir, None).map_err(Error::usage)?;
    let folder = entering::open(context, network, &args.device).await?;
    let words = closed.then(Words::generate).transpose();
    let words = words.map_err(Error::failed)?;
    if let Some(words) = &words {
        let founded = home::mesh::found(&folder.home, &words.mesh_seed().0, names);
        founded.map_err(Error::failed)?;
    }
    // The words come first, because they are saved nowhere, and the start can still fail.
    if context.json {
        output::json(&json!({ "network": network, "is_closed": closed, "words": words }))?;
    } else if let Some(words) = words {
        context.note(
            "Write these twelve words on paper, and keep it away from this device.\n\
             They are shown only once. Anyone with them can invite and remove members.\n",
        );
        twelve_words::print(context, &words.to_string())?;
    }
    context.note(identity::gives(folder.home.config()));
    entering::start(context, folder, &[]).await?;
    let owners = if closed { " NAME" } else { "" };
    context.note(format!("next: `{} invite{owners}`", context.program));
    Ok(Exit::Complete)
}

pub async fn recover(
    context: &Context,
    network: &str,
    mut addresses: Vec<String>,
    args: Founder,
) -> Outcome {
    let names = names(&args)?;
    addresses.iter().try_for_each(|text| address::check(text))?;
    entering::require_no_daemon(context)?;
    let earlier_pass = home::mesh::pass_in(&context.dir).map_err(Error::failed)?;
    if earlier_pass.is_none() && addresses.is_empty() {
        return Err(Error::usage(
            "this device is no member yet: name the address of one with --bootstrap",
        ));
    }
    let words: Words = twelve_words::read()?.parse().map_err(Error::usage)?;
    let folder = entering::open(context, network, &args.device).await?;
    match home::mesh::found(&folder.home, &words.mesh_seed().0, names) {
        Err(MeshError::OtherMesh(_)) => return Err(other_words()),
        founded => founded.map_err(Error::failed)?,
    }
    entering::start(context, folder, &addresses).await?;
    addresses = context.home()?.config().bootstrap.clone();
    let Arrival { mesh, failure } = entering::connect(context, &addresses).await?;
    match failure {
        // Only a member can tell whether the words are right.
        Some(failure) if earlier_pass.is_none() => {
            crate::commands::daemon::end(context).await?;
            home::mesh::forget(&context.dir).map_err(Error::failed)?;
            return Err(match mesh.exclusion {
                Some(_) => other_words(),
                None => Error::failed(format!(
                    "no member has answered ({failure}): try again, or name another with --bootstrap"
                )),
            });
        }
        Some(failure) => context.note(format!(
            "warning: no member has answered yet ({failure}); the daemon goes on trying"
        )),
        None => {}
    }
    if context.json {
        output::json(&mesh)?;
    } else {
        output::text(format!("this device has the key of `{network}` again"))?;
    }
    Ok(Exit::Complete)
}

fn names(args: &Founder) -> Result<home::mesh::Founder, Error> {
    Ok(home::mesh::Founder {
        owner: owner_name(args.owner.clone()).map_err(Error::usage)?,
        device: device_name(args.device.name.clone()).map_err(Error::usage)?,
    })
}

fn other_words() -> Error {
    Error::usage("these are not the words of this mesh: use those that `mesh create` has shown")
}
