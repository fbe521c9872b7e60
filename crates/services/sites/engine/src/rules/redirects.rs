//! `_redirects`: each line is `FROM TO [STATUS][!]`, and the first that matches counts.

use super::pattern::{Pattern, Place, fill, split_scheme};
use crate::http::path;
use hyper::StatusCode;
use pocketmesh_types::limits;
use unicode_normalization::UnicodeNormalization;

/// Each can repeat the whole path of a request.
const PLACEHOLDERS_MAX: usize = 16;

#[derive(Default)]
pub struct Redirects(Vec<Rule>);

struct Rule {
    from: Pattern,
    /// A path from the site's top, or a link. It is valid in a header.
    to: String,
    status: StatusCode,
    /// Whether it holds even where a file exists.
    is_forced: bool,
}

/// A redirect to `target`, or else that file with this status.
pub struct Action {
    pub status: StatusCode,
    pub target: String,
}

impl Action {
    /// The path that a reader at `place` asks for next. `None` if it is at another origin.
    pub fn path_from(&self, place: Place<'_>) -> Option<String> {
        let mut target = self.target.split(['?', '#']).next()?;
        let link =
            split_scheme(target).or_else(|| Some((place.has_tls, target.strip_prefix("//")?)));
        if let Some((has_tls, rest)) = link {
            let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
            if has_tls != place.has_tls || !host.eq_ignore_ascii_case(place.host) {
                return None;
            }
            target = path;
        }
        Some(path::decode(target).ok()?.nfc().collect())
    }
}

impl Redirects {
    pub(super) fn add(&mut self, line: &str) -> Result<(), &'static str> {
        let (from, to, status) = match Vec::from_iter(super::words(line))[..] {
            [from, to] => (from, to, "301"),
            [from, to, status] => (from, to, status),
            _ => return Err("write FROM TO STATUS, without conditions"),
        };
        let is_link = split_scheme(to).is_some() || to.starts_with("//");
        if !is_link && !to.starts_with('/') {
            return Err("begin the target with / or https://; a rule cannot match a query");
        }
        if to.len() > limits::PATH_BYTES_MAX || to.matches(':').count() > PLACEHOLDERS_MAX {
            return Err("the target is too long");
        }
        let code = status
            .strip_suffix('!')
            .unwrap_or(status)
            .parse::<StatusCode>()
            .ok();
        let code = code
            .filter(|it| matches!(it.as_u16(), 200 | 301..=303 | 307 | 308 | 404 | 410 | 451))
            .ok_or("the status is one of 200, 301, 302, 303, 307, 308, 404, 410 and 451")?;
        if is_link && !code.is_redirection() {
            return Err("an edge fetches nothing from other servers, so use a redirect");
        }
        if code.is_redirection()
            && to.split(['?', '#']).next() == Some(from)
            && !from.ends_with('/')
        {
            return Err("it redirects to itself");
        }
        self.0.push(Rule {
            from: Pattern::parse(from)?,
            to: String::from_iter(to.bytes().map(escape)),
            status: code,
            is_forced: status.ends_with('!'),
        });
        Ok(())
    }

    pub fn find(&self, place: Place<'_>, has_file: bool) -> Option<Action> {
        let mut rules = self.0.iter().filter(|rule| rule.is_forced || !has_file);
        let (rule, captures) = rules.find_map(|rule| Some((rule, rule.from.matches(place)?)))?;
        let mut room = usize::MAX;
        let mut target = fill(&rule.to, &captures, &mut room)?;
        // An empty `:splat` must not turn `/:splat/:name` into `//another.host`.
        while target.starts_with("//") && !rule.to.starts_with("//") {
            target.remove(0);
        }
        let action = Action {
            status: rule.status,
            target,
        };
        // `/docs /docs/ 301!` also matches its own target.
        let is_loop = action.status.is_redirection()
            && action.path_from(place).as_deref() == Some(place.path);
        (!is_loop).then_some(action)
    }
}

fn escape(byte: u8) -> String {
    if byte.is_ascii_graphic() {
        char::from(byte).into()
    } else {
        format!("%{byte:02X}")
    }
}
