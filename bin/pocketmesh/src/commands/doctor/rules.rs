//! What the owner's rules allow right now.

use crate::commands::provide::{ignored_settings, rule};
use crate::device::reach::OFFLINE;
use pocketmesh_api::{RuleCheck, rules::CHECK_RULES};
use pocketmesh_cli::{context::Context, finding::Finding};
use pocketmesh_home::Home;
use pocketmesh_node::inspect_rules;
use pocketmesh_types::mode::Mode;

/// The name of the finding that says whether the rules allow sharing.
pub const WHAT: &str = "your rules";

/// Asks the daemon, or reads the sensors here if none runs.
pub async fn check(context: &Context, home: Option<&Home>) -> Vec<Finding> {
    let rules = match (context.client().call(CHECK_RULES, ()).await, home) {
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
    findings.extend(rules.offline.then(|| Finding::ok("connection", OFFLINE)));
    let all_hold = rules.paused.is_none() && rules.mode == Mode::Auto;
    let measured = rules.checks.iter().filter(|check| check.now.is_some());
    findings.extend(
        measured
            .filter(|_| all_hold)
            .map(|check| Finding::ok("rule", rule(check))),
    );
    findings.extend(missing_sensors(&rules.checks));
    findings.extend(ignored_settings(&rules).map(|text| Finding::lacks("settings", text)));
    findings
}

/// One finding for all rules that have no effect, because nothing measures their values.
fn missing_sensors(checks: &[RuleCheck]) -> Option<Finding> {
    let ignored = checks
        .iter()
        .filter(|check| check.now.is_none() && !check.blocks);
    let rules: Vec<_> = ignored.map(|check| check.rule.as_str()).collect();
    (!rules.is_empty()).then(|| {
        let text = format!("not enforced without a sensor: {}", rules.join("; "));
        Finding::lacks("sensors", text).remedy(
            "a phone reads its battery through the app Termux:API and `pkg install termux-api`; \
             `pocketmesh config edit` lets you remove a rule",
        )
    })
}
