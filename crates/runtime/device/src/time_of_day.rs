//! A time of day as owners write it: `22` or `22:30`.

use serde::de::{Deserialize, Deserializer, Error, IgnoredAny};
use std::{collections::BTreeMap, fmt};

/// The minutes since midnight, up to and including the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeOfDay(pub(crate) u16);

/// The forms in which a configuration may have it.
#[derive(serde::Deserialize)]
#[serde(untagged)]
enum Written {
    Hour(u8),
    Text(String),
    /// TOML's own time, without quotes, arrives as a table with one text.
    Bare(BTreeMap<String, String>),
    Other(IgnoredAny),
}

impl TimeOfDay {
    /// 00:00.
    pub const START: Self = Self(0);
    /// 24:00.
    pub const END: Self = Self(24 * 60);
    /// The refusal of any other form. 22.30 could mean 22:30 or 22:18.
    pub const ADVICE: &str =
        "write a whole hour from 0 to 24, or hours and minutes with a colon, such as \"22:30\"";

    fn parse(text: &str) -> Option<Self> {
        let (hours, minutes) = match Vec::from_iter(text.trim().split(':'))[..] {
            [hours] => (hours, "00"),
            [hours, minutes] | [hours, minutes, "00"] if minutes.len() == 2 => (hours, minutes),
            _ => return None,
        };
        Self::new(hours.parse().ok()?, minutes.parse().ok()?)
    }

    fn new(hours: u8, minutes: u8) -> Option<Self> {
        let time = Self(u16::from(hours) * 60 + u16::from(minutes));
        (minutes < 60 && time <= Self::END).then_some(time)
    }
}

impl<'de> Deserialize<'de> for TimeOfDay {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let time = match Written::deserialize(deserializer)? {
            Written::Hour(hours) => Self::new(hours, 0),
            Written::Text(text) => Self::parse(&text),
            Written::Bare(table) => table.values().next().and_then(|text| Self::parse(text)),
            Written::Other(_) => None,
        };
        time.ok_or_else(|| D::Error::custom(Self::ADVICE))
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}", self.0 / 60, self.0 % 60)
    }
}
