//! Opens the API's HTTP port, and writes its address and its tokens to the data folder.
//! specs/protocol/api.md §7.

use crate::home::{Home, layout};
use pocketmesh_api::{Loopback, Secret, Tokens};
use pocketmesh_io::atomic_file::{self, Access};
use std::{fs, io};

/// The name of the file with the port's address.
pub const URL: &str = layout::API_URL.name;
/// The name of the file with the token that allows every request.
pub const API_TOKEN: &str = layout::API_TOKEN.name;
/// The name of the file with the token for OpenAI's clients.
pub const MODELS_TOKEN: &str = layout::MODELS_TOKEN.name;
/// The name of the file with the port that those clients were told.
pub const TOLD_PORT: &str = layout::MODELS_PORT.name;
const METRICS_TOKEN: &str = layout::METRICS_TOKEN.name;

/// Opens the port, unless the owner has switched it off. A failure does not stop the daemon, or
/// else any user of the machine could do so by taking the port.
pub(crate) fn open(home: &Home) -> Option<Loopback> {
    withdraw(home);
    let settings = home.config().api;
    if !settings.http {
        return None;
    }
    let bound = bind(home, settings.port);
    if let Err(error) = &bound {
        tracing::warn!(
            "no dashboard and no metrics: {error}; if the port is taken, change api.port"
        );
    }
    bound.ok()
}

/// Removes the files with the address and the token. Another program may get the port next, and
/// clients must not send their requests to it.
pub(crate) fn withdraw(home: &Home) {
    for name in [URL, API_TOKEN] {
        // The file may not exist.
        let _ = fs::remove_file(home.dir().join(name));
    }
}

fn bind(home: &Home, port: u16) -> io::Result<Loopback> {
    let tokens = Tokens {
        // While no daemon runs, another user can take its port and collect the tokens that clients
        // send. So this one is new at each start.
        api: create_token(home, API_TOKEN)?,
        metrics: lasting_token(home, METRICS_TOKEN)?,
        models: lasting_token(home, MODELS_TOKEN)?,
    };
    let told = fs::read_to_string(home.dir().join(TOLD_PORT)).unwrap_or_default();
    let loopback = match told.trim().parse() {
        Ok(told) if port == 0 => Loopback::bind(told, tokens).or_else(|error| {
            tracing::warn!(
                "the API has left port {told} ({error}): `pocketmesh api` shows its address"
            );
            Loopback::bind(0, tokens)
        })?,
        _ => Loopback::bind(port, tokens)?,
    };
    write(home, URL, loopback.url())?;
    Ok(loopback)
}

/// This token outlives the daemon, because other programs have it in their settings.
fn lasting_token(home: &Home, name: &str) -> io::Result<Secret> {
    let text = fs::read_to_string(home.dir().join(name)).unwrap_or_default();
    text.trim().parse().or_else(|_| create_token(home, name))
}

fn create_token(home: &Home, name: &str) -> io::Result<Secret> {
    let token = Secret::generate()?;
    write(home, name, &token.reveal())?;
    Ok(token)
}

fn write(home: &Home, name: &str, line: &str) -> io::Result<()> {
    let text = format!("{line}\n");
    atomic_file::replace(&home.dir().join(name), text.as_bytes(), Access::Owner)
}
