//! `upgrade check`: whether this release can take over a data folder. It changes nothing, so the
//! daemon of the old release may still be running.

use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal},
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::LAYOUT;
use pocketmesh_jobs::run::command;
use pocketmesh_node::{credit::audit::audit, folder, upgrade};
use serde_json::json;

/// Reads the settings, the journal and all state files, and says what the next start will change.
pub fn check(context: &Context) -> Outcome {
    let home = context.home()?;
    context.note("reading the journal…");
    let report = audit(&home).map_err(|error| {
        Error::failed(format!(
            "{error}; keep the release that you have until this is mended"
        ))
    })?;
    let changes: Vec<_> = upgrade::pending(&home)
        .iter()
        .map(|step| step.change)
        .collect();
    let stops = upgrade::jobs::outdated(&home).map_err(Error::failed)?;
    let version = home.layout();
    let damage: Vec<_> = folder::check(home.dir())
        .iter()
        .map(|damage| format!("{damage}: {}", damage.remedy))
        .collect();
    // The upgrade itself would succeed, so this is no failure.
    let exit = if damage.is_empty() {
        Exit::Complete
    } else {
        Exit::Partial
    };
    if context.json {
        output::json(&json!({
            "version": version, "current": LAYOUT, "changes": changes, "stops": stops,
            "damage": damage,
        }))?;
        return Ok(exit);
    }
    let records = quantity::count(report.records, "record");
    output::text(format!(
        "this release can read the settings, and the journal's {records}"
    ))?;
    output::text(if changes.is_empty() {
        format!("the data folder is up to date (version {version})")
    } else {
        format!(
            "the next start upgrades the data folder from version {version} to {LAYOUT}:\n  {}\n\
             to be able to go back, stop the daemon and copy the folder first",
            changes.join("\n  ")
        )
    })?;
    for job in stops {
        output::page(format!(
            "the next start stops job {}, because this release runs programs in another way: let \
             it end first, or continue it afterwards with `{} --failed` (up to {} tasks)",
            job.short(),
            command(context, "job rerun", &job.to_string()),
            pocketmesh_types::limits::SOURCES_PER_JOB_MAX
        ))?;
    }
    for line in damage {
        output::text(terminal::one_line(&line))?;
    }
    Ok(exit)
}
