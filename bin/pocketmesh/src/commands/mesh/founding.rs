//! `mesh create` and `mesh recover`: the commands that make a device the founder's.

use super::entering::{self, Arrival};
use super::{leave, lookup, members::is_alone};
use crate::cli::Founder;
use crate::commands::identity;
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
    ui::twelve_words::{self, Phrase},
};
use pocketmesh_home::{self as home, Home, address, device_name, mesh::MeshError, owner_name};
use pocketmesh_io::Words;
use serde_json::json;
use std::{net::TcpListener, time::Duration};

const PHRASE: Phrase = Phrase {
    subject: "mesh",
    label: "Mesh recovery phrase, for `pocketmesh mesh recover`:",
};

/// Members dial a device that has long been absent only every four minutes.
const CALLED_WITHIN: Duration = Duration::from_secs(250);

pub async fn create(
    context: &Context,
    network: &str,
    closed: bool,
    lookup: Option<bool>,
    args: Founder,
) -> Outcome {
    let names = names(&args, true)?;
    entering::require_no_daemon(context)?;
    leave::make_room(context, network, None, false).await?;
    let has_lookup = closed && lookup::is_chosen(context, lookup);
    let mut folder = entering::open(context, network, &args.device).await?;
    let words = closed.then(|| draw_words(&folder.home)).transpose()?;
    if let Some(words) = &words {
        lookup::set(&mut folder, has_lookup)?;
        entering::welcome_members(&mut folder)?;
        let founded = home::mesh::found(&folder.home, &words.mesh_seed().0, names);
        founded.map_err(Error::failed)?;
    }
    let config = folder.home.config();
    let mut terms = vec![identity::gives(config) + "."];
    terms.extend(closed.then(|| entering::TO_MEMBERS.into()));
    terms.extend(entering::opens_port(config, closed));
    terms.extend((has_lookup && lookup.is_some()).then(|| lookup::IN_USE.into()));
    context.note(terms.join("\n  "));
    let started = entering::start(context, folder, &[]).await;
    if started.is_ok() {
        let owners = if closed { " NAME" } else { "" };
        context.note(format!("next: `{} invite{owners}`", context.program));
    }
    // The words are saved nowhere, so they are shown even if the start has failed.
    if context.json {
        output::json(&json!({ "network": network, "is_closed": closed, "words": words }))?;
    } else if let Some(words) = words {
        context.note(
            "\nWrite this phrase and its title on paper now, and keep it away from this device.\n\
             It is shown only once. Anyone with it can invite and remove members.",
        );
        twelve_words::print(context, PHRASE, &words.to_string())?;
    }
    started.map(|()| Exit::Complete)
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
    let names = names(&args, false)?;
    addresses.iter().try_for_each(|text| address::check(text))?;
    entering::require_no_daemon(context)?;
    let earlier_pass = home::mesh::pass_in(&context.dir).map_err(Error::failed)?;
    let words: Words = twelve_words::read(PHRASE)?.parse().map_err(Error::usage)?;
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
        let what = "waiting for a member to dial this home";
        if let Some(met) = entering::await_member(context, what, CALLED_WITHIN).await {
            failure = failure.filter(|_| is_alone(&met));
            mesh = met;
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

fn names(args: &Founder, is_new: bool) -> Result<home::mesh::Founder, Error> {
    Ok(home::mesh::Founder {
        owner: owner_name(args.owner.clone()).map_err(Error::usage)?,
        device: device_name(args.device.name.clone()).map_err(Error::usage)?,
        has_gifts: is_new,
    })
}

fn other_words() -> Error {
    Error::usage("these are not the words of this mesh: use those that `mesh create` has shown")
}
