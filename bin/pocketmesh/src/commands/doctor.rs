//! `doctor`: checks what this machine can provide and what it lacks. Each finding is one line, with
//! a remedy where there is one.

mod machine;
mod platform;
mod reach;
pub mod report;
mod rules;
mod sandbox;
mod seals;

use super::{
    provide::sentence,
    status::{DOUBLE, services, wrong_clock},
};
use pocketmesh_api::{
    ClientError, Status,
    status::{GET_STATUS, ServiceProblem},
};
use pocketmesh_cli::{
    context::Context,
    finding::{self, Finding, Verdict},
    format::quantity,
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_home::{
    Home, OpenError,
    grants::{Kind, Table},
};
use pocketmesh_native as native;
use pocketmesh_node::grants::can_lend;
use pocketmesh_node::{lost_journals, reasons};
use serde::Serialize;

/// The subject of findings about the contents of the data folder.
const DATA: &str = "data";

/// The findings, as JSON.
#[derive(Serialize)]
struct Findings<'a> {
    /// Whether no finding has the verdict `Fails`.
    healthy: bool,
    findings: &'a [Finding],
}

/// Checks this machine and prints the findings.
pub async fn run(context: &Context) -> Outcome {
    let home = Home::open(&context.dir);
    let config = home.as_ref().map(|home| home.config().clone());
    let (provide, storage, sandbox) = config.map_or_else(
        |_| Default::default(),
        |config| (config.provide, config.storage, config.sandbox),
    );
    let mut findings = vec![
        folder(context, &home),
        machine::disk(&context.dir, &storage),
    ];
    findings.extend(machine::sharing(&provide));
    findings.extend(sandbox::check(sandbox, &provide).await);
    findings.extend(native_tasks(context));
    findings.extend(rules::check(context, home.as_ref().ok()).await);
    findings.extend(damaged_files(context));
    findings.extend(daemon(context).await);
    let healthy = findings
        .iter()
        .all(|finding| finding.verdict != Verdict::Fails);
    if context.json {
        output::json(&Findings {
            healthy,
            findings: &findings,
        })?;
    } else {
        let shown = findings.iter().filter(|finding| {
            context.verbose > 0 || finding.verdict != Verdict::Ok || !seals::is_feature(finding)
        });
        let lines: String = shown.map(Finding::to_string).collect();
        output::styled_page(
            &format!("{lines}\n{}", conclusion(&findings)),
            &finding::STYLES,
        )?;
    }
    Ok(if healthy {
        Exit::Complete
    } else {
        Exit::Failed
    })
}

/// The last line, which points at the finding that matters most.
fn conclusion(findings: &[Finding]) -> String {
    let with = |verdict| {
        findings
            .iter()
            .filter(move |finding| finding.verdict == verdict)
    };
    if let Some(failure) = with(Verdict::Fails).next() {
        let is_service = service_names().any(|name| name == failure.what);
        let verdict = match failure.what {
            DATA => "a file is damaged",
            _ if is_service => "a service fails",
            _ => "this device cannot work",
        };
        return format!("{verdict}: see \"{}\"", failure.what);
    }
    if with(Verdict::Lacks).any(|finding| finding.what == rules::WHAT) {
        return format!("sharing is paused: see \"{}\"", rules::WHAT);
    }
    match with(Verdict::Lacks).count() as u64 {
        0 => "all is well".into(),
        warnings => format!(
            "nothing fails, but see {} above",
            quantity::count(warnings, "warning")
        ),
    }
}

fn folder(context: &Context, home: &Result<Home, OpenError>) -> Finding {
    match home {
        Ok(home) => machine::privacy(home),
        Err(OpenError::NotInitialised(dir)) => Finding::lacks(
            "data folder",
            format!(
                "{} holds no peer yet: this report assumes the default settings",
                dir.display()
            ),
        )
        .remedy(format!("`{} init` creates one", context.program)),
        Err(error) => Finding::fails("data folder", error.to_string()),
    }
}

fn native_tasks(context: &Context) -> impl Iterator<Item = Finding> {
    let rows = Table::of(&context.dir).read();
    let are_allowed = !rows.devices(Kind::Native, "").is_empty();
    let unhidden = (are_allowed && !native::can_hide_folder()).then(|| {
        Finding::lacks("native tasks", native::UNHIDDEN).remedy("use Linux 5.19 or later")
    });
    // `lend` fails where bubblewrap is blocked, so such a device has no loan yet.
    let may_lend = native::bubblewrap().is_ok() && !native::is_root() && context.dir.is_dir();
    let is_wanted = may_lend
        || (are_allowed && cfg!(target_os = "linux"))
        || !rows.devices(Kind::Lend, "").is_empty();
    let obstacle = is_wanted.then(|| can_lend(&context.dir).err()).flatten();
    let no_mounts =
        (is_wanted && obstacle.is_none()).then(|| native::can_mount(&context.dir).err());
    unhidden
        .into_iter()
        .chain(no_mounts.flatten().map(|why| Finding::lacks("--send", why)))
        .chain(obstacle.map(|why| Finding::lacks("lend and --send", why)))
}

async fn daemon(context: &Context) -> Vec<Finding> {
    let status = match fresh_status(context).await {
        Ok(status) => status,
        Err(ClientError::NoDaemon(_)) => {
            let remedy = format!("`{} daemon` starts it", context.program);
            let mut findings = vec![Finding::lacks("daemon", "not running").remedy(remedy)];
            findings.extend(lost_journals(&context.dir).iter().map(damage));
            return findings;
        }
        Err(error) => return vec![Finding::lacks("daemon", error.to_string())],
    };
    let running = Finding::ok(
        "daemon",
        format!(
            "running, with {} connected",
            quantity::count(status.peers.into(), "peer")
        ),
    );
    let clock = match &status.clocks {
        Some(it) => Some(Finding::lacks("clock", &it.text).remedy(&it.remedy)),
        None => status
            .clock_ahead_ms
            .map(|ahead| Finding::fails("clock", wrong_clock(ahead))),
    };
    let double = status
        .identity_elsewhere
        .then(|| Finding::fails("identity", DOUBLE));
    let alone = status.unreached.as_deref();
    let alone = alone.map(|why| Finding::lacks("peers", format!("none is connected: {why}")));
    let findings = [running].into_iter().chain(alone).chain(clock);
    let findings = findings.chain(double).chain(reach::check(&status));
    let findings = findings.chain(status.damage.iter().map(damage));
    let findings = findings.chain(status.problems.iter().map(problem));
    let mut findings: Vec<_> = findings.collect();
    findings.extend(reach::members(context).await);
    for service in &context.services {
        findings.extend(service.findings(context).await);
    }
    findings.extend(
        context
            .home()
            .ok()
            .and_then(|it| reach::announced(it.config(), &status)),
    );
    // The advice for a device without peers is that for an open mesh.
    if status.peers > 0 || !context.is_in_closed_mesh() {
        findings.extend(earning(&status));
    }
    findings
}

/// The status after the services have asked their peers. A daemon that is stuck is asked only once.
async fn fresh_status(context: &Context) -> Result<Status, ClientError> {
    context.client().call(GET_STATUS, ()).await?;
    services::refresh(context).await;
    context.client().call(GET_STATUS, ()).await
}

fn service_names() -> impl Iterator<Item = &'static str> {
    pocketmesh_home::services::all()
        .iter()
        .map(|service| service.name)
}

fn problem(problem: &ServiceProblem) -> Finding {
    let mut names = service_names().chain(["computing", "members"]);
    let what = names
        .find(|name| *name == problem.service)
        .unwrap_or("service");
    let verdict = if problem.is_failure {
        Finding::fails
    } else {
        Finding::lacks
    };
    verdict(what, &problem.finding.text).remedy(&problem.finding.remedy)
}

/// Checks every declared entry of the data folder. This needs no daemon.
fn damaged_files(context: &Context) -> Vec<Finding> {
    let damage = pocketmesh_node::folder::check(&context.dir).into_iter();
    damage
        .map(|damage| Finding::fails(DATA, damage.to_string()).remedy(damage.remedy))
        .collect()
}

/// Something in the data folder is damaged, lost or set aside.
fn damage(found: &pocketmesh_api::Finding) -> Finding {
    Finding::lacks(DATA, &found.text).remedy(&found.remedy)
}

/// Why this device earns what it does. The check of the rules has reported a pause already.
fn earning(status: &Status) -> impl Iterator<Item = Finding> {
    let causes = status.why.iter();
    let new = causes.filter(|cause| Some(&cause.finding) != status.rules.paused.as_ref());
    let what = if status.is_free { "work" } else { "earning" };
    new.map(move |cause| match cause.finding.remedy.as_str() {
        reasons::NOTHING => Finding::ok(what, sentence(cause)).remedy(reasons::NOTHING),
        remedy => Finding::lacks(what, sentence(cause)).remedy(remedy),
    })
}
