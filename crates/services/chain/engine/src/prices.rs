//! What work has cost on the mesh, beside the list prices of a cloud. specs/guides/tokens.md §6.

use crate::Tokens;
use serde::{Deserialize, Serialize};

/// The fuel that one core burns in an hour, at a third of a second for a gigafuel.
const FUEL_PER_HOUR: f64 = 10_800e9;
const HOURS_PER_MONTH: f64 = 730.0;
const GIB: f64 = (1_u64 << 30) as f64;
/// The ratios for which "5–20 × cheaper" is true.
const CLAIMED: std::ops::RangeInclusive<f64> = 5.0..=20.0;

/// Sums up receipts.
#[derive(Debug, Default)]
pub struct Usage {
    receipts: u64,
    fuel: f64,
    /// In atto-credits, like the next one.
    for_fuel: f64,
    bytes: f64,
    for_bytes: f64,
    byte_hours: f64,
    rent: f64,
}

/// The prices of the mesh and of the cloud.
#[derive(Debug, Serialize)]
pub struct Index {
    pub receipts: u64,
    pub rows: [Row; 3],
    /// Whether an hour of a core is 5 to 20 times cheaper than in the cloud.
    pub is_claim_true: bool,
}

/// The prices of one resource.
#[derive(Debug, Serialize)]
pub struct Row {
    pub resource: &'static str,
    /// The mean over all receipts, weighted by use. `None` if none has paid for it.
    pub tokens: Option<Tokens>,
    /// The same in dollars, if the price of a token was given.
    pub usd: Option<f64>,
    pub cloud: ListPrice,
    /// The cloud's price divided by ours.
    pub ratio: Option<f64>,
}

/// A row of `cloud-prices.toml`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListPrice {
    pub offer: String,
    pub usd: f64,
    pub date: String,
    pub source: String,
}

#[derive(Deserialize)]
struct Cloud {
    cpu_hour: ListPrice,
    gib_moved: ListPrice,
    gib_month: ListPrice,
}

impl Usage {
    /// Adds a receipt. `price` is in nano-credits for a gigafuel, and `per_gib` for a GiB.
    pub fn add(&mut self, fuel: u64, price: u64, bytes: u64, per_gib: u64) {
        self.receipts += 1;
        self.fuel += fuel as f64;
        self.for_fuel += fuel as f64 * price as f64;
        self.bytes += bytes as f64;
        self.for_bytes += bytes as f64 / GIB * per_gib as f64 * 1e9;
    }

    /// Adds a receipt for storage, of `atto` atto-credits.
    pub fn add_rent(&mut self, byte_hours: u64, atto: u128) {
        self.receipts += 1;
        self.byte_hours += byte_hours as f64;
        self.rent += atto as f64;
    }

    /// No market gives the token a price that we could look up. So without `token_usd`, there is no
    /// ratio and no claim.
    pub fn index(&self, token_usd: Option<f64>) -> Index {
        let cloud: Cloud = toml::from_str(include_str!("../cloud-prices.toml"))
            .expect("a test reads the committed table");
        let row = |resource, atto: f64, cloud: ListPrice| {
            let tokens = atto
                .is_finite()
                .then(|| Tokens::of_units((atto / 1e9).round() as u64));
            let usd = tokens.and(token_usd).map(|token| atto / 1e18 * token);
            Row {
                resource,
                tokens,
                usd,
                ratio: usd.filter(|&usd| usd > 0.0).map(|usd| cloud.usd / usd),
                cloud,
            }
        };
        let rows = [
            row(
                "CPU hour",
                self.for_fuel / self.fuel * FUEL_PER_HOUR,
                cloud.cpu_hour,
            ),
            row(
                "GiB moved",
                self.for_bytes / self.bytes * GIB,
                cloud.gib_moved,
            ),
            row(
                "GiB-month",
                self.rent / self.byte_hours * GIB * HOURS_PER_MONTH,
                cloud.gib_month,
            ),
        ];
        Index {
            receipts: self.receipts,
            is_claim_true: rows[0].ratio.is_some_and(|ratio| CLAIMED.contains(&ratio)),
            rows,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_of_a_gib_costs_730_of_its_hours() {
        let mut usage = Usage::default();
        usage.add_rent(2 << 30, 100_000_000_000);
        assert_eq!(
            usage.index(None).rows[2].tokens,
            Some(Tokens::of_units(36_500))
        );
    }

    #[test]
    fn the_claim_is_made_only_if_the_figures_say_so() {
        let mut usage = Usage::default();
        assert!(
            usage
                .index(Some(1.0))
                .rows
                .iter()
                .all(|row| row.tokens.is_none())
        );
        usage.add(3_000, 100, 1 << 30, 25_000);
        usage.add(1_000, 500, 0, 0);
        // The mean is 200 nano-credits for a gigafuel.
        let prices = usage
            .index(None)
            .rows
            .map(|row| row.tokens.map(|tokens| tokens.to_string()));
        assert_eq!(
            prices,
            [Some("0.00216".into()), Some("0.000025".into()), None]
        );
        let claims =
            [None, Some(0.1), Some(2.0), Some(10.0)].map(|usd| usage.index(usd).is_claim_true);
        assert_eq!(claims, [false, false, true, false]);
    }
}
