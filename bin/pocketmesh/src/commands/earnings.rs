//! `earnings`: what this device has given, and what its credit means.

use super::support::gift_tables;
use crate::{
    context::Context,
    format::{
        quantity::{self, day, nano},
        table::Table,
        terminal::one_line,
    },
    outcome::{Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_api::earnings::{Earnings, GET_EARNINGS};
use pocketmesh_types::Service;

pub async fn show(context: &Context) -> Outcome {
    let activity = Activity::new(context, &[]);
    activity.show("reading the receipts");
    let earnings = activity
        .wait_for(context.client().call(GET_EARNINGS, ()))
        .await?;
    drop(activity);
    if context.json {
        output::json(&earnings)?
    } else {
        output::page(page(&earnings))?
    }
    Ok(Exit::Complete)
}

fn name(service: Option<Service>) -> &'static str {
    service.map_or("computing", Service::name)
}

fn page(earnings: &Earnings) -> String {
    let mut table = Table::new(&["day (UTC)", "service", "this device gave", ">nano-credits"]);
    for row in &earnings.days {
        table.row([
            day(row.day),
            name(row.service).into(),
            quantity::with_unit(&row.gave),
            nano(row.earned),
        ]);
    }
    let earlier = Some(("earlier", earnings.earlier)).filter(|(_, it)| it.0 > 0);
    for (label, sum) in earlier.into_iter().chain([("in all", earnings.total)]) {
        table.row([label.into(), String::new(), String::new(), nano(sum)]);
    }
    let mut page = format!(
        "{table}\n{}\
         credit   {} nano-credits, to spend at the peers that owe them; credit is not money\n",
        gift_tables(&earnings.gifts),
        nano(earnings.credit)
    );
    if earnings.credit < earnings.total {
        page += "         the rest has paid for what you used, is settled, or was a gift\n";
    }
    for (at, it) in earnings.buys.iter().enumerate() {
        let label = if at == 0 { "buys" } else { "or" };
        let price = if it.is_from_receipt {
            "the last receipt's"
        } else {
            "your own"
        };
        page += &format!(
            "{label:9}{} ({}), at {price} price\n",
            quantity::with_unit(&it.quantity),
            name(it.service)
        );
    }
    if earnings.credit.0 > 0 {
        page += "         credit buys only what the peers that owe it sell\n";
        page += &format!(
            "covered  {} of them, by a vault or by what you owe; any others are promises\n",
            nano(earnings.covered)
        );
    }
    page + &one_line(&format!(
        "more     {}: {}",
        earnings.advice.text, earnings.advice.remedy
    ))
}
