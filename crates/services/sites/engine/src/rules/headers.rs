//! `_headers`: a line with a path, and below it lines of `Name: value`.
//!
//! Only listed headers pass. Others, such as `Set-Cookie`, `Clear-Site-Data` and `Alt-Svc`, reach
//! beyond the site's origin, and browsers keep learning new ones.

use super::pattern::{Pattern, Place, fill, split_scheme};
use hyper::{
    HeaderMap,
    header::{
        CACHE_CONTROL, CONTENT_TYPE, EXPIRES, Entry, HeaderName, HeaderValue,
        STRICT_TRANSPORT_SECURITY,
    },
};
use std::collections::HashSet;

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

/// The values of all blocks count.
const LISTS: [&str; 4] = [
    "content-security-policy",
    "content-security-policy-report-only",
    "link",
    "x-robots-tag",
];
/// Parts of the names and values that restrict what others may do with a page.
const PROTECTIVE: [&str; 7] = [
    "content-security-policy",
    "cross-origin-",
    "no-store",
    "permissions-policy",
    "referrer-policy",
    "x-frame-options",
    "x-robots-tag",
];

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
    /// Those of its headers that protect a page.
    protective: HashSet<HeaderName>,
}

/// What the rules say about one response.
#[derive(Default)]
pub struct Custom {
    pub headers: HeaderMap,
    /// Whether a block sets or removes a header for caches. The server then guesses none.
    pub decides_caching: bool,
}

impl Custom {
    /// Drops the headers that were meant for a file that is missing. `no-store` suits any answer.
    pub fn forget_file(&mut self) {
        let caching = self.headers.get_all(CACHE_CONTROL);
        if !caching
            .iter()
            .flat_map(HeaderValue::to_str)
            .any(|it| it.contains("no-store"))
        {
            self.headers.remove(CACHE_CONTROL);
        }
        self.headers.remove(EXPIRES);
        self.headers.remove(CONTENT_TYPE);
    }
}

impl Block {
    /// The narrower block wins. Otherwise the later one does, but lifts no protection.
    fn outlasts(&self, later: &Self, name: &HeaderName) -> bool {
        let patterns = self.pattern.as_ref().zip(later.pattern.as_ref());
        LISTS.contains(&name.as_str())
            || patterns.is_some_and(|(own, later)| {
                !later.is_within(own) && (own.is_within(later) || self.protective.contains(name))
            })
    }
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
            .map_err(|_| "that is not a header name")?;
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
        if is_protective(&line.to_ascii_lowercase()) {
            block.protective.insert(name.clone());
        }
        block.headers.push((name, value));
        Ok(())
    }

    fn begin_block(&mut self, line: &str) -> Result<(), &'static str> {
        let pattern = Pattern::parse(line);
        let outcome = pattern.as_ref().map(drop).map_err(|why| *why);
        self.0.push(Block {
            pattern: pattern.ok(),
            headers: Vec::new(),
            protective: HashSet::new(),
        });
        outcome
    }

    /// The headers of all blocks that match any path of a file. `None` if they are too many:
    /// without some, a page might be unsafe.
    pub fn find(&self, place: Place<'_>, paths: &[&str]) -> Option<Custom> {
        let mut custom = Custom::default();
        let found = &mut custom.headers;
        let mut setters = HeaderMap::<&Block>::default();
        let mut room = RESPONSE_BYTES_MAX;
        let matching = self.0.iter().filter_map(|block| {
            let pattern = block.pattern.as_ref()?;
            let captures = paths.iter().find_map(|it| pattern.matches(place.at(it)))?;
            Some((block, captures))
        });
        for (block, captures) in matching {
            for (name, value) in &block.headers {
                custom.decides_caching |= name == CACHE_CONTROL || name == EXPIRES;
                let stays = setters.get(name).is_some_and(|it| it.outlasts(block, name));
                if value.is_none() || !stays {
                    found.remove(name);
                    setters.remove(name);
                }
            }
            for (name, value) in &block.headers {
                if let Some(value) = value
                    && (std::ptr::eq(*setters.entry(name).or_insert(block), block)
                        || LISTS.contains(&name.as_str()))
                {
                    let value = fill(value.to_str().ok()?, &captures, &mut room)?;
                    found.append(name, value.parse().ok()?);
                }
            }
        }
        // A crawler may read only one line of it.
        if let Entry::Occupied(mut robots) = found.entry("x-robots-tag") {
            let joined = Vec::from_iter(robots.iter().map(HeaderValue::as_bytes)).join(&b", "[..]);
            robots.insert(joined.try_into().ok()?);
        }
        let sizes = found.iter();
        let sizes = sizes.map(|(name, value)| OVERHEAD_BYTES + name.as_str().len() + value.len());
        (sizes.sum::<usize>() <= RESPONSE_BYTES_MAX).then_some(custom)
    }
}

/// Whether a line in lower case, which may be malformed, restricts what others do with a page.
pub fn is_protective(line: &str) -> bool {
    PROTECTIVE.iter().any(|it| line.contains(it))
        || line.contains("cache-control") && line.contains("private")
}

fn is_allowed(name: &str) -> bool {
    ALLOWED
        .iter()
        .any(|it| name == *it || it.ends_with('-') && name.starts_with(it))
        && !FOR_PROXIES.iter().any(|it| name.starts_with(it))
}
