//! Opens the API's HTTP ports, and writes their addresses and tokens to the data folder.
//! specs/protocol/api.md §7.

use pocketmesh_api::{Loopback, Tokens};
use pocketmesh_home::{
    Home,
    layout::{API_TOKEN, API_URL, METRICS_TOKEN, TOLD_PORT},
};
use pocketmesh_host::{
    Declaration,
    ports::{at_told_port, create_token, lasting_token, write},
};
use std::{fs, io};

/// Opens the port, unless the owner has switched it off. A failure does not stop the daemon, or
/// else any user of the machine could do so by taking the port.
pub(crate) fn open(home: &Home, services: &[Declaration]) -> Option<Loopback> {
    withdraw(home, services);
    let settings = &home.config().api;
    if !settings.http {
        return None;
    }
    let bound = bind(home, settings.port, services);
    if let Err(error) = &bound {
        tracing::warn!(
            "no dashboard and no metrics: {error}; if the port is taken, change api.port"
        );
    }
    bound.ok()
}

/// Removes the files with the address and the token. Another program may get the port next, and
/// clients must not send their requests to it.
pub(crate) fn withdraw(home: &Home, services: &[Declaration]) {
    let of_services = services
        .iter()
        .filter_map(|service| Some(service.access?.url));
    for file in of_services.chain([API_URL, API_TOKEN]) {
        // The file may not exist.
        let _ = fs::remove_file(file.path(home.dir()));
    }
}

fn bind(home: &Home, port: u16, services: &[Declaration]) -> io::Result<Loopback> {
    let tokens = Tokens {
        // While no daemon runs, another user can take its port and collect the tokens that clients
        // send. So this one is new at each start.
        api: create_token(home, API_TOKEN)?,
        metrics: lasting_token(home, METRICS_TOKEN)?,
    };
    let accesses = || services.iter().filter_map(|service| service.access);
    let limited: Vec<_> = accesses()
        .map(|access| (access.token)(home))
        .collect::<io::Result<_>>()?;
    let bind = |port| Loopback::bind(port, tokens, limited.clone());
    let mut loopback = at_told_port(home, TOLD_PORT, port, bind)?;
    write(home, API_URL, loopback.url())?;
    for (access, limited) in accesses().zip(limited) {
        if let Some(port) = (access.bind)(home, limited.token) {
            loopback.add(port);
        }
    }
    Ok(loopback)
}
