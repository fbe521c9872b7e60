//! The secrets with which callers authenticate over HTTP. specs/protocol/api.md §7.

use crate::endpoint::{Endpoint, Json};
use pocketmesh_types::{Hash, id::ParseError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{fmt, io, str::FromStr};

pub const CREATE_LOGIN_LINK: Endpoint<(), LoginLink> =
    Endpoint::post("/v1/login/link", "Create a link to the dashboard");

/// 256 random bits, written as 64 hexadecimal digits.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct Secret(Hash);

impl Secret {
    /// Draws a secret from the system's random numbers.
    pub fn generate() -> io::Result<Self> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(io::Error::other)?;
        Ok(Self(Hash(bytes)))
    }

    /// The digits. There is no `Display`, so that no secret gets into a log by accident.
    pub fn reveal(&self) -> String {
        self.0.to_string()
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        // The time that a comparison of hashes takes says nothing about the secret.
        Hash::of(&self.0.0) == Hash::of(&other.0.0)
    }
}

impl FromStr for Secret {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        text.parse().map(Self)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// A link with which one browser can log in to the dashboard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoginLink {
    /// Ends in `#login=CODE`.
    pub url: String,
    /// How long the link is valid if nobody uses it, in milliseconds.
    pub valid_ms: u64,
}

/// It alone needs no token.
pub(crate) const LOG_IN: Endpoint<Json<LogIn>, LoggedIn> =
    Endpoint::post("/v1/login", "Exchange the code of a link for a token");

/// The request to log in.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LogIn {
    /// The end of a login link.
    pub(crate) code: Secret,
}

/// The answer to a login.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LoggedIn {
    /// A bearer token, valid until the daemon stops.
    pub(crate) token: Secret,
}
