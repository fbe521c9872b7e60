//! Shows one site.

use super::state::{finds, is_served};
use crate::{
    api::{EdgeState, Site},
    reasons,
};
use pocketmesh_cli::{
    context::Context,
    format::{
        progress,
        quantity::{self, grouped},
        spending::are_gifts,
        table,
        terminal::one_line,
    },
    outcome::{Exit, Outcome},
    output,
    ui::report::{findings, report},
};
use pocketmesh_types::{
    site::{EdgePrices, SiteName},
    size::Size,
};
use serde_json::json;

/// Prints a site, or that it is removed.
pub fn show(context: &Context, name: SiteName, site: Option<Site>) -> Outcome {
    let Some(site) = site else {
        return report(
            context,
            json!({ "name": name, "is_removed": true }),
            "the site is removed; readers may have kept copies",
        );
    };
    if context.json {
        output::json(&site)?
    } else {
        output::text(page(&site))?
    }
    let lacks_https = finds(&site, reasons::NO_HTTPS) || finds(&site, reasons::HTTPS_ORDERED);
    Ok(if is_served(&site) && !lacks_https {
        Exit::Complete
    } else {
        Exit::Partial
    })
}

fn page(site: &Site) -> String {
    let what = match site.is_removed {
        true => "removed".into(),
        false if site.files == 0 => "published elsewhere".into(),
        false => format!(
            "{} on {} of disk, since",
            quantity::count(site.files, "file"),
            Size(site.bytes)
        ),
    };
    let mut page = format!(
        "site  {}: {what} {} UTC\nname  {}\n",
        site.label,
        quantity::utc(site.published),
        site.name
    );
    for link in &site.links {
        page += &format!("link  {link}\n");
    }
    if let Some(transfer) = &site.transfer {
        page += &format!("sent  {}\n", progress::line(transfer));
    }
    for edge in &site.edges {
        let state = match (edge.state, edge.prices.unwrap_or_default()) {
            (EdgeState::Unasked, _) => "was not asked by this device".into(),
            (EdgeState::Fetching, _) => format!("still fetches {}", Size(edge.left)),
            (EdgeState::Failing, _) => format!(
                "fails: {}",
                one_line(edge.reason.as_deref().unwrap_or_default())
            ),
            (EdgeState::Serving, prices) => {
                format!("serves it, {}", at_edge(prices, site.bytes))
            }
        };
        page += &format!(
            "edge  {} {state}\n      {}\n",
            table::peer(&edge.peer),
            edge.url
        );
    }
    page + &findings(&site.findings)
}

/// What one edge gets for a site of these bytes.
pub fn at_edge(prices: EdgePrices, bytes: u64) -> String {
    let rent = (prices.rent as f64 * bytes as f64 / f64::from(1 << 30)).round() as u64;
    match prices == EdgePrices::default() || are_gifts() {
        true => "free of charge".into(),
        false => format!(
            "for {} nano-credits an hour",
            grouped(prices.fee.saturating_add(rent))
        ),
    }
}
