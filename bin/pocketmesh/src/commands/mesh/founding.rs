//! `mesh create` and `mesh recover`: the commands that make a device the founder's.

use super::entering::{self, Arrival};
use super::{leave, members::is_alone};
use crate::cli::Founder;
use crate::commands::{identity, trust};
use crate::context::Context;
use crate::outcome::{Error, Exit, Outcome};
use crate::output;
use crate::ui::twelve_words::{self, Phrase};
use pocketmesh_api::mesh::GET_MESH;
use pocketmesh_io::Words;
use pocketmesh_node::Home;
use pocketmesh_node::home::{self, address, device_name, mesh::MeshError, owner_name};
use serde_json::json;
use std::{net::TcpListener, time::Duration};

/// Members dial a device that has long been absent only every four minutes.
const CALLED_WITHIN: Duration = Duration::from_secs(250);

pub async fn create(context: &Context, network: &str, closed: bool, args: Founder) -> Outcome {
    let names = names(&args)?;
    entering::require_no_daemon(context)?;
    leave::make_room(context, network, None, false).await?;
    let mut folder = entering::open(context, network, &args.device).await?;
    let words = closed.then(|| draw_words(&folder.home)).transpose()?;
    if let Some(words) = &words {
        entering::welcome_members(&mut folder)?;
        let founded = home::mesh::found(&folder.home, &words.mesh_seed().0, names);
        founded.map_err(Error::failed)?;
    }
    // The words come first, because they are saved nowhere, and the start can still fail.
    if context.json {
        output::json(&json!({ "network": network, "is_closed": closed, "words": words }))?;
    } else if let Some(words) = words {
        context.note(
            "Write this phrase and its title on paper, and keep it away from this device.\n\
             The words are shown only once. Anyone with them can invite and remove members.\n",
        );
        twelve_words::print(context, Phrase::Mesh, &words.to_string())?;
    }
    context.note(identity::gives(folder.home.config()));
    if closed {
        context.note(format!("  {}", entering::TO_MEMBERS));
    }
    entering::start(context, folder, &[]).await?;
    let owners = if closed { " NAME" } else { "" };
    context.note(format!("next: `{} invite{owners}`", context.program));
    trust::offer(context, false).await
}

/// The words are fitted to the port, which the owner may have opened already.
fn draw_words(home: &Home) -> Result<Words, Error> {
    loop {
        let words = Words::generate().map_err(Error::failed)?;
        if home::mesh::suits_port(home, &words) {
            return Ok(words);
        }
    }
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
    let words: Words = twelve_words::read(Phrase::Mesh)?
        .parse()
        .map_err(Error::usage)?;
    let is_new = !Home::is_initialised(&context.dir);
    let mut folder = entering::open(context, network, &args.device).await?;
    let listen = json!(folder.home.config().listen).to_string();
    if earlier_pass.is_none() {
        listen_at(&mut folder.home, home::mesh::port_of(&words), is_new)?;
        context.note(entering::TO_MEMBERS);
        entering::welcome_members(&mut folder)?;
    }
    match home::mesh::found(&folder.home, &words.mesh_seed().0, names) {
        Err(MeshError::OtherMesh(_)) => return Err(other_words()),
        founded => founded.map_err(Error::failed)?,
    }
    entering::start(context, folder, &addresses).await?;
    addresses = context.home()?.config().bootstrap.clone();
    let Arrival {
        mut mesh,
        mut failure,
    } = entering::connect(context, &addresses).await?;
    if failure.is_some() && earlier_pass.is_none() && mesh.exclusion.is_none() {
        let find = async || {
            context
                .client()
                .call(GET_MESH, ())
                .await
                .ok()
                .filter(|it| !is_alone(it))
        };
        let what = "waiting for a member to dial this home";
        if let Some(met) = entering::wait_for(context, what, CALLED_WITHIN, find).await {
            (mesh, failure) = (met, None);
        }
    }
    match failure {
        // Only a member can tell whether the words are right.
        Some(failure) if earlier_pass.is_none() => {
            crate::commands::daemon::end(context).await?;
            home::mesh::forget(&context.dir).map_err(Error::failed)?;
            context.home()?.change_setting("listen", Some(&listen))?;
            return Err(match mesh.exclusion {
                Some(_) => other_words(),
                None => Error::failed(format!(
                    "no member has answered ({failure}): try again, or name a reachable one with \
                     --bootstrap"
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

/// Listens where the members knew the lost device. The ports of an existing folder stay too.
fn listen_at(home: &mut Home, port: u16, is_new: bool) -> Result<(), Error> {
    let old = &home.config().listen;
    if old.iter().any(|it| address::port(it) == Some(port))
        || TcpListener::bind(("0.0.0.0", port)).is_err()
    {
        return Ok(());
    }
    let first = old
        .first()
        .and_then(|it| address::port(it))
        .unwrap_or_default();
    let moved = old.iter().filter(|it| address::port(it) == Some(first));
    let moved = moved.map(|it| it.replace(&format!("p/{first}"), &format!("p/{port}")));
    let all = Vec::from_iter(moved.chain(old.iter().filter(|_| !is_new).cloned()));
    Ok(home.change_setting("listen", Some(&json!(all).to_string()))?)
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
