//! Says where native tasks may run, and refuses native jobs that could run nowhere.

use super::{ControlServer, submit};
use crate::driver::Driver;
use pocketmesh_api::{
    Answer, Api, Code, Failure, JobPrograms, Limits, NativeDevice, NativeStatus, native::GET_NATIVE,
};
use pocketmesh_types::BlobId;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_NATIVE, server, status);
}

async fn status(server: &ControlServer, (): ()) -> Answer<NativeStatus> {
    server.with_driver(status_of).await
}

pub(super) fn status_of(driver: &Driver) -> NativeStatus {
    let peer = driver.peer();
    let consent = peer.consent();
    let is_allowed = consent.allows(&peer.me());
    let mut devices = vec![NativeDevice {
        name: "self".into(),
        peer: peer.me(),
        is_allowed,
        allows_us: is_allowed,
        slots: if is_allowed {
            driver.config().jobs.cores()
        } else {
            0
        },
    }];
    let members = peer
        .fleet()
        .list()
        .into_iter()
        .flat_map(|list| &list.members);
    for member in members.filter(|member| member.peer != peer.me()) {
        devices.push(NativeDevice {
            name: member.name.clone(),
            peer: member.peer,
            is_allowed: consent.named().contains(&member.peer),
            allows_us: consent.is_given_by(&member.peer),
            slots: peer.native_slots_of(&member.peer),
        });
    }
    NativeStatus {
        slots: devices.iter().map(|device| u32::from(device.slots)).sum(),
        devices,
        is_root: pocketmesh_native::is_root(),
    }
}

/// Fails if no device could ever take a native job. Compiles its reduce program.
pub(super) async fn prepare(
    server: &ControlServer,
    takes_part: bool,
    reduce: Option<BlobId>,
) -> Answer<()> {
    let status = status(server, ()).await?;
    if let [here] = &status.devices[..]
        && !(takes_part && here.slots > 0)
    {
        let remedy = if status.is_root {
            "start the daemon as another user than root"
        } else if here.is_allowed {
            "leave out --mesh and keep `jobs.cores` above 0"
        } else {
            "allow them here with `pocketmesh native allow self`"
        };
        let message = format!(
            "no device may run your native tasks: {remedy}, or add a device with `pocketmesh \
             fleet invite`"
        );
        return Err(Failure::new(Code::Invalid, message));
    }
    if let Some(program) = reduce {
        let programs = JobPrograms {
            program,
            reduce: None,
            check: None,
            limits: Limits::default(),
        };
        submit::prepare(server, &programs).await?;
    }
    Ok(())
}
