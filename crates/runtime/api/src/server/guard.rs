//! Decides which requests over TCP are served. specs/protocol/api.md §7.
//!
//! Every user of the machine can reach the port, and so can every page in the owner's browser.

use super::{login::Logins, metrics};
use crate::{
    Answer, Code, Failure, Secret,
    headers::only_header,
    login::{CREATE_LOGIN_LINK, LOG_IN},
};
use axum::{
    body::HttpBody,
    extract::Request,
    http::{HeaderName, HeaderValue, header},
    response::Response,
};
use std::sync::Arc;

/// The largest body that is read from a caller without a token.
const LOGIN_BYTES_MAX: u64 = 256;
const ANTHROPIC_KEY: HeaderName = HeaderName::from_static("x-api-key");

/// The headers of every response that has none of the same name. A job's output is hostile, so a
/// browser must never run it, embed it or keep it.
const HEADERS: [(&str, &str); 5] = [
    ("cache-control", "no-store"),
    (
        "content-security-policy",
        "default-src 'none'; frame-ancestors 'none'",
    ),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
];

/// The bearer tokens that are in the data folder.
#[derive(Debug, Clone, Copy)]
pub struct Tokens {
    /// Allows every request.
    pub api: Secret,
    /// Allows only `/metrics`.
    pub metrics: Secret,
}

/// The token of a service, which allows only some requests.
#[derive(Debug, Clone, Copy)]
pub struct LimitedToken {
    pub token: Secret,
    /// Judges the path of a request.
    pub allows: fn(&str) -> bool,
}

/// The checks of one port.
#[derive(Debug)]
pub(super) struct Guard {
    hosts: [String; 2],
    tokens: Tokens,
    limited: Vec<LimitedToken>,
    logins: Arc<Logins>,
}

impl Guard {
    pub(super) fn new(
        port: u16,
        tokens: Tokens,
        limited: Vec<LimitedToken>,
        logins: Arc<Logins>,
    ) -> Self {
        Self {
            hosts: ["127.0.0.1", "localhost"].map(|name| format!("{name}:{port}")),
            tokens,
            limited,
            logins,
        }
    }

    /// Refuses a request that is meant for another host, or comes from a foreign page.
    pub(super) fn check_origin(&self, request: &Request) -> Answer<()> {
        let headers = request.headers();
        // After DNS rebinding, a foreign page is of the same origin. Only the name gives it away.
        let host = only_header(headers, header::HOST).unwrap_or_default();
        if !self.hosts.iter().any(|ours| ours == host) || request.uri().authority().is_some() {
            let message = format!("wrong host: use http://{}", self.hosts[0]);
            return Err(Failure::new(Code::Forbidden, message));
        }
        let ours = format!("http://{host}");
        if headers
            .get_all(header::ORIGIN)
            .iter()
            .any(|origin| *origin != ours)
        {
            let message = "other pages may not use this API: use the one of `pocketmesh open`";
            return Err(Failure::new(Code::Forbidden, message));
        }
        Ok(())
    }

    /// Refuses a request whose token does not allow it.
    pub(super) fn check_token(&self, request: &Request) -> Answer<()> {
        let path = request.uri().path();
        let [first, second] = tokens(request);
        let limited = self
            .limited
            .iter()
            .find(|limited| Some(limited.token) == first);
        let allowed = match first {
            _ if [first, second].contains(&Some(self.tokens.api)) => true,
            _ if let Some(limited) = limited => (limited.allows)(path),
            Some(token) if token == self.tokens.metrics => path == metrics::PATH,
            // With a link of its own, the thief of a login would survive being logged out.
            Some(token) if self.logins.accepts(token) => path != CREATE_LOGIN_LINK.path,
            _ => {
                let message = "no valid token: log in with `pocketmesh open`, or send the data \
                               folder's api.token as `Authorization: Bearer TOKEN`";
                return Err(Failure::new(Code::Unauthorized, message));
            }
        };
        if !allowed {
            let message = "this token does not allow the request: use the data folder's api.token";
            return Err(Failure::new(Code::Forbidden, message));
        }
        Ok(())
    }
}

/// Whether this is a login, and small enough to be read from anybody.
pub(super) fn is_login(request: &Request) -> bool {
    let len = request.body().size_hint().upper();
    request.uri().path() == LOG_IN.path && len.is_some_and(|len| len <= LOGIN_BYTES_MAX)
}

/// The key that `pocketmesh api` prints has two tokens, with a dot between them.
pub fn tokens(request: &Request) -> [Option<Secret>; 2] {
    let value = only_header(request.headers(), header::AUTHORIZATION).unwrap_or_default();
    let key = match value.split_once(' ') {
        Some((scheme, key)) if scheme.eq_ignore_ascii_case("bearer") => key,
        _ => only_header(request.headers(), ANTHROPIC_KEY).unwrap_or_default(),
    };
    let (first, second) = key.split_once('.').unwrap_or((key, ""));
    [first, second].map(|token| token.parse().ok())
}

/// Adds the headers that restrict what a browser does with a response.
pub(super) async fn restrict(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        response
            .headers_mut()
            .entry(name)
            .or_insert(HeaderValue::from_static(value));
    }
    response
}
