//! What the owner's rules allow right now.

use super::finding::Finding;
use crate::commands::provide::{OFFLINE, ignored_settings, rule};
use crate::context::Context;
use pocketmesh_node::{Home, inspect_rules};
use pocketmesh_types::mode::Mode;

/// The name of the finding that says whether the rules allow sharing.
pub const WHAT: &str = "your rules";

/// Asks the daemon, or reads the sensors here if none runs.
pub async fn check(context: &Context, home: Option<&Home>) -> Vec<Finding> {
    let rules = match (context.client().rules().await, home) {
        (Ok(rules), _) => rules,
        (Err(_), Some(home)) => inspect_rules(home).await,
        (Err(_), None) => return Vec::new(),
    };
    let mut findings = vec![match &rules.paused {
        Some(pause) => {
            Finding::lacks(WHAT, format!("sharing is paused: {}", pause.text)).remedy(&pause.remedy)
        }
        None if rules.mode == Mode::Always => Finding::ok(WHAT, "`provide always` overrides them"),
        None => Finding::ok(WHAT, "they allow sharing now"),
    }];
    findings.extend(rules.offline.then(|| Finding::lacks("connection", OFFLINE)));
    let all_hold = rules.paused.is_none() && rules.mode == Mode::Auto;
    findings.extend(rules.checks.iter().filter_map(|check| match check.now {
        Some(_) => all_hold.then(|| Finding::ok("rule", rule(check))),
        None => Some(Finding::lacks("sensor", rule(check))),
    }));
    findings.extend(ignored_settings(&rules).map(|text| Finding::lacks("settings", text)));
    findings
}
