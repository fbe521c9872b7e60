//! The requests that a rule is for. A match takes linear time, whatever a publisher writes.

use crate::http::path;
use percent_encoding::percent_decode_str;
use pocketmesh_types::site::Domain;
use unicode_normalization::UnicodeNormalization;

/// Stands for any name in [`Pattern::example`]. A pattern cannot have it as plain text.
const ANY: &str = "*";

/// What a request asks for.
#[derive(Clone, Copy, Default)]
pub struct Place<'a> {
    pub has_tls: bool,
    pub host: &'a str,
    /// Decoded, and without the first slash.
    pub path: &'a str,
}

impl<'a> Place<'a> {
    pub fn at(self, path: &'a str) -> Self {
        Self { path, ..self }
    }
}

/// The name and the value of each placeholder. That of `*` is `splat`.
pub type Captures<'a> = Vec<(&'a str, &'a str)>;

/// As in `/blog/:year/*.html`, perhaps after `https://example.org`.
pub struct Pattern {
    origin: Option<Origin>,
    /// The whole names before any `*`. One that begins with `:` stands for any name.
    names: Vec<String>,
    splat: Option<Splat>,
    example: String,
}

struct Origin {
    has_tls: bool,
    host: Domain,
}

struct Splat {
    before: String,
    after: String,
}

/// Whether a link is one of HTTPS, and what follows its `//`.
pub fn split_scheme(text: &str) -> Option<(bool, &str)> {
    match text.split_once("://")? {
        ("http", rest) => Some((false, rest)),
        ("https", rest) => Some((true, rest)),
        _ => None,
    }
}

impl Pattern {
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (origin, path) = match split_scheme(text) {
            Some((has_tls, rest)) => {
                let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
                let host = host.parse()?;
                (Some(Origin { has_tls, host }), path)
            }
            None => (None, text.strip_prefix('/').ok_or("begin the path with /")?),
        };
        if path.contains(['?', '#']) || path.contains(char::is_whitespace) {
            return Err("a rule matches a path, without ?, # and spaces");
        }
        let path = percent_decode_str(path)
            .decode_utf8()
            .map_err(|_| "write the path in UTF-8")?;
        let path = String::from_iter(path.nfc());
        let (names, splat) = match path.split_once('*') {
            Some((_, after)) if after.contains('*') || after.contains("/:") => {
                return Err("only plain text can follow a *");
            }
            Some((start, after)) => {
                let (names, before) = start.rsplit_once('/').unwrap_or(("", start));
                (
                    names,
                    Some(Splat {
                        before: before.into(),
                        after: after.into(),
                    }),
                )
            }
            None => (path.as_str(), None),
        };
        let names = names.split('/').filter(|it| !it.is_empty());
        let names = Vec::from_iter(names.map(String::from));
        let mut placeholders = names.iter().filter_map(|it| it.strip_prefix(':'));
        if placeholders.any(|it| it.is_empty() || !it.chars().all(is_in_placeholder)) {
            return Err("a placeholder takes a whole name, as in /blog/:year/");
        }
        let example = path.replace('*', &[ANY, ANY].join("/"));
        let example = example
            .split('/')
            .map(|it| if it.starts_with(':') { ANY } else { it });
        Ok(Self {
            origin,
            names,
            splat,
            example: Vec::from_iter(example).join("/"),
        })
    }

    /// A request that only this pattern and wider ones match.
    pub fn example(&self) -> Place<'_> {
        let origin = self.origin.as_ref();
        Place {
            has_tls: origin.is_some_and(|it| it.has_tls),
            host: origin.map_or("", |it| it.host.as_str()),
            path: &self.example,
        }
    }

    /// Of two patterns that match one file, whether `other` matches all files that this one does.
    pub fn is_within(&self, other: &Self) -> bool {
        !self.example.contains(ANY) || other.matches(self.example()).is_some()
    }

    /// A final slash makes no difference.
    pub fn matches<'a>(&'a self, place: Place<'a>) -> Option<Captures<'a>> {
        if let Some(Origin { has_tls, host }) = &self.origin
            && !(*has_tls == place.has_tls && host.as_str().eq_ignore_ascii_case(place.host))
        {
            return None;
        }
        let mut captures = Captures::new();
        let mut rest = place.path;
        for wanted in &self.names {
            let (name, further) = rest.split_once('/').unwrap_or((rest, ""));
            match wanted.strip_prefix(':') {
                Some(placeholder) if !name.is_empty() => captures.push((placeholder, name)),
                None if wanted == name => {}
                _ => return None,
            }
            rest = further;
        }
        match &self.splat {
            Some(Splat { before, after }) => {
                captures.push(("splat", rest.strip_prefix(before)?.strip_suffix(after)?));
            }
            None if rest.is_empty() => {}
            None => return None,
        }
        Some(captures)
    }
}

/// Replaces the placeholders in a text. `None` if they add more bytes than `room` has left.
pub fn fill(text: &str, captures: &Captures<'_>, room: &mut usize) -> Option<String> {
    let mut pieces = text.split(':');
    let mut filled = String::from_iter(pieces.next());
    for piece in pieces {
        let rest = piece.trim_start_matches(is_in_placeholder);
        let name = &piece[..piece.len() - rest.len()];
        let Some(&(_, mut value)) = captures.iter().find(|(it, _)| *it == name) else {
            filled.extend([":", piece]);
            continue;
        };
        // A reader must not turn `/:splat` into `//another.host`.
        if filled.ends_with('/') {
            value = value.trim_start_matches('/');
        }
        let value = path::encode(value);
        *room = room.checked_sub(value.len())?;
        filled.extend([&value, rest]);
    }
    Some(filled)
}

fn is_in_placeholder(it: char) -> bool {
    it.is_ascii_alphanumeric() || it == '_'
}
