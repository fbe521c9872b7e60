//! `init`, `key`, `id` and `version`, which need no daemon.

use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output, unsealed,
};
use pocketmesh_home::{
    Config, Home, InitOptions, KeyError, OpenError, Profile, Setting, Size, confirm_network,
};
use pocketmesh_node::{lock_folder, open_in_network};
use pocketmesh_types::text::count;
use serde_json::json;
use std::path::Path;

/// Creates a new peer.
pub async fn init(context: &Context, network: Option<String>, profile: Option<Profile>) -> Outcome {
    if Home::is_initialised(&context.dir) {
        if profile.is_some() {
            context.note("--profile applies only to a new peer: use `config set` instead");
        }
        return init_again(context, network).await;
    }
    let is_named = network.is_some();
    let options = InitOptions {
        network,
        is_unsealed: unsealed::is_unsealed(),
    };
    let mut home = Home::init(&context.dir, options)?;
    if is_named {
        confirm_network(&home)?;
    }
    unsealed::note_new_peer(context, &home);
    if let Some(profile) = profile {
        home.apply_profile(profile)?;
    }
    let settings = profile.map(Profile::settings).unwrap_or_default();
    show(context, &home, true, &settings)
}

/// A second `init` changes nothing but the network, so that scripts can start with one.
async fn init_again(context: &Context, network: Option<String>) -> Outcome {
    if let Some(network) = network {
        change_network(context, &network).await?;
    }
    show(context, &context.home()?, false, &[])
}

/// Moves the data folder to this network, unless it is there already.
pub async fn change_network(context: &Context, network: &str) -> Result<(), Error> {
    match Home::open(&context.dir) {
        Ok(home) if home.config().network == network => return Ok(confirm_network(&home)?),
        Ok(_) | Err(OpenError::OtherNetwork { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    if Home::is_in_use(&context.dir) {
        return Err(Error::usage(format!(
            "the network cannot change while the daemon runs: end it with `{} stop` first",
            context.program
        )));
    }
    let lock = lock_folder(&context.dir).await.map_err(Error::failed)?;
    open_in_network(&lock, network)?;
    context.note(format!("this peer now belongs to the network `{network}`"));
    Ok(())
}

fn show(context: &Context, home: &Home, created: bool, settings: &[Setting]) -> Outcome {
    let peer = home.seed().map_err(Error::failed)?.peer();
    if context.json {
        let network = &home.config().network;
        output::json(&json!({
            "peer": peer, "network": network, "data_dir": home.dir(), "created": created,
            "settings": settings,
        }))?;
        return Ok(Exit::Complete);
    }
    let already = if created {
        ""
    } else {
        "this folder already holds a peer, which keeps its key\n"
    };
    let welcome = welcome(context, home, &peer.to_string(), settings);
    output::page(format!("{already}{welcome}"))?;
    Ok(Exit::Complete)
}

/// What a person should know before starting the daemon.
fn welcome(context: &Context, home: &Home, peer: &str, settings: &[Setting]) -> String {
    let config = home.config();
    let gives = gives(config);
    format!(
        "peer     {peer}\n\
         network  {}\n\
         folder   {}\n\n  {gives}.\n{}  to change this, use `config set` or edit {}\n\n\
         next: `{} daemon`",
        config.network,
        home.dir().display(),
        profile_lines(settings),
        home.config_path().display(),
        context.program,
    )
}

/// What a device with these settings does for others.
pub fn gives(config: &Config) -> String {
    if config.provide.enabled && config.provide.private {
        "this device works only for you and your fleet, until `config set provide.private false`"
            .into()
    } else if config.provide.enabled {
        format!(
            "while the daemon runs, this device runs others' tasks in a sandbox, at low priority,\n  \
             on {} with up to {} of memory and {} of disk",
            count(config.provide.cores().into(), "core"),
            Size(config.provide.memory()),
            config.storage.quota,
        )
    } else {
        "this device runs no tasks for others".into()
    }
}

/// What a profile has set. Each setting is below its meaning: a phone has no room for two columns.
pub fn profile_lines(settings: &[Setting]) -> String {
    if settings.is_empty() {
        return String::new();
    }
    let lines: String = settings
        .iter()
        .map(
            |Setting {
                 key,
                 value,
                 meaning,
             }| format!("    {meaning}:\n      {key} = {value}\n"),
        )
        .collect();
    format!("\n  the profile has set:\n{lines}\n")
}

/// Writes the peer's key to a new file.
pub fn export(context: &Context, file: &Path) -> Outcome {
    let shown = file.display();
    context
        .home()?
        .export_key(file)
        .map_err(|error| match error {
            KeyError::Exists(_) => Error::usage(format!("{shown} exists already: name a new file")),
            error => Error::failed(error),
        })?;
    context.note(format!(
        "keep {shown} secret: with it, anybody can act as this peer\n\
         to keep your accounts, jobs and fleet too, stop the daemon and copy {}",
        context.dir.display()
    ));
    id(context)
}

/// Creates a peer with an exported key.
pub fn import(context: &Context, file: &Path) -> Outcome {
    if Home::is_initialised(&context.dir) {
        return Err(Error::usage(format!(
            "{} holds a peer already, which would be lost: name a new folder with --data-dir",
            context.dir.display()
        )));
    }
    if let Err(OpenError::Damaged { .. }) = Home::open(&context.dir) {
        return Err(Error::usage(format!(
            "{} has lost its key: import it into a new --data-dir, and copy identity.key from there",
            context.dir.display()
        )));
    }
    let home = Home::import_key(&context.dir, file, unsealed::is_unsealed())?;
    unsealed::note_new_peer(context, &home);
    context.note("only one device may use this key: stop the daemon on the old one");
    show(context, &home, true, &[])
}

/// Prints the peer's id.
pub fn id(context: &Context) -> Outcome {
    let home = context.home()?;
    let peer = home.seed().map_err(Error::failed)?.peer();
    if context.json {
        output::json(&json!({ "peer": peer, "network": home.config().network }))?;
    } else {
        output::text(peer.to_string())?;
    }
    Ok(Exit::Complete)
}

/// Prints the version.
pub fn version(context: &Context) -> Outcome {
    let version = env!("CARGO_PKG_VERSION");
    if context.json {
        output::json(&json!({ "version": version }))?;
    } else {
        output::text(format!("pocketmesh {version}"))?;
    }
    Ok(Exit::Complete)
}
