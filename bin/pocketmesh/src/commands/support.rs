//! `support`: gives projects shares of this device, and shows who gave what.

use super::admission::requester;
use crate::cli;
use pocketmesh_api::{
    ClientError,
    earnings::Quantity,
    reason,
    rules::CHECK_RULES,
    support::{GET_SUPPORT, Gift, Gifts, Project, Support},
};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity::{self, nano},
        table::{self, Table},
    },
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home as home;

/// Changes one share if a project is named, and prints all of them.
pub async fn run(context: &Context, args: cli::Support) -> Outcome {
    if let Some((name, share)) = args.project.zip(args.share) {
        set(context, &name, share, args.long_tasks).await?;
    }
    let support = match context.client().call(GET_SUPPORT, ()).await {
        Err(ClientError::NoDaemon(_)) => {
            let settings = pocketmesh_node::support::settings(&context.home()?);
            context.note("no daemon runs, so past gifts are not shown");
            settings
        }
        answer => answer?,
    };
    if context.json {
        output::json(&support)?;
    } else {
        output::page(page(&support))?;
    }
    for finding in &support.findings {
        context.note(format!("warning: {}", reason::line(finding)));
    }
    Ok(Exit::Complete)
}

async fn set(context: &Context, name: &str, share: u8, long_tasks: bool) -> Result<(), Error> {
    let _lock = context.lock_settings();
    let mut home = context.home()?;
    let listed = home.config().support.projects.iter().map(|it| it.project);
    let project = requester(context, listed.collect(), name).await?;
    home.set_support(home::Support {
        project,
        share,
        long_tasks,
    })?;
    // A daemon would notice the change by itself, but only after seconds.
    match context.client().call(CHECK_RULES, ()).await {
        Ok(_) | Err(ClientError::NoDaemon(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn page(support: &Support) -> String {
    let gifts = gift_tables(&support.gifts);
    format!("{}\n{gifts}", shares(&support.projects))
        .trim_end()
        .into()
}

fn shares(projects: &[Project]) -> String {
    if projects.is_empty() {
        return "this device supports no project: `pocketmesh support PROJECT --share 50` gives half \
                of it\n"
            .into();
    }
    let mut table = Table::new(&["project", ">share", "long tasks"]);
    for it in projects {
        table.row([
            table::peer(&it.project),
            format!("{} %", it.share),
            if it.long_tasks { "yes" } else { "no" }.into(),
        ]);
    }
    table.to_string()
}

/// A table for each direction in which there were gifts, and an empty line after each.
pub fn gift_tables(gifts: &Gifts) -> String {
    gift_table("given to", &gifts.given) + &gift_table("given by", &gifts.received)
}

fn gift_table(heading: &'static str, gifts: &[Gift]) -> String {
    if gifts.is_empty() {
        return String::new();
    }
    let mut table = Table::new(&[heading, "time", ">nano-credits"]);
    for gift in gifts {
        let time = Quantity {
            amount: gift.core_hours,
            unit: "core-hours".into(),
        };
        table.row([
            table::peer(&gift.peer),
            quantity::with_unit(&time),
            nano(gift.amount),
        ]);
    }
    format!("{}\n", table.with_prices_in(&[">nano-credits"]))
}
