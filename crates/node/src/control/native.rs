//! Says who is trusted and where native tasks may run, and refuses jobs that could run nowhere.

use super::{ControlServer, submit};
use crate::{driver::Driver, views::trust};
use pocketmesh_api::{
    Answer, Api, Code, Failure, JobPrograms, Limits, NativeDevice, NativeStatus, TrustStatus,
    native::GET_NATIVE, trust::GET_TRUST,
};
use pocketmesh_protocol::JobOptions;
use pocketmesh_types::{BlobId, NativeNeeds};
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_NATIVE, server, status);
    api.on(GET_TRUST, server, grants);
}

async fn grants(server: &ControlServer, (): ()) -> Answer<TrustStatus> {
    server
        .with_driver(|driver| trust::status(driver.peer(), driver.grants()))
        .await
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
    let members = peer.fleet().listed();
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
        lent_slots: consent
            .lenders()
            .map(|(_, terms)| u32::from(terms.cores))
            .sum(),
        lenders: trust::lenders(peer, driver.grants()),
    }
}

/// Fails if no device could ever take a native job. Compiles its reduce program.
pub(super) async fn prepare(
    server: &ControlServer,
    needs: &NativeNeeds,
    options: JobOptions,
    reduce: Option<BlobId>,
) -> Answer<()> {
    let needs = needs.clone();
    let look = move |driver: &Driver| missing_step(driver, &needs, options);
    if let Some(step) = server.with_driver(look).await? {
        let message = format!("no device may run your native tasks: {step}");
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

/// What the owner has to do first. `None` if some device may take the job, now or later.
fn missing_step(driver: &Driver, needs: &NativeNeeds, options: JobOptions) -> Option<String> {
    let status = status_of(driver);
    let trusts_any = !driver.peer().consent().trusted().is_empty();
    let [here] = &status.devices[..] else {
        return None;
    };
    if (options.own_slots > 0 && here.slots > 0) || (options.trust.only && trusts_any) {
        return None;
    }
    let for_here = if status.is_root {
        "start the daemon as another user than root"
    } else if !here.is_allowed {
        "allow them here with `pocketmesh native allow self`"
    } else if here.slots > 0 && driver.config().own_slots_for(needs) == 0 {
        "fit --needs to this device's memory, `jobs.cores` and `provide.labels`"
    } else {
        "leave out --mesh and keep `jobs.cores` above 0"
    };
    let for_lenders = match trust::untrusted_lender(&status.lenders) {
        _ if trusts_any => "lenders get a job only with --trusted-only".into(),
        Some(step) => step,
        None => "a colleague's needs `pocketmesh lend` there, and `pocketmesh trust` here".into(),
    };
    Some(format!(
        "{for_here}, or add a device with `pocketmesh fleet invite`; {for_lenders}"
    ))
}
