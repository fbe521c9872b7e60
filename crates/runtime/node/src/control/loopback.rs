//! Opens the API's HTTP ports, and writes their addresses and tokens to the data folder.
//! specs/protocol/api.md §7.

use pocketmesh_api::{Loopback, ModelPort, Secret, Tokens};
use pocketmesh_home::{Home, layout};
use pocketmesh_io::atomic_file::{self, Access};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::{fs, io};

/// The name of the file with the port's address.
const URL: &str = layout::API_URL.name;
/// The name of the file with the token that allows every request.
const API_TOKEN: &str = layout::API_TOKEN.name;
/// The name of the file with the token for OpenAI's clients.
const MODELS_TOKEN: &str = layout::MODELS_TOKEN.name;
/// The name of the file with the port that those clients were told.
const TOLD_PORT: &str = layout::MODELS_PORT.name;
/// The name of the file with the address of the models' own port.
const MODELS_URL: &str = layout::MODELS_URL.name;
/// The name of the file with that port, once clients were told it.
const TOLD_MODELS_PORT: &str = layout::MODELS_OWN_PORT.name;
const METRICS_TOKEN: &str = layout::METRICS_TOKEN.name;

/// Opens the port, unless the owner has switched it off. A failure does not stop the daemon, or
/// else any user of the machine could do so by taking the port.
pub(crate) fn open(home: &Home) -> Option<Loopback> {
    withdraw(home);
    let settings = &home.config().api;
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
    for name in [URL, MODELS_URL, API_TOKEN] {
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
    let mut loopback = at_told_port(home, TOLD_PORT, port, |it| Loopback::bind(it, tokens))?;
    write(home, URL, loopback.url())?;
    match bind_for_models(home, tokens.models) {
        Ok(models) => loopback.add(models),
        Err(error) => tracing::warn!(
            "the models have no port: {error}; change api.models_port or api.models_address"
        ),
    }
    Ok(loopback)
}

fn bind_for_models(home: &Home, key: Secret) -> io::Result<ModelPort> {
    let settings = &home.config().api;
    let bind = |port| {
        let address = (settings.models_address, port).into();
        ModelPort::bind(address, key, settings.models_origins.clone())
    };
    let port = at_told_port(home, TOLD_MODELS_PORT, settings.models_port, bind)?;
    let mut address = port.address()?;
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    write(home, MODELS_URL, &format!("http://{address}"))?;
    Ok(port)
}

/// Binds `port`. If that is 0, it prefers the one in this file.
fn at_told_port<T>(
    home: &Home,
    file: &str,
    port: u16,
    bind: impl Fn(u16) -> io::Result<T>,
) -> io::Result<T> {
    let told = fs::read_to_string(home.dir().join(file)).unwrap_or_default();
    match told.trim().parse() {
        Ok(told) if port == 0 => bind(told).or_else(|error| {
            tracing::warn!(
                "the API has left port {told} ({error}): `pocketmesh api` shows its address"
            );
            bind(0)
        }),
        _ => bind(port),
    }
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
