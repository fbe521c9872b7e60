//! Gathers all grants of this device into one list.

use super::{ControlServer, fleet, native};
use crate::{
    driver::Driver,
    views::{grants, members, trust},
};
use pocketmesh_api::{Answer, Api, Fleet, Grant, grant::LIST_GRANTS};
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(LIST_GRANTS, server, list);
}

async fn list(server: &ControlServer, (): ()) -> Answer<Vec<Grant>> {
    let fleet = fleet::fleet(server, ()).await?;
    let look = move |driver: &Driver| {
        let of_services = driver.services().grants(driver.peer(), driver.config());
        (of_core(driver, &fleet), of_services)
    };
    let (mut all, of_services) = server.with_driver(look).await?;
    all.extend(of_services.await?);
    Ok(all)
}

fn of_core(driver: &Driver, fleet: &Fleet) -> Vec<Grant> {
    let peer = driver.peer();
    let config = driver.config();
    // Grants do not depend on who is connected.
    let mesh = members::mesh(peer, config, driver.network(), Vec::new());
    let trust = trust::status(peer, driver.grants());
    let mut all = Vec::new();
    for (service, grants) in [
        ("computing", grants::of_settings(peer, config)),
        ("computing", grants::of_native(&native::status_of(driver))),
        ("computing", grants::of_trust(&trust)),
        ("fleet", grants::of_fleet(fleet)),
        ("mesh", grants::of_mesh(&mesh)),
    ] {
        all.extend(grants.into_iter().map(|grant| grant.of(service)));
    }
    all
}
