//! Amounts of the token, as people read and write them.

use alloy_primitives::{U256, aliases::U96};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::{fmt, iter::Sum, str::FromStr};

const DECIMALS: usize = 18;
/// The contracts count fees, shares and principals in units of 10⁻⁹ tokens.
pub const UNIT: u128 = 1_000_000_000;

/// An amount in 10⁻¹⁸ tokens. One of these settles one atto-credit.
///
/// Text and JSON show whole tokens with all decimals that are not zero, such as `"0.25"`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tokens(pub u128);

/// A text that is not an amount.
#[derive(Debug, thiserror::Error)]
#[error("write tokens with at most 18 decimals, such as 25 or 0.001")]
pub struct NotAnAmount;

impl Tokens {
    pub const ONE: Self = Self(UNIT * UNIT);

    /// From the unit of fees.
    pub fn of_units(units: u64) -> Self {
        Self(u128::from(units) * UNIT)
    }

    /// In the unit of fees, rounded down.
    pub fn units(self) -> u64 {
        u64::try_from(self.0 / UNIT).unwrap_or(u64::MAX)
    }

    /// The share of `whole` that this is, or `None` if `whole` is nothing.
    pub fn share_of(self, whole: Self) -> Option<f64> {
        (whole.0 > 0).then(|| self.0 as f64 / whole.0 as f64)
    }
}

impl From<U256> for Tokens {
    fn from(amount: U256) -> Self {
        Self(amount.saturating_to())
    }
}

impl From<U96> for Tokens {
    fn from(amount: U96) -> Self {
        Self(amount.to())
    }
}

impl From<Tokens> for U96 {
    fn from(amount: Tokens) -> Self {
        Self::saturating_from(amount.0)
    }
}

impl Sum for Tokens {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        Self(amounts.fold(0, |sum, amount| sum.saturating_add(amount.0)))
    }
}

impl fmt::Display for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!(
            "{}.{:0DECIMALS$}",
            self.0 / Self::ONE.0,
            self.0 % Self::ONE.0
        );
        f.pad(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl FromStr for Tokens {
    type Err = NotAnAmount;

    fn from_str(text: &str) -> Result<Self, NotAnAmount> {
        let (whole, part) = text.split_once('.').unwrap_or((text, ""));
        let digits = format!("{whole}{part:0<DECIMALS$}");
        let is_plain = digits.bytes().all(|byte| byte.is_ascii_digit());
        if whole.is_empty() || part.len() > DECIMALS || !is_plain {
            return Err(NotAnAmount);
        }
        digits.parse().map(Self).map_err(|_| NotAnAmount)
    }
}

impl Serialize for Tokens {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Tokens {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_shown_as_it_was_written() {
        for text in ["0", "10", "0.25", "0.000000000000000001", "1000000000"] {
            assert_eq!(text.parse::<Tokens>().expect("an amount").to_string(), text);
        }
    }

    #[test]
    fn no_amount_is_rounded_or_guessed() {
        for text in [
            "",
            ".5",
            "+1",
            "-1",
            "1e3",
            "1,5",
            "0.0000000000000000001",
            "999999999999999999999",
        ] {
            assert!(text.parse::<Tokens>().is_err(), "{text}");
        }
    }
}
