//! `earnings`: what this device has given, and what its credit means.

use super::support::gift_tables;
use pocketmesh_api::earnings::{Earnings, GET_EARNINGS, Quantity};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity::{self, day, nano},
        spending,
        table::{self, Table},
        terminal::one_line,
    },
    outcome::{Exit, Outcome},
    output,
    ui::activity::Activity,
};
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
    } else if spending::are_gifts() {
        output::page(page_of_gifts(&earnings))?
    } else {
        output::page(page(&earnings))?
    }
    Ok(Exit::Complete)
}

fn name(service: Option<Service>) -> &'static str {
    service.map_or("computing", Service::name)
}

fn days(earnings: &Earnings) -> Table {
    let mut table = Table::new(&["day (UTC)", "service", "this device gave", ">nano-credits"]);
    for row in &earnings.days {
        table.row([
            day(row.day),
            name(row.service).into(),
            quantity::with_unit(&row.gave),
            nano(row.earned),
        ]);
    }
    table
}

/// A table of the native tasks that have run here for others, if there were any.
fn lent(earnings: &Earnings) -> String {
    let mut table = Table::new(&["lent to", "time"]);
    for it in &earnings.lent {
        let time = Quantity {
            amount: it.core_hours,
            unit: "core-hours".into(),
        };
        table.row([table::peer(&it.peer), quantity::with_unit(&time)]);
    }
    match earnings.lent[..] {
        [] => String::new(),
        _ => format!("{table}\n"),
    }
}

/// The page in a mesh without prices.
fn page_of_gifts(earnings: &Earnings) -> String {
    let days = match earnings.days[..] {
        [] if earnings.lent.is_empty() => "this device has not worked for others lately\n\n".into(),
        [] => String::new(),
        _ => format!("{}\n", days(earnings).with_prices_in(&[">nano-credits"])),
    };
    let gifts = gift_tables(&earnings.gifts);
    format!(
        "{days}{}{gifts}the members give to each other, so nobody owes anything",
        lent(earnings)
    )
}

fn page(earnings: &Earnings) -> String {
    let mut table = days(earnings);
    let earlier = Some(("earlier", earnings.earlier)).filter(|(_, it)| it.0 > 0);
    for (label, sum) in earlier.into_iter().chain([("in all", earnings.total)]) {
        table.row([label.into(), String::new(), String::new(), nano(sum)]);
    }
    let mut page = format!(
        "{table}\n{}{}\
         credit   {} nano-credits that peers owe you and can repay; credit is not money\n",
        lent(earnings),
        gift_tables(&earnings.gifts),
        nano(
            earnings
                .credit
                .checked_sub(earnings.donated)
                .unwrap_or_default()
        )
    );
    if earnings.donated.0 > 0 {
        page += &format!(
            "donation {} nano-credits, owed by peers that sell nothing or promised too much\n",
            nano(earnings.donated)
        );
    }
    if earnings.credit < earnings.total {
        page += "         the rest has paid for what you used, is settled, or was a gift\n";
    }
    if let Some(work) = &earnings.precedence {
        let work = quantity::with_unit(work);
        page += &format!("priority your jobs go first at your debtors, for {work}\n");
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
    if earnings.credit > earnings.donated {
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
