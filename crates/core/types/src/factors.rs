//! What a client has measured of a peer, and what it may require. specs/protocol/factors.md.

use crate::{size::Size, text::as_text};
use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::{fmt, str::FromStr};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Enough for the European Economic Area.
const COUNTRIES_MAX: usize = 32;

/// A two-letter ISO 3166 country code, in upper case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct Country([u8; 2]);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NetworkKind {
    Home,
    Mobile,
    Business,
    Hosting,
}

/// A peer's country and network type, estimated from the peer's observed address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Place {
    pub country: Option<Country>,
    pub network: Option<NetworkKind>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Measure {
    pub value: u64,
    pub observations: u64,
}

/// A peer's measured properties. No value is self-reported. An absent value is unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Factors {
    /// Megafuel per second, over all of the peer's cores. Each accepted task is one observation.
    pub speed: Option<Measure>,
    /// Bytes per second, from the peer to this node. Each transfer is one observation.
    pub bandwidth: Option<Measure>,
    /// The peer's uptime, in thousandths. Each minute is one observation.
    pub uptime: Option<Measure>,
    pub place: Place,
}

/// Conditions that a peer must meet, such as
/// `country=DE|AT,network=home,uptime>=0.95,speed>=2,bandwidth>=1MiB`. Speed is in gigafuel per
/// second. An unknown value meets no requirement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct Requirements {
    countries: [Option<Country>; COUNTRIES_MAX],
    network: Option<NetworkKind>,
    uptime: Option<u64>,
    speed: Option<u64>,
    bandwidth: Option<u64>,
}

as_text!(Country, Requirements);

/// One requirement, beside what a peer has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    pub required: String,
    /// `None` if it is unknown.
    pub found: Option<String>,
    is_met: bool,
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`{}` (found: {})",
            self.required,
            self.found.as_deref().unwrap_or("unknown")
        )
    }
}

impl Requirements {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The first that a peer does not meet.
    pub fn unmet(&self, factors: &Factors) -> Option<Comparison> {
        self.compare(factors).find(|it| !it.is_met)
    }

    fn compare(&self, factors: &Factors) -> impl Iterator<Item = Comparison> + use<> {
        let Place { country, network } = factors.place;
        let countries = self.countries[0].map(|_| Comparison {
            required: format!(
                "country={}",
                Vec::from_iter(self.countries.iter().flatten().map(Country::to_string)).join("|")
            ),
            found: country.map(String::from),
            is_met: country.is_some() && self.countries.contains(&country),
        });
        let kind = self.network.map(|wanted| Comparison {
            required: format!("network={}", wanted.name()),
            found: network.map(|it| it.name().into()),
            is_met: network == Some(wanted),
        });
        let at_least =
            |name, least: Option<u64>, found: Option<Measure>, show: fn(u64) -> String| {
                Some(Comparison {
                    required: format!("{name}>={}", show(least?)),
                    found: found.map(|it| show(it.value)),
                    is_met: found.map(|it| it.value) >= least,
                })
            };
        let uptime = at_least("uptime", self.uptime, factors.uptime, decimal);
        let speed = at_least("speed", self.speed, factors.speed, decimal);
        let bandwidth = at_least("bandwidth", self.bandwidth, factors.bandwidth, exact_size);
        [countries, kind, uptime, speed, bandwidth]
            .into_iter()
            .flatten()
    }

    /// `None` if the term is invalid, or repeats a factor.
    fn add(&mut self, term: &str) -> Option<()> {
        let (name, value) = term.split_once('=')?;
        let is_new = match name {
            "country" => {
                let is_new = self.countries[0].is_none();
                for (at, code) in value.split('|').enumerate() {
                    *self.countries.get_mut(at)? = Some(code.parse().ok()?);
                }
                is_new
            }
            "network" => self
                .network
                .replace(NetworkKind::ALL.into_iter().find(|it| it.name() == value)?)
                .is_none(),
            "uptime>" => self
                .uptime
                .replace(thousandths(value).filter(|&it| it <= 1000)?)
                .is_none(),
            "speed>" => self.speed.replace(thousandths(value)?).is_none(),
            "bandwidth>" => self
                .bandwidth
                .replace(value.trim_end_matches("/s").parse::<Size>().ok()?.0)
                .is_none(),
            _ => false,
        };
        is_new.then_some(())
    }
}

fn thousandths(text: &str) -> Option<u64> {
    let (number, scale) = text
        .strip_suffix('%')
        .map_or((text, 1000.0), |number| (number, 10.0));
    let number = number
        .parse::<f64>()
        .ok()
        .filter(|it| (0.0..1e9).contains(it))?;
    Some((number * scale + 0.5) as u64)
}

fn decimal(thousandths: u64) -> String {
    (thousandths as f64 / 1000.0).to_string()
}

/// Requirements are stored as text, so none may be rounded.
fn exact_size(bytes: u64) -> String {
    match bytes.trailing_zeros() {
        20.. => format!("{}MiB", bytes >> 20),
        10.. => format!("{}KiB", bytes >> 10),
        _ => bytes.to_string(),
    }
}

impl FromStr for Requirements {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut all = Self::default();
        for term in text
            .replace(' ', "")
            .split(',')
            .filter(|term| !term.is_empty())
        {
            all.add(term).ok_or(
                "write, in quotes and each at most once: \
                 country=DE|AT, network=home (or mobile, business, \
                 hosting), uptime>=0.95, speed>=2, bandwidth>=1MiB",
            )?;
        }
        Ok(all)
    }
}

impl fmt::Display for Requirements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &Vec::from_iter(self.compare(&Factors::default()).map(|it| it.required)).join(","),
        )
    }
}

impl NetworkKind {
    const ALL: [Self; 4] = [Self::Home, Self::Mobile, Self::Business, Self::Hosting];

    pub fn name(self) -> &'static str {
        match self {
            Self::Home => "home",
            Self::Mobile => "mobile",
            Self::Business => "business",
            Self::Hosting => "hosting",
        }
    }
}

impl FromStr for Country {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match *text.to_ascii_uppercase().as_bytes() {
            [a @ b'A'..=b'Z', b @ b'A'..=b'Z'] => Ok(Self([a, b])),
            _ => Err("a country has two letters"),
        }
    }
}

impl fmt::Display for Country {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.escape_ascii().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requirements_come_back_from_their_text() {
        let typed = "speed >= 2.5, bandwidth>=1MB/s, uptime>=95%, network=home, country=de|AT";
        let all: Requirements = typed.parse().unwrap();
        assert_eq!(
            all.to_string(),
            "country=DE|AT,network=home,uptime>=0.95,speed>=2.5,bandwidth>=1000000"
        );
        assert_eq!(all.to_string().parse(), Ok(all));
        for wrong in [
            "uptime",
            "uptime>=95",
            "uptime=1",
            "speed>=nan",
            "speed>=-1",
            "country=",
            "country=GER",
            "country=DE,country=AT",
            "ram>=1",
        ] {
            assert!(wrong.parse::<Requirements>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn an_unknown_factor_meets_nothing() {
        let factors = Factors {
            uptime: Some(Measure {
                value: 950,
                observations: 9,
            }),
            ..Factors::default()
        };
        let unmet = |text: &str| {
            text.parse::<Requirements>()
                .unwrap()
                .unmet(&factors)
                .map(|it| it.to_string())
        };
        assert_eq!(unmet("uptime>=0.95"), None);
        assert_eq!(
            unmet("uptime>=0.96").unwrap(),
            "`uptime>=0.96` (found: 0.95)"
        );
        for text in ["country=DE", "network=home", "speed>=0", "bandwidth>=1KiB"] {
            assert_eq!(unmet(text).unwrap(), format!("`{text}` (found: unknown)"));
        }
    }
}
