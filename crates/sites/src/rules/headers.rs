//! `_headers`: a line with a path, and below it lines of `Name: value`.
//!
//! Only listed headers pass. Others, such as `Set-Cookie`, `Clear-Site-Data` and `Alt-Svc`, reach
//! beyond the site's origin, and browsers keep learning new ones.

use super::pattern::{Pattern, Place, split_scheme};
use hyper::{
    HeaderMap,
    header::{HeaderName, HeaderValue, STRICT_TRANSPORT_SECURITY},
};

/// A final `-` stands for all names that begin so.
const ALLOWED: [&str; 19] = [
    "access-control-",
    "cache-control",
    "content-disposition",
    "content-language",
    "content-security-policy",
    "content-security-policy-report-only",
    "content-type",
    "cross-origin-",
    "expires",
    "feature-policy",
    "link",
    "permissions-policy",
    "pragma",
    "referrer-policy",
    "reporting-endpoints",
    "service-worker-allowed",
    "strict-transport-security",
    "timing-allow-origin",
    "x-",
];
/// These give orders to a proxy in front of the edge.
const FOR_PROXIES: [&str; 4] = ["x-accel-", "x-lighttpd-", "x-reproxy-", "x-sendfile"];

/// The most that the rules may add to one response. Each reader that waits holds a copy of it.
const RESPONSE_BYTES_MAX: usize = 32 << 10;
/// What a header takes in memory, beside its name and value. *Guess*.
const OVERHEAD_BYTES: usize = 128;

#[derive(Default)]
pub struct Headers(Vec<Block>);

struct Block {
    /// `None` if it is invalid. Its headers must not go to the path before it.
    pattern: Option<Pattern>,
    /// `! Name` has no value, and takes back what earlier blocks have set.
    headers: Vec<(HeaderName, Option<HeaderValue>)>,
}

impl Headers {
    pub(super) fn add(&mut self, line: &str) -> Result<(), &'static str> {
        let is_path = line.starts_with('/') || split_scheme(line).is_some();
        let (name, value) = match (line.strip_prefix('!'), line.split_once(':')) {
            (Some(name), _) => (name, None),
            (_, Some((name, value))) if !is_path => (name, Some(value.trim())),
            _ => return self.begin_block(line),
        };
        let block = self.0.last_mut().filter(|it| it.pattern.is_some());
        let block = block.ok_or("no valid path stands above it")?;
        let name: HeaderName = name
            .trim()
            .parse()
            .map_err(|_| "that is no header's name")?;
        if !is_allowed(name.as_str()) {
            return Err("a site cannot set this header");
        }
        if let Some(value) = value {
            if !value.is_ascii() {
                return Err("write the value in ASCII, with straight quotes");
            }
            if name == STRICT_TRANSPORT_SECURITY && value.to_lowercase().contains("subdomains") {
                return Err("remove includeSubDomains, which could reach other sites");
            }
        }
        let value = value.map(str::parse).transpose();
        let value = value.map_err(|_| "the value has a control character")?;
        block.headers.push((name, value));
        Ok(())
    }

    fn begin_block(&mut self, line: &str) -> Result<(), &'static str> {
        let pattern = Pattern::parse(line);
        let outcome = pattern.as_ref().map(drop).map_err(|why| *why);
        self.0.push(Block {
            pattern: pattern.ok(),
            headers: Vec::new(),
        });
        outcome
    }

    /// The headers of all blocks that match. A later block replaces the value of an earlier one,
    /// unless the header is a list. `None` if they are too many: without some, a page might be unsafe.
    pub fn find(&self, place: Place<'_>) -> Option<HeaderMap> {
        let mut found = HeaderMap::new();
        for Block { pattern, headers } in &self.0 {
            if pattern.as_ref().and_then(|it| it.matches(place)).is_none() {
                continue;
            }
            for (name, value) in headers {
                let is_list = matches!(name.as_str(), "link" | "content-security-policy");
                if value.is_none() || !is_list {
                    found.remove(name);
                }
            }
            for (name, value) in headers {
                found.extend(value.clone().map(|value| (name.clone(), value)));
            }
        }
        let sizes = found.iter();
        let sizes = sizes.map(|(name, value)| OVERHEAD_BYTES + name.as_str().len() + value.len());
        (sizes.sum::<usize>() <= RESPONSE_BYTES_MAX).then_some(found)
    }
}

fn is_allowed(name: &str) -> bool {
    ALLOWED
        .iter()
        .any(|it| name == *it || it.ends_with('-') && name.starts_with(it))
        && !FOR_PROXIES.iter().any(|it| name.starts_with(it))
}
