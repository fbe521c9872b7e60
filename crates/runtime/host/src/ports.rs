//! The HTTP ports of a daemon, as files in its data folder tell them to clients.
//! specs/protocol/api.md §7.

use pocketmesh_api::{
    Secret,
    server::{LimitedToken, ServicePort},
};
use pocketmesh_home::{Home, layout::Entry};
use pocketmesh_io::atomic_file::{self, Access};
use std::{fs, io};

/// How a service lets clients in that must reach only its own requests.
#[derive(Clone, Copy)]
pub struct LimitedAccess {
    /// The file with the address of its port. The daemon removes it while the port is closed.
    pub url: Entry,
    /// Reads or makes the token, which also holds on the daemon's own port.
    pub token: fn(&Home) -> io::Result<LimitedToken>,
    /// Opens the port, and writes its address.
    pub bind: fn(&Home, Secret) -> Option<ServicePort>,
}

/// Binds `port`. If that is 0, it prefers the one in this file.
pub fn at_told_port<T>(
    home: &Home,
    file: Entry,
    port: u16,
    bind: impl Fn(u16) -> io::Result<T>,
) -> io::Result<T> {
    let told = fs::read_to_string(file.path(home.dir())).unwrap_or_default();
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
pub fn lasting_token(home: &Home, file: Entry) -> io::Result<Secret> {
    let text = fs::read_to_string(file.path(home.dir())).unwrap_or_default();
    text.trim().parse().or_else(|_| create_token(home, file))
}

pub fn create_token(home: &Home, file: Entry) -> io::Result<Secret> {
    let token = Secret::generate()?;
    write(home, file, &token.reveal())?;
    Ok(token)
}

pub fn write(home: &Home, file: Entry, line: &str) -> io::Result<()> {
    let text = format!("{line}\n");
    atomic_file::replace(&file.path(home.dir()), text.as_bytes(), Access::Owner)
}
