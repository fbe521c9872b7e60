//! `invest`, `refer`, `positions` and `economy`: everything that lives on fees.
//!
//! No text here may suggest a rate or an income without work: specs/guides/tokens.md §5.

use super::access::{act, events, open, show, utc};
use crate::args::{Invest, Positions, Refer};
use crate::wallet::EVENTS_WITHIN;
use pocketmesh_chain::contracts::{PACKAGES_DISCLOSURE, POSITIONS_DISCLOSURE, hash_of};
use pocketmesh_chain::wallet::{
    Action, Wallet, WalletError, packages::Packages, positions::Auctions, referral::Referral,
    report::Report,
};
use pocketmesh_chain::{B256, Tokens};
use pocketmesh_cli::{
    context::Context,
    format::table::Table,
    outcome::{Error, Outcome},
    output,
    ui::question,
};
use std::time::Duration;

/// Runs a command of `invest`.
pub fn invest(context: &Context, command: Invest) -> Outcome {
    let wallet = open(context)?;
    let action = match command {
        Invest::List => {
            let events = events(context, &wallet, EVENTS_WITHIN);
            return show(context, wallet.packages(&events), packages_text);
        }
        Invest::Buy { amount, years, yes } => Action::BuyPackage {
            years,
            amount,
            disclosure: confirm(&wallet, PACKAGES_DISCLOSURE, yes)?,
        },
        Invest::Claim { package } => Action::ClaimPackage { package },
        Invest::Close { package } => Action::ClosePackage { package },
    };
    act(context, wallet, action)
}

/// Runs a command of `refer`.
pub fn refer(context: &Context, command: Refer) -> Outcome {
    let wallet = open(context)?;
    let action = match command {
        Refer::Tree => {
            let events = events(context, &wallet, EVENTS_WITHIN);
            return show(context, wallet.referral(&events), referral_text);
        }
        Refer::Register { parent } => Action::Register { parent },
        Refer::Link { position } => Action::Link { position },
        Refer::Claim { all } => Action::ClaimReferral { all },
    };
    act(context, wallet, action)
}

/// Runs a command of `positions`.
pub fn positions(context: &Context, command: Positions) -> Outcome {
    let wallet = open(context)?;
    let action = match command {
        Positions::List => {
            let events = events(context, &wallet, EVENTS_WITHIN);
            return show(context, wallet.auctions(&events), auctions_text);
        }
        Positions::Bid {
            auction,
            amount,
            yes,
        } => Action::Bid {
            auction,
            amount,
            disclosure: confirm(&wallet, POSITIONS_DISCLOSURE, yes)?,
        },
        Positions::Sell {
            position,
            price,
            duration,
        } => Action::Sell {
            position,
            price,
            seconds: u32::try_from(duration.as_secs()).unwrap_or(u32::MAX),
        },
        Positions::Settle { auction } => Action::Settle { auction },
    };
    act(context, wallet, action)
}

/// Runs `economy report`.
pub fn report(context: &Context) -> Outcome {
    let wallet = open(context)?;
    let events = events(context, &wallet, Duration::MAX);
    show(context, wallet.report(&events), report_text)
}

/// Shows a disclosure, even with `--quiet`. Returns its hash if the person confirms it.
fn confirm(wallet: &Wallet, disclosure: &str, is_confirmed: bool) -> Result<B256, Error> {
    if !wallet.may_trade() {
        return Err(Error::failed(WalletError::Regulated));
    }
    output::note(disclosure);
    if !is_confirmed {
        let terminal = question::terminal();
        let terminal = terminal.ok_or(Error::usage("confirm the text above with --yes"))?;
        if !question::ask(&terminal, "continue?").unwrap_or(false) {
            return Err(Error::failed("nothing was paid"));
        }
    }
    Ok(hash_of(disclosure))
}

fn packages_text(all: &Packages) -> String {
    let about = format!(
        "all packages have locked {} tokens, and share 30 % of the fees\nthere is no rate, and a \
         share may be zero",
        all.total_principal
    );
    if all.packages.is_empty() {
        return format!("you have no package\n{about}");
    }
    let mut table = Table::new(&[
        ">package",
        ">principal",
        "until",
        ">share",
        ">claimed",
        ">claimable",
    ]);
    for package in &all.packages {
        table.row([
            package.id.to_string(),
            package.principal.to_string(),
            utc(package.unlock_at)[.."2026-12-31".len()].into(),
            percent(Some(package.share)),
            package.claimed.to_string(),
            package.claimable.to_string(),
        ]);
    }
    let caveat = caveat("what was claimed", all.missing_events.as_deref());
    format!("{table}{caveat}{about}")
}

fn referral_text(referral: &Referral) -> String {
    let mut text = String::new();
    for position in &referral.positions {
        let id = position.id;
        let parent = position
            .parent
            .map_or("nobody".into(), |id| format!("position {id}"));
        let linked = if referral.linked == Some(id) {
            "; your work counts here"
        } else {
            ""
        };
        text += &format!("position {id}, invited by {parent}{linked}\n");
        text += &if position.is_active {
            format!(
                "  may receive  {} tokens more, by your own work\n",
                position.headroom
            )
        } else {
            "  may receive  nothing: no work was settled under it in 90 days\n".into()
        };
        text += &format!(
            "  received     {} tokens in 90 days\n",
            position.income_90_days
        );
        text += &format!("  claimable    {} tokens\n", position.claimable);
        for (level, count) in (1..).zip(&position.below) {
            text += &format!("  level {level:<2}     {count} below\n");
        }
    }
    if referral.positions.is_empty() {
        text += "you have no position; `refer register` creates one for the price of gas\n";
    } else {
        text += &caveat("what was received", referral.missing_events.as_deref());
    }
    if referral.owed > Tokens(0) {
        text += &format!(
            "{} tokens are claimable from former positions\n",
            referral.owed
        );
    }
    text + "most positions receive nothing; `economy report` says how many"
}

fn auctions_text(all: &Auctions) -> String {
    let mut table = Table::new(&[
        ">auction",
        ">position",
        ">below",
        ">in 90 days",
        ">lowest bid",
        "ends",
    ]);
    for auction in &all.auctions {
        table.row([
            auction.id.to_string(),
            auction.position.id.to_string(),
            auction.position.below.iter().sum::<usize>().to_string(),
            auction.position.income_90_days.to_string(),
            auction.lowest_bid.to_string(),
            if auction.has_ended {
                "ended".into()
            } else {
                utc(auction.end)
            },
        ]);
    }
    let mut text = if all.auctions.is_empty() {
        "no position is for sale\n".into()
    } else {
        format!(
            "{table}{}a bought position receives no more than your own work under it earns\n",
            caveat("the income in 90 days", all.missing_events.as_deref())
        )
    };
    for auction in all.auctions.iter().filter(|auction| auction.is_leading) {
        text += &format!("your bid is the highest in auction {}\n", auction.id);
    }
    if all.refund > Tokens(0) {
        text += &format!("`positions settle` fetches your {} tokens", all.refund);
    }
    text
}

fn report_text(report: &Report) -> String {
    let rows = [
        ("paid for work", format!("{} tokens", report.settled)),
        ("of that, fees", format!("{} tokens", report.fees)),
        ("addresses that paid", report.clients.to_string()),
        ("fees from the largest", percent(report.largest_client)),
        (
            "fees from the five largest",
            percent(report.five_largest_clients),
        ),
        (
            "fees from the treasury itself",
            percent(report.treasury_as_client),
        ),
        ("locked in packages", format!("{} tokens", report.principal)),
        (
            "claimed by packages",
            format!("{} tokens", report.paid_to_packages),
        ),
        (
            "credited to positions",
            format!("{} tokens", report.paid_to_positions),
        ),
        ("positions", report.positions.to_string()),
        (
            "positions that received nothing",
            percent(report.positions_without_income),
        ),
        (
            "fees not yet handed out",
            format!("{} tokens", report.waiting),
        ),
        ("commons", format!("{} tokens", report.commons)),
    ];
    rows.iter()
        .map(|(name, value)| format!("{name:<33}{value}\n"))
        .collect()
}

/// A line for a figure that is summed from events, if some are missing.
fn caveat(figure: &str, missing: Option<&str>) -> String {
    missing.map_or(String::new(), |missing| {
        format!("{figure} may be more than is shown: {missing}\n")
    })
}

fn percent(share: Option<f64>) -> String {
    share.map_or("-".into(), |share| format!("{:.1} %", share * 100.0))
}
