//! `provide` and `status --why`: when this device works for others.

use crate::cli::Provide;
use crate::device::reach::OFFLINE;
use pocketmesh_api::rules::{CHECK_RULES, SET_MODE};
use pocketmesh_api::{Cause, RuleCheck, Rules, SetMode, Status, status::GET_STATUS};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_types::mode::Mode;

/// Sets the mode, and prints what follows from it.
pub async fn set(context: &Context, command: Provide) -> Outcome {
    let (mode, duration) = match command {
        Provide::Always(period) => (Mode::Always, period.duration),
        Provide::Auto(period) => (Mode::Auto, period.duration),
        Provide::Never(period) => (Mode::Never, period.duration),
        Provide::Finish => (Mode::Finish, None),
    };
    let duration_ms = duration.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    context
        .client()
        .call(SET_MODE, &SetMode { mode, duration_ms })
        .await?;
    show(context).await
}

/// Prints why the device works for others or does not, by fresh readings.
pub async fn why(context: &Context) -> Outcome {
    context.client().call(CHECK_RULES, ()).await?;
    show(context).await
}

/// The rules alone would not do: a full disk also stops the work.
async fn show(context: &Context) -> Outcome {
    let status = context.client().call(GET_STATUS, ()).await?;
    if context.json {
        output::json(&status)?;
    } else {
        output::page(text(&status))?;
    }
    Ok(Exit::Complete)
}

fn text(
    Status {
        provide,
        rules,
        why,
        ..
    }: &Status,
) -> String {
    let mut rows = vec![("sharing", provide.reason.clone())];
    for cause in why {
        // The first row has named a pause already.
        if !provide.reason.ends_with(&cause.finding.text) {
            rows.push(("why", sentence(cause)));
        }
        rows.push(("next", cause.finding.remedy.clone()));
    }
    rows.push(("mode", mode(rules)));
    rows.extend(rules.offline.then(|| ("network", OFFLINE.into())));
    for check in &rules.checks {
        rows.push((if check.blocks { "BLOCKS" } else { "rule" }, rule(check)));
    }
    rows.extend(ignored_settings(rules).map(|text| ("settings", text)));
    rows.iter()
        .map(|(name, text)| format!("{name:<10} {}\n", one_line(text)))
        .collect()
}

fn mode(rules: &Rules) -> String {
    match (rules.mode, rules.until.map(quantity::utc)) {
        (Mode::Never, Some(end)) => format!("paused until {end} UTC"),
        (mode, Some(end)) => format!("{}, until {end} UTC", mode.name()),
        (mode, None) => mode.name().into(),
    }
}

/// One reason why the device earns what it does, with its count and its code.
pub fn sentence(Cause { finding, offers }: &Cause) -> String {
    let text = format!("{} ({})", finding.text, finding.code);
    match *offers {
        0 => text,
        offers => format!("{}: {text}", quantity::count(offers.into(), "recent offer")),
    }
}

/// A rule and its current value.
pub fn rule(check: &RuleCheck) -> String {
    let rule = &check.rule;
    match &check.now {
        Some(now) => format!("{rule} (now: {now})"),
        None if check.blocks => format!("{rule} (no sensor: paused to be safe)"),
        None => format!("{rule} (no sensor: not enforced)"),
    }
}

/// Why changes to the configuration are not in force, if any are not.
pub fn ignored_settings(rules: &Rules) -> Option<String> {
    if let Some(error) = &rules.config_error {
        return Some(format!(
            "the old settings hold until you correct this: {error}"
        ));
    }
    let names = rules.needs_restart.join(", ");
    (!names.is_empty()).then(|| format!("restart the daemon to apply {names}"))
}
