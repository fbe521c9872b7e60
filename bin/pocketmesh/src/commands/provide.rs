//! `provide` and `status --why`: when this device works for others.

use crate::cli::Provide;
use crate::context::Context;
use crate::exit::{Exit, Outcome};
use crate::terminal::one_line;
use crate::{output, quantity};
use pocketmesh_api::{Cause, RuleCheck, Rules, SetMode, Status};
use pocketmesh_types::mode::Mode;

/// Explains a device that its rules keep offline.
pub const OFFLINE: &str = "offline to save data; it connects only for your own jobs";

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
        .set_mode(&SetMode { mode, duration_ms })
        .await?;
    show(context).await
}

/// Prints why the device works for others or does not, by fresh readings.
pub async fn why(context: &Context) -> Outcome {
    context.client().rules().await?;
    show(context).await
}

/// The rules alone would not do: a full disk also stops the work.
async fn show(context: &Context) -> Outcome {
    let status = context.client().status().await?;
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
        rows.push(("", cause.finding.remedy.clone()));
    }
    let until = rules
        .until
        .map(|until| format!(", until {} UTC", quantity::utc(until)));
    rows.push((
        "mode",
        format!("{}{}", rules.mode.name(), until.unwrap_or_default()),
    ));
    rows.extend(rules.offline.then(|| ("network", OFFLINE.into())));
    rows.extend(rules.checks.iter().map(|check| ("rule", rule(check))));
    rows.extend(ignored_settings(rules).map(|text| ("settings", text)));
    rows.iter()
        .map(|(name, text)| format!("{name:<10} {}\n", one_line(text)))
        .collect()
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
    format!(
        "{} (now: {})",
        check.rule,
        check.now.as_deref().unwrap_or("unknown")
    )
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
