//! `config`: shows and changes the settings.
//!
//! A running daemon makes a change itself, so that it takes effect at once. Otherwise the
//! configuration file is edited.

use crate::cli::Config;
use pocketmesh_api::{ChangeSetting, ClientError, Setting, config::CHANGE_SETTING};
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::{EditError, Home};
use std::process::Command;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Config) -> Outcome {
    match command {
        Config::List => list(context),
        Config::Get { key } => get(context, &key),
        Config::Set { key, value } => change(context, key, Some(value)).await,
        Config::Unset { key } => change(context, key, None).await,
        Config::Edit => edit(context),
    }?;
    Ok(Exit::Complete)
}

fn list(context: &Context) -> Result<(), Error> {
    let settings = context.home()?.settings()?;
    if context.json {
        return output::json(&settings);
    }
    for group in settings.chunk_by(|a, b| a.help == b.help) {
        group.iter().map(line).try_for_each(output::page)?;
        if context.verbose > 0 {
            output::page(format!("    {}\n\n", group[0].help))?;
        }
    }
    Ok(())
}

fn get(context: &Context, key: &str) -> Result<(), Error> {
    let setting = find(context, key)?;
    if context.json {
        return output::json(&setting);
    }
    let Some(value) = setting.value.or(setting.default) else {
        context.note(format!("{key} is not set. {}", setting.help));
        return Ok(());
    };
    if context.verbose > 0 {
        context.note(setting.help);
    }
    output::text(one_line(&value))
}

async fn change(context: &Context, key: String, value: Option<String>) -> Result<(), Error> {
    let _lock = context.lock_settings();
    if let ("network", Some(network)) = (key.as_str(), &value) {
        super::identity::change_network(context, network).await?;
    }
    let change = ChangeSetting { key, value };
    let key = &change.key;
    match context.client().call(CHANGE_SETTING, &change).await {
        Ok(config) if config.needs_restart.contains(key) => {
            context.note("restart the daemon to apply this change");
        }
        Ok(_) => {}
        Err(ClientError::NoDaemon(_)) => {
            context
                .home()?
                .change_setting(key, change.value.as_deref())?;
        }
        Err(error) => return Err(error.into()),
    }
    if ["provide.private", "allow.requesters", "keep.space"].contains(&key.as_str()) {
        context.warn_of_settings(&context.home()?);
    }
    let setting = find(context, key)?;
    if context.json {
        output::json(&setting)
    } else {
        output::page(line(&setting))
    }
}

/// Edits the file in place. That is safe, because a running daemon ignores an invalid file.
fn edit(context: &Context) -> Result<(), Error> {
    let path = Home::config_of(&context.dir);
    // A file with a mistake has to open too.
    if !path.exists() {
        context.home()?;
    }
    let variables = ["VISUAL", "EDITOR"].into_iter().flat_map(std::env::var);
    let mut commands = variables.filter_map(|editor| shlex::split(&editor));
    let words = commands
        .find(|words| !words.is_empty())
        .unwrap_or_else(|| vec!["vi".into()]);
    let editor = &words[0];
    let status = Command::new(editor).args(&words[1..]).arg(path).status();
    if !status.is_ok_and(|status| status.success()) {
        return Err(Error::failed(format!(
            "the editor `{editor}` failed: name another one in the variable VISUAL"
        )));
    }
    context.home().map(drop)
}

fn find(context: &Context, key: &str) -> Result<Setting, Error> {
    let settings = context.home()?.settings()?;
    let setting = settings.into_iter().find(|setting| setting.key == key);
    Ok(setting.ok_or_else(|| EditError::no_setting(key))?)
}

fn line(setting: &Setting) -> String {
    let key = &setting.key;
    match (&setting.value, &setting.default) {
        (Some(value), _) => format!("{key} = {}", one_line(value)),
        (None, Some(default)) => format!("{key} = {default} (default)"),
        (None, None) => format!("{key} (not set)"),
    }
}
