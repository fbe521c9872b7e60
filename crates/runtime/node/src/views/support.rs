//! Describes the supported projects, and the gifts in both directions.
//! specs/protocol/support.md §4.

use pocketmesh_api::{
    Finding, reason,
    support::{Gift, Gifts, Project, Support},
};
use pocketmesh_home::Home;
use pocketmesh_ledger::{Accounts, record::Debtor};
use pocketmesh_types::PeerId;

const HOUR_MS: f64 = 3.6e6;

/// What the settings say. This needs no daemon, and so has no gifts.
pub fn settings(home: &Home) -> Support {
    let projects = home.config().support.projects.iter().map(|it| Project {
        project: it.project,
        share: it.share,
        long_tasks: it.long_tasks,
    });
    Support {
        projects: projects.collect(),
        findings: obstacles(home),
        gifts: Gifts::default(),
    }
}

/// The settings that keep a project from getting anything.
fn obstacles(home: &Home) -> Vec<Finding> {
    let config = home.config();
    let projects = &config.support.projects;
    if projects.is_empty() {
        Vec::new()
    } else if home.has_joined_chain() {
        vec![reason::earnings::SUPPORT_ON_CHAIN.finding()]
    } else if !config.provide.enabled {
        vec![reason::device::DISABLED.finding()]
    } else if config.provide.private {
        vec![reason::device::PRIVATE.finding()]
    } else {
        let projects = projects.iter().map(|it| it.project);
        let denied = projects.filter(|project| config.deny.requesters.contains(project));
        let finding = |project: PeerId| {
            let text = format!("you have denied {}, so it gets nothing", project.short());
            reason::earnings::DENIED_HERE.saying(text)
        };
        denied.map(finding).collect()
    }
}

/// All gifts that the accounts know.
pub(crate) fn gifts(accounts: &Accounts) -> Gifts {
    let rows = |debtor| {
        let mut rows = Vec::from_iter(accounts.gifts(debtor).map(|(peer, gift)| Gift {
            peer,
            core_hours: gift.time_ms as f64 / HOUR_MS,
            amount: gift.amount,
        }));
        rows.sort_by(|one, other| other.core_hours.total_cmp(&one.core_hours));
        rows
    };
    Gifts {
        given: rows(Debtor::Them),
        received: rows(Debtor::Us),
    }
}
