//! Says who is trusted and where native tasks may run, and prepares native jobs.

use super::{ControlServer, programs};
use crate::{compute::sent, driver::Driver, views::trust};
use pocketmesh_api::{
    Answer, Api, Code, Failure, JobPrograms, Limits, NativeDevice, NativeStatus, Refusal,
    TrustStatus, native::GET_NATIVE, trust::GET_TRUST,
};
use pocketmesh_host::answers::on_disk;
use pocketmesh_protocol::{JobOptions, compute::Placement};
use pocketmesh_types::{BlobId, JobSpec, NativeNeeds, PeerId, placeholder::Row};
use std::{collections::BTreeMap, sync::Arc};

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_NATIVE, server, status);
    api.on(GET_TRUST, server, grants);
}

async fn grants(server: &ControlServer, (): ()) -> Answer<TrustStatus> {
    server
        .with_driver(|driver| {
            trust::status(
                driver.peer(),
                driver.grants(),
                driver.compute().belongings(),
            )
        })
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
        programs::prepare(server, &programs).await?;
    }
    Ok(())
}

/// Adds what a request says to the `placement` of a job.
pub(super) async fn place(
    server: &ControlServer,
    mut placement: Placement,
    (retries, exclude): (Option<u16>, &[String]),
    is_native: bool,
) -> Answer<Placement> {
    if !is_native && (retries.is_some() || !exclude.is_empty()) {
        let message = "only a native job has retries and excluded devices: leave them out";
        return Err(Failure::new(Code::Invalid, message));
    }
    placement.retries = retries.unwrap_or(placement.retries);
    for name in exclude {
        let name = name.clone();
        let device = server.with_driver(move |driver| device_called(driver, &name));
        placement.excluded.insert(device.await??);
    }
    Ok(placement)
}

fn device_called(driver: &Driver, name: &str) -> Answer<PeerId> {
    let NativeStatus {
        devices, lenders, ..
    } = status_of(driver);
    let members = devices.into_iter().map(|it| (it.name, it.peer));
    let known = Vec::from_iter(members.chain(lenders.into_iter().map(|it| (it.name, it.peer))));
    let found = known.iter().find(|(known, _)| known == name);
    let member = || driver.peer().membership()?.members().find(name);
    let peer = found.map(|(_, peer)| *peer).or_else(member);
    let peer = peer.or_else(|| name.parse().ok());
    peer.ok_or_else(|| {
        let names = Vec::from_iter(known.into_iter().map(|(name, _)| name)).join(", ");
        let message = format!("cannot exclude {name:?}: name a peer id, or one of {names}");
        Failure::new(Code::Invalid, message)
    })
}

/// Reads what a job sends as it is now, and puts the lists into the job.
pub(super) async fn list_sent(server: &ControlServer, job: &mut JobSpec) -> Answer<()> {
    let Some(mut native) = job.native.clone().filter(|it| it.has_rows_or_paths()) else {
        return Ok(());
    };
    job.check().map_err(Refusal::Bounds)?;
    let folders = |driver: &Driver| Arc::clone(driver.compute().native().runner().folders());
    let folders = server.with_driver(folders).await?;
    let (store, spec) = (server.store.clone(), job.clone());
    let read = move || {
        let rows = sent::rows_of(&store, &spec)?;
        check_returns(&rows, &spec)?;
        folders.index(&mut native, &rows, &spec.env)?;
        Ok::<_, String>(native)
    };
    let read = on_disk(read).await?;
    job.native = Some(read.map_err(|message| Failure::new(Code::Invalid, message))?);
    Ok(())
}

/// Fails if a task could not return a path, or if two would return the same.
pub(super) fn check_returns(rows: &[Row], job: &JobSpec) -> Result<(), String> {
    // Without rows, two tasks stand for all.
    let alike = vec![Row::new(); job.tasks.min(2) as usize];
    let mut writers = BTreeMap::new();
    for (task, row) in (0..).zip(if rows.is_empty() { &alike } else { rows }) {
        for path in job.returns_of(row).map_err(|error| error.to_string())? {
            if let Some(other) = writers.insert(path.clone(), task).filter(|it| *it != task) {
                return Err(format!(
                    "tasks {} and {} would both return {path:?}: put {{index}}, or a column that \
                     tells them apart, into --return",
                    job.index_of(other),
                    job.index_of(task)
                ));
            }
        }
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
        "fit --needs to this device's memory, GPUs, `jobs.cores` and `provide.labels`"
    } else {
        "leave out --mesh and `--exclude self`, and keep `jobs.cores` above 0"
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
