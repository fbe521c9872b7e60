//! Opens the port of the models. specs/protocol/api.md §9.
//!
//! Its settings are in the table `[api]`, and every build keeps its files, since they are beside
//! those of the daemon's own port.

use pocketmesh_api::{
    Secret,
    server::{LimitedToken, ServicePort},
};
use pocketmesh_home::{
    Home,
    layout::{MODELS_OWN_PORT, MODELS_TOKEN, MODELS_URL},
};
use pocketmesh_host::ports::{LimitedAccess, at_told_port, lasting_token, write};
use pocketmesh_openai::{is_for_models, restriction};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

pub const ACCESS: LimitedAccess = LimitedAccess {
    url: MODELS_URL,
    token,
    bind: |home, key| bind(home, key).inspect_err(warn).ok(),
};

fn token(home: &Home) -> io::Result<LimitedToken> {
    Ok(LimitedToken {
        token: lasting_token(home, MODELS_TOKEN)?,
        allows: is_for_models,
    })
}

fn warn(error: &io::Error) {
    tracing::warn!(
        "the models have no port: {error}; change api.models_port or api.models_address"
    );
}

fn bind(home: &Home, key: Secret) -> io::Result<ServicePort> {
    let settings = &home.config().api;
    let bind = |port| {
        let address = (settings.models_address, port).into();
        ServicePort::bind(address, restriction(key, settings.models_origins.clone()))
    };
    let port = at_told_port(home, MODELS_OWN_PORT, settings.models_port, bind)?;
    let mut address = port.address()?;
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    write(home, MODELS_URL, &format!("http://{address}"))?;
    Ok(port)
}
