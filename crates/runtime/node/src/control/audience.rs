//! Decides who may work for a new job, and whether the results of trusted devices are checked.

use super::ControlServer;
use crate::driver::Driver;
use pocketmesh_api::{Answer, Code, Failure, RerunJob, SubmitJob, reason::CHOOSE_MESH};
use pocketmesh_protocol::{AnswerRisk, JobOptions, TrustOptions, compute::Placement};
use pocketmesh_types::{Policy, Target};

/// The options of a new job.
pub async fn of_new(
    server: &ControlServer,
    request: &SubmitJob,
    placement: &Placement,
) -> Answer<JobOptions> {
    let options = requested(server, request, placement)?;
    if request.mesh {
        return Ok(options);
    }
    confine(server, options).await
}

/// The options that follow from a request and the owner's settings.
fn requested(
    server: &ControlServer,
    request: &SubmitJob,
    placement: &Placement,
) -> Answer<JobOptions> {
    let home = server.home();
    let config = home.config();
    let is_native = request.native.is_some();
    let answer_risk = request.answer_risk.map(|risk| AnswerRisk(risk.ppb()));
    if answer_risk.is_some() && (is_native || request.verification.target().is_none()) {
        let message =
            "`answer_risk` needs audits: leave it out of a native job, or one with replicas";
        return Err(Failure::new(Code::Invalid, message));
    }
    let wants_checks = match request.verification {
        Policy::Replicas(seats) => seats > 1,
        Policy::Audited(target) => {
            target != Target::default() || request.check.is_some() || answer_risk.is_some()
        }
    };
    // Like that of a merged job, this default implies no checks of trusted devices.
    let of_step = request.step.filter(|_| !is_native).and_then(|step| {
        let of_all = AnswerRisk::of(request.verification, None, true)?;
        Some(AnswerRisk(of_all.0 / step.count.max(1)))
    });
    let options = JobOptions {
        own_slots: match &request.native {
            _ if request.mesh || placement.excluded.contains(&server.network.peer_id()) => 0,
            Some(native) => config.own_slots_for(&native.needs),
            None => config.jobs.cores(),
        },
        fleet_only: config.jobs.fleet_only,
        trust: TrustOptions {
            only: request.trusted_only,
            checks: request.check_trusted || (wants_checks && !is_native),
            assumes_independent: request.assume_independent,
        },
        require: request.require,
        answer_risk: answer_risk.or(of_step),
        ..JobOptions::default()
    };
    resolve(options, request.fleet_only, is_native)
}

/// The options of a job that runs again.
pub async fn of_rerun(
    server: &ControlServer,
    request: &RerunJob,
    earlier: JobOptions,
    is_native: bool,
) -> Answer<JobOptions> {
    let stays_trusted = earlier.trust.only && request.fleet_only != Some(true);
    let options = JobOptions {
        fleet_only: earlier.fleet_only || server.home().config().jobs.fleet_only,
        trust: TrustOptions {
            only: request.trusted_only.unwrap_or(stays_trusted),
            checks: request.check_trusted.unwrap_or(earlier.trust.checks),
            ..earlier.trust
        },
        ..earlier
    };
    let options = resolve(options, request.fleet_only, is_native)?;
    // If this device has cores, a job that it leaves to others has had `mesh`.
    if server.home().config().jobs.cores() > 0 {
        return Ok(options);
    }
    confine(server, options).await
}

/// Whether strangers are shut out of a job only because the owner has chosen no mesh.
pub fn awaits_mesh(server: &ControlServer, options: JobOptions) -> bool {
    options.own_slots > 0 && lacks_needed_mesh(server, options)
}

/// For a job without `mesh`. The protocol offers any job of which this device runs nothing, but
/// `jobs.cores = 0` is no choice of a mesh. So such a job is kept to known devices, or refused.
async fn confine(server: &ControlServer, mut options: JobOptions) -> Answer<JobOptions> {
    if options.own_slots > 0 || !lacks_needed_mesh(server, options) {
        return Ok(options);
    }
    let knows_devices = |driver: &Driver| {
        let peer = driver.peer();
        peer.fleet().listed().count() > 1 || !peer.consent().trusted().is_empty()
    };
    if !server.with_driver(knows_devices).await? {
        let message = format!(
            "no device may run the job, because `jobs.cores` is 0 and you have chosen no mesh: \
             raise that setting, or {CHOOSE_MESH}"
        );
        return Err(Failure::new(Code::Invalid, message));
    }
    options.trust.only = true;
    Ok(options)
}

fn lacks_needed_mesh(server: &ControlServer, options: JobOptions) -> bool {
    !(options.fleet_only || options.trust.only) && server.home().lacks_mesh()
}

/// `fleet_only` is the request's word, and that in `options` the default.
fn resolve(options: JobOptions, fleet_only: Option<bool>, is_native: bool) -> Answer<JobOptions> {
    let refuse = |message| Err(Failure::new(Code::Invalid, message));
    if options.trust.only && fleet_only == Some(true) {
        return refuse("`fleet_only` shuts out whom `trusted_only` admits: leave one of them out");
    }
    if options.trust.checks && is_native {
        return refuse("nobody can check the results of a native job: leave out --check-trusted");
    }
    // Released Python clients unpickle native results, so no job reaches lenders without asking.
    let is_private = is_native || fleet_only.unwrap_or(options.fleet_only);
    Ok(JobOptions {
        fleet_only: is_private && !options.trust.only,
        ..options
    })
}
