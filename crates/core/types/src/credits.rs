//! Fuel, prices and credits, in integers that never wrap.

use crate::limits;
use core::fmt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The computation that an execution used, as the engine counts it. Equal on every device.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct Fuel(pub u64);

/// A price for fuel: nano-credits per gigafuel, which equals atto-credits per unit of fuel.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct Price(pub u64);

impl Price {
    /// The cost of this fuel. The product of two `u64` always fits into a `u128`.
    pub fn cost(self, fuel: Fuel) -> Credits {
        Credits(u128::from(self.0) * u128::from(fuel.0))
    }

    /// The fee for fetching and compiling a program of this length, paid once per lease.
    pub fn fee(self, program_bytes: u64) -> Credits {
        self.cost(Fuel(
            program_bytes.saturating_mul(limits::PROGRAM_FUEL_PER_BYTE),
        ))
    }
}

/// A price for data transfer: nano-credits per GiB.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct PerGib(pub u64);

const GIB_BITS: u32 = 30;

impl PerGib {
    /// The cost of this many bytes, rounded down.
    pub fn cost(self, bytes: u64) -> Credits {
        // Whole GiB and the remainder are multiplied separately, so that nothing overflows: 2⁶⁴ ×
        // 10⁹ × 2³⁴ leaves enough room below 2¹²⁸ for the remainder.
        let rate = u128::from(self.0) * Credits::NANO.0;
        let rest = u128::from(bytes & ((1 << GIB_BITS) - 1));
        Credits(rate * u128::from(bytes >> GIB_BITS) + ((rate * rest) >> GIB_BITS))
    }

    /// Whether moved data is free.
    pub fn is_zero(&self) -> bool {
        self.0 == 0
    }
}

/// The part of an execution that is paid for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Work {
    /// The fuel that it burned.
    pub fuel: Fuel,
    /// The bytes moved for it: its input, its streams, its files and their list.
    pub bytes: u64,
}

/// The prices under one lease.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tariff {
    /// For fuel, as set by the auction.
    pub price: Price,
    /// For moved data, as stated in the offer.
    pub per_gib: PerGib,
}

impl Tariff {
    /// The cost of some work, rounded down, or `None` if it overflows.
    pub fn checked_cost(self, work: Work) -> Option<Credits> {
        self.price
            .cost(work.fuel)
            .checked_add(self.per_gib.cost(work.bytes))
    }

    /// The same, but `u128::MAX` if the cost overflows.
    pub fn cost(self, work: Work) -> Credits {
        self.checked_cost(work).unwrap_or(Credits(u128::MAX))
    }

    /// An upper bound for what this work adds to a receipt.
    pub fn bound(self, work: Work) -> Credits {
        // A receipt rounds once for all its results. Their fractions may add up to one more
        // atto-credit per result than [`cost`](Self::cost) returns.
        let rounded = u128::from(!self.per_gib.is_zero());
        Credits(self.cost(work).0.saturating_add(rounded))
    }

    /// The fuel that would cost as much as this work.
    pub fn in_fuel(self, work: Work) -> Fuel {
        let bytes = self.per_gib.cost(work.bytes).0 / u128::from(self.price.0.max(1));
        Fuel(
            work.fuel
                .0
                .saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX)),
        )
    }
}

/// An amount in atto-credits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, JsonSchema)]
#[schemars(with = "str", extend("pattern" = "^[0-9]{1,39}$"))]
pub struct Credits(pub u128);

impl Credits {
    /// One nano-credit, the unit in which people read amounts.
    pub const NANO: Self = Self(1_000_000_000);

    /// The sum, or `None` if it overflows.
    pub fn checked_add(self, other: Self) -> Option<Self> {
        self.0.checked_add(other.0).map(Self)
    }

    /// The difference, or `None` if it is negative.
    pub fn checked_sub(self, other: Self) -> Option<Self> {
        self.0.checked_sub(other.0).map(Self)
    }
}

const ATTO_PER_CREDIT: u128 = 1_000_000_000_000_000_000;

impl fmt::Display for Credits {
    /// In credits with nine decimals, rounded down.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{:09}",
            self.0 / ATTO_PER_CREDIT,
            self.0 % ATTO_PER_CREDIT / 1_000_000_000
        )
    }
}

// CBOR and JSON numbers end at 64 bits. So an amount is a decimal string in JSON, and 16 big-endian
// bytes in CBOR.
impl Serialize for Credits {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(&self.0)
        } else {
            serializer.serialize_bytes(&self.0.to_be_bytes())
        }
    }
}

impl<'de> Deserialize<'de> for Credits {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use serde::de::Error;
        if deserializer.is_human_readable() {
            alloc::string::String::deserialize(deserializer)?
                .parse()
                .map(Self)
                .map_err(D::Error::custom)
        } else {
            let bytes: serde_bytes::ByteArray<16> =
                serde_bytes::ByteArray::deserialize(deserializer)?;
            Ok(Self(u128::from_be_bytes(bytes.into_array())))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn priced(price: u64, per_gib: u64) -> Tariff {
        Tariff {
            price: Price(price),
            per_gib: PerGib(per_gib),
        }
    }

    fn work(fuel: u64, bytes: u64) -> Work {
        let fuel = Fuel(fuel);
        Work { fuel, bytes }
    }

    #[test]
    fn the_cost_of_bytes_follows_the_rate_and_never_overflows() {
        let cost = |rate, bytes| PerGib(rate).cost(bytes).0;
        assert_eq!(cost(25_000, 1 << 30), 25_000 * Credits::NANO.0);
        assert_eq!(cost(25_000, 3 << 29), 37_500 * Credits::NANO.0);
        assert_eq!(
            (cost(1, 1), cost(1, 2), cost(0, u64::MAX)),
            (0, 1, 0),
            "10⁹ ÷ 2³⁰ is a little less than one"
        );
        let most = u128::from(u64::MAX) * Credits::NANO.0;
        let whole = u128::from(u64::MAX >> 30);
        let rest = u128::from((1u32 << 30) - 1);
        assert_eq!(
            cost(u64::MAX, u64::MAX),
            most * whole + most * rest / (1 << 30)
        );
    }

    #[test]
    fn a_receipt_for_many_results_never_exceeds_the_sum_of_their_bounds() {
        let tariff = priced(3, 7);
        let each = work(5, 100_003);
        let all = work(5 * 256, 100_003 * 256);
        assert!(
            tariff.cost(all).0 > 256 * tariff.cost(each).0,
            "the fractions of many results add up"
        );
        assert!(tariff.cost(all).0 <= 256 * tariff.bound(each).0);
        let free = priced(3, 0);
        assert_eq!(
            (free.bound(each), free.cost(all)),
            (Credits(15), Credits(15 * 256))
        );
    }

    #[test]
    fn moved_bytes_count_as_the_fuel_that_costs_as_much() {
        let tariff = priced(100, 25_000);
        assert_eq!(tariff.in_fuel(work(9, 1 << 30)), Fuel(250_000_000_009));
        let unpriced = priced(0, u64::MAX);
        assert_eq!(unpriced.in_fuel(work(9, u64::MAX)), Fuel(u64::MAX));
    }
}
