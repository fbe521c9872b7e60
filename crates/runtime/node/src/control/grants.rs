//! The requests that list the grants of this device, and change its table of them.

use super::{ControlServer, config::failure_of, fleet, native};
use crate::{
    driver::Driver,
    grants::{lists, removals::Offer},
    views::{grants, members, trust},
};
use pocketmesh_api::{
    Answer, Api, Code, Failure, Fleet, FleetChange, Grant,
    grant::{CHANGE_GRANT, DeviceGrant, GET_GRANT_TABLE, GrantChange, GrantKey, LIST_GRANTS},
};
use pocketmesh_home::grants::{self as rows, Kind, Row, Table};
use pocketmesh_host::answers::on_disk;
use pocketmesh_protocol::grants::Class;
use std::{io, sync::Arc};

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(LIST_GRANTS, server, list);
    api.on(GET_GRANT_TABLE, server, table);
    api.on(CHANGE_GRANT, server, change);
}

async fn table(server: &ControlServer, (): ()) -> Answer<Vec<DeviceGrant>> {
    let look =
        |it: &Driver| grants::table::all(it.peer(), it.config(), it.grants().rows(), it.offers());
    server.with_driver(look).await
}

async fn change(server: &ControlServer, change: GrantChange) -> Answer<()> {
    let (GrantChange::Revoke(key) | GrantChange::Confirm(key)) = &change;
    // The row may be newer than the daemon's last look, and it has to exist.
    server.check_rules(None).await?;
    let is_listed = table(server, ()).await?.iter().any(|it| it.key == *key);
    let grant = grant_of(key).filter(|_| is_listed).ok_or_else(|| {
        Failure::new(
            Code::NotFound,
            "there is no such grant: `pocketmesh grants table` lists them",
        )
    })?;
    let mut offers = server.with_driver(|it| it.offers().to_vec()).await?;
    offers.retain(|it| it.grant() == grant);
    match (&change, grant.kind.class()) {
        (GrantChange::Confirm(_), _) => confirm(server, grant, offers).await?,
        (_, Class::Consent) => edit(server, move |table| withdraw(&table, &grant, &offers)).await?,
        (_, Class::Denial | Class::Share) => {
            lists::revoke(&mut server.home(), &grant).map_err(failure_of)?;
        }
        (_, Class::Fleet) => {
            fleet::change_fleet(server, FleetChange::Remove(grant.device.to_string())).await?;
        }
    }
    server.check_rules(None).await.map(drop)
}

fn grant_of(key: &GrantKey) -> Option<rows::Grant> {
    Some(rows::Grant {
        device: key.peer,
        kind: Kind::named(&key.kind)?,
        subject: key.subject.clone(),
    })
}

async fn confirm(server: &ControlServer, grant: rows::Grant, offers: Vec<Offer>) -> Answer<()> {
    let invalid = |message| Failure::new(Code::Invalid, message);
    let offer = offers.into_iter().next();
    let offer = offer.ok_or_else(|| invalid("that grant awaits no confirmation"))?;
    // Whoever has the API's token could otherwise invite a device, and run any command as the owner.
    if grant.kind == Kind::Native {
        return Err(invalid(
            "commands outside the sandbox need a terminal: add the device to your fleet, and run \
             `pocketmesh native allow DEVICE`",
        ));
    }
    let device = grant.device;
    let name = server.with_driver(move |it| grants::table::name_of(it.peer(), &device));
    let row = Row::new(&name.await?, offer.row.terms);
    edit(server, move |table| table.give(&grant, &row)).await
}

fn withdraw(table: &Table, grant: &rows::Grant, offers: &[Offer]) -> io::Result<()> {
    table.withdraw(grant)?;
    let mut offers = offers.iter();
    offers.try_for_each(|it| table.suspended().withdraw(&it.suspended))
}

async fn edit(
    server: &ControlServer,
    change: impl FnOnce(Table) -> io::Result<()> + Send + 'static,
) -> Answer<()> {
    let table = Table::of(server.home().dir());
    let changed = on_disk(move || change(table)).await?;
    changed.map_err(Failure::internal)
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
    let trust = trust::status(peer, driver.grants(), driver.compute().belongings());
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
