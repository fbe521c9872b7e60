//! The services that peers sell to each other by the unit, and the words that all of them share.
//! specs/protocol/meters.md.
//!
//! Batch computing is not among them: it is paid by the task, after audits.

use crate::{AgreementId, Credits, Hash, PerGib, size::Size};
use alloc::string::{String, ToString};
use core::{fmt, ops::Range};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

macro_rules! services {
    ($($(#[$doc:meta])* $name:ident, $text:literal, $unit:ident;)*) => {
        /// A service that is sold by the unit.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(Serialize, Deserialize, JsonSchema)]
        pub enum Service {
            $($(#[$doc])* #[serde(rename = $text)] $name,)*
        }

        impl Service {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name in receipts and tables.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// What its meters count.
            pub fn unit(self) -> Unit {
                match self { $(Self::$name => Unit::$unit,)* }
            }
        }
    };
}

services! {
    /// Relaying connections between peers that cannot dial each other.
    Relay, "relay", Bytes;
    /// Storing the shards of encrypted files.
    Storage, "storage", ByteHours;
    /// Serving a site to browsers, for a flat fee.
    Edge, "edge", Milliseconds;
    /// Storing the files of a hosted site.
    SiteRent, "site-rent", ByteHours;
    /// Proxying connections to the internet.
    Exit, "exit", Bytes;
    /// Contributing to the rounds of a study.
    Study, "study", Rounds;
    /// Answering prompts with a shared model.
    Model, "model", Tokens;
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The unit in which a service is metered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    Bytes,
    ByteHours,
    Milliseconds,
    Rounds,
    Tokens,
}

impl Unit {
    /// An amount as people read it, such as `3 MiB`.
    pub fn show(self, units: u64) -> String {
        match self {
            Self::Bytes => Size(units).to_string(),
            Self::ByteHours => Size(units).to_string() + "-hours",
            Self::Rounds => crate::text::count(units, "round"),
            Self::Tokens => crate::text::count(units, "token"),
            Self::Milliseconds => alloc::format!("{:.2} hours", units as f64 / 3.6e6),
        }
    }
}

/// The price of a service: `nano` nano-credits for `per` units.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitPrice {
    pub nano: u64,
    pub per: u64,
}

impl UnitPrice {
    /// The cost of this many units, rounded down. `None` if it overflows, or if `per` is zero.
    pub fn cost(self, units: u64) -> Option<Credits> {
        let atto = u128::from(self.nano) * Credits::NANO.0;
        let whole = atto.checked_mul(units.checked_div(self.per)?.into())?;
        let rest = atto.checked_mul((units % self.per).into())? / u128::from(self.per);
        whole.checked_add(rest).map(Credits)
    }

    /// Whether a unit costs more at this price than at `other`.
    pub fn exceeds(self, other: Self) -> bool {
        u128::from(self.nano) * u128::from(other.per)
            > u128::from(other.nano) * u128::from(self.per)
    }

    /// The same price for a GiB, if it is stated for that many units.
    pub fn per_gib(self) -> Option<PerGib> {
        (self.per == GIB).then_some(PerGib(self.nano))
    }
}

const GIB: u64 = 1 << 30;

impl From<PerGib> for UnitPrice {
    fn from(PerGib(nano): PerGib) -> Self {
        Self { nano, per: GIB }
    }
}

impl AgreementId {
    /// Stands in for the agreement of a stored receipt that states how many bytes a relay has
    /// carried, but not which. No bill has it.
    pub const UNNAMED: Self = Self(Hash([0; 32]));
}

/// A range of the units that one peer has served another under an agreement, and their price. A
/// bill asks for it, and a receipt pays it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub service: Service,
    pub agreement: AgreementId,
    /// Units are numbered from 0 in each agreement.
    pub units: Range<u64>,
    pub price: UnitPrice,
}

impl Usage {
    /// The number of units.
    pub fn count(&self) -> u64 {
        self.units.end.saturating_sub(self.units.start)
    }

    /// The cost, rounded down, or `None` if it overflows.
    pub fn total(&self) -> Option<Credits> {
        self.price.cost(self.count())
    }

    /// Whether it says which units it is about: there are some, and its agreement has a name.
    pub fn names_its_units(&self) -> bool {
        self.agreement != AgreementId::UNNAMED && !self.units.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_price_for_a_gib_costs_the_same_as_a_unit_price() {
        for nano in [0, 1, 5_000, u64::MAX] {
            for bytes in [0, 1, GIB - 1, GIB, 3 * GIB + 7, u64::MAX] {
                let price = PerGib(nano);
                assert_eq!(UnitPrice::from(price).cost(bytes), Some(price.cost(bytes)));
            }
        }
    }

    #[test]
    fn an_absurd_price_has_no_cost() {
        let price = |nano, per| UnitPrice { nano, per };
        assert_eq!(price(1, 0).cost(1), None);
        assert_eq!(price(u64::MAX, 1).cost(u64::MAX), None);
        assert!(price(1, 0).exceeds(price(u64::MAX, 1)));
        assert!(!price(6, 3).exceeds(price(2, 1)) && price(7, 3).exceeds(price(2, 1)));
    }
}
