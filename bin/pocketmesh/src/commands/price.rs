//! `price index`: what this peer has paid and earned in the last day, beside a cloud's prices.

use crate::cli::Price;
use pocketmesh_chain::prices::{Index, Usage};
use pocketmesh_cli::{
    context::{Context, on_disk},
    format::{quantity, table::Table},
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
};
use pocketmesh_node::credit::history::{self, Row};
use pocketmesh_types::Service;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);

/// Runs the command.
pub async fn dispatch(context: &Context, Price::Index { token_usd }: Price) -> Outcome {
    on_disk(context, move |context| index(context, token_usd)).await
}

fn index(context: &Context, token_usd: Option<f64>) -> Outcome {
    if token_usd.is_some_and(|usd| !(usd.is_finite() && usd > 0.0)) {
        return Err(Error::usage("--token-usd must be more than 0"));
    }
    let mut usage = Usage::default();
    let read = history::visit(&context.home()?, |row: Row| {
        if let (Some(fuel), Some(price), Some(bytes), Some(per_gib)) =
            (row.fuel, row.price, row.bytes, row.per_gib)
            && wait::since(row.at) < DAY
        {
            usage.add(fuel.0, price.0, bytes, per_gib.0);
        }
        if let (Some(Service::Storage), Some(units)) = (row.service, row.units)
            && wait::since(row.at) < DAY
        {
            usage.add_rent(units, row.amount.0);
        }
    });
    read.map_err(Error::failed)?;
    let index = usage.index(token_usd);
    if context.json {
        output::json(&index)?;
    } else {
        output::page(text(&index, token_usd.is_some()).trim_end())?;
    }
    Ok(Exit::Complete)
}

fn text(index: &Index, has_price: bool) -> String {
    let or_dash = |cell: Option<String>| cell.unwrap_or("-".into());
    let mut table = Table::new(&[
        "for",
        ">tokens here",
        ">$ here",
        ">$ cloud",
        ">cloud / here",
    ]);
    let mut sources = String::new();
    for row in &index.rows {
        table.row([
            row.resource.into(),
            or_dash(row.tokens.map(|tokens| tokens.to_string())),
            or_dash(row.usd.map(|usd| format!("{usd:.6}"))),
            row.cloud.usd.to_string(),
            or_dash(row.ratio.map(|ratio| format!("{ratio:.2}"))),
        ]);
        let cloud = &row.cloud;
        sources += &format!("{}\n  {}, {}\n", cloud.offer, cloud.source, cloud.date);
    }
    let is_dearer = index.rows[0].ratio.is_some_and(|ratio| ratio < 1.0);
    let verdict = match (index.is_claim_true, has_price) {
        (true, _) => "at your price of a token, a CPU hour is 5–20 × cheaper than in this cloud\n",
        (false, true) if is_dearer => "at your price of a token, a CPU hour is dearer here\n",
        (false, true) => "",
        (false, false) => "the token has no known price: --token-usd compares at one of yours\n",
    };
    let receipts = quantity::count(index.receipts, "receipt");
    format!(
        "{table}from {receipts} of this peer in the last day; a stored GiB takes three at keepers\n\
         a CPU hour is 10,800 gigafuel, executed once: audits and replicas add to it\n\
         {verdict}\n{sources}"
    )
}
