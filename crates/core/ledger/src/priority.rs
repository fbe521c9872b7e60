//! How far a peer's credit goes, and who is served without any. specs/protocol/settlement.md §5.
//!
//! Credit usually decides how much a peer is served, not whether it is. A peer earns credit by work
//! for us, which our accounts show. Its promises do not count: they cost it nothing, and neither
//! does a new name.

mod allowance;

pub use allowance::{Allowances, Applicant, Owner, Rates};

use crate::accounts::Standing;
use pocketmesh_types::Credits;
use serde::Deserialize;

/// The setting `provide.unpaid`: what is done for peers without credit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unpaid {
    /// Serve them, with the least weight while others wait.
    #[default]
    Idle,
    /// Serve them within an allowance that refills over time.
    Allowance,
    /// Do not serve them.
    None,
}

impl Unpaid {
    /// The name as in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Allowance => "allowance",
            Self::None => "none",
        }
    }
}

/// What backs the work for a peer, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// The cost is covered by what we owe the peer or by what it has secured.
    Covered,
    /// The peer is served on trust, or from its allowance.
    Trusted,
    /// The peer owes more than is accepted on trust.
    OverLimit,
}

/// What the settlement driver says about a peer, in atto-credits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Credit {
    /// The amount secured for us outside the books.
    pub secured: Credits,
    /// The debt that is accepted on trust.
    pub exposure_limit: Credits,
}

/// Whether `cost`, together with the peer's debt, is covered by what we owe it and by what it has
/// secured.
pub fn is_covered(standing: &Standing, credit: Credit, cost: Credits) -> bool {
    let needed = standing.debt().checked_add(cost);
    let cover = standing
        .owed_by_us
        .checked_add(credit.secured)
        .unwrap_or(Credits(u128::MAX));
    needed.is_some_and(|needed| needed <= cover)
}

/// The priority of a peer that asks for work of this cost, or `None` if it is not served.
///
/// `draw` takes the cost from the peer's allowance and returns whether it sufficed. It is called
/// only if the allowance decides.
pub fn priority(
    unpaid: Unpaid,
    standing: &Standing,
    credit: Credit,
    cost: Credits,
    draw: impl FnOnce(Credits) -> bool,
) -> Option<Priority> {
    if is_covered(standing, credit, cost) {
        return Some(Priority::Covered);
    }
    match unpaid {
        Unpaid::Idle => {
            let trusted = Credit {
                secured: credit
                    .secured
                    .checked_add(credit.exposure_limit)
                    .unwrap_or(Credits(u128::MAX)),
                ..credit
            };
            Some(if is_covered(standing, trusted, cost) {
                Priority::Trusted
            } else {
                Priority::OverLimit
            })
        }
        Unpaid::Allowance => draw(cost).then_some(Priority::Trusted),
        Unpaid::None => None,
    }
}
