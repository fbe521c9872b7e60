//! `earnings`: what this device has given, and what its credit means.

use super::{storage::status::day, support::gift_tables};
use crate::{
    activity::Activity,
    context::Context,
    exit::{Exit, Outcome},
    output,
    quantity::nano,
    table::Table,
    terminal::one_line,
};
use pocketmesh_api::earnings::{Earnings, GET_EARNINGS, Quantity};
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

/// With three digits that matter.
pub fn amount(Quantity { amount, unit }: &Quantity) -> String {
    if *amount == 1.0 {
        let singular = unit.split(' ').map(|it| it.trim_end_matches('s'));
        return format!("1 {}", Vec::from_iter(singular).join(" "));
    }
    let places = (2.0 - amount.log10().floor()).clamp(0.0, 6.0) as usize;
    let places = if amount.fract() == 0.0 { 0 } else { places };
    format!("{amount:.places$} {unit}")
}

fn page(earnings: &Earnings) -> String {
    let mut table = Table::new(&["day (UTC)", "service", "this device gave", ">nano-credits"]);
    for row in &earnings.days {
        table.row([
            day(row.day),
            name(row.service).into(),
            amount(&row.gave),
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
            amount(&it.quantity),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_unit_is_singular() {
        let text = |number, unit: &str| {
            amount(&Quantity {
                amount: number,
                unit: unit.into(),
            })
        };
        assert_eq!(text(1.0, "site-hours"), "1 site-hour");
        assert_eq!(text(1.0, "GiB-days kept"), "1 GiB-day kept");
        assert_eq!(text(2.0, "rounds"), "2 rounds");
    }
}
