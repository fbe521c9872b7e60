//! What an owner must hear of a site's rules before it is published. specs/guides/site-rules.md.
//!
//! Anybody can fetch each file from an edge, so no rule makes one secret. A message never quotes a
//! line, which may have a password.

use super::{
    HEADERS, Place, REDIRECTS, Reading, Rules, headers::is_protective, is_path, is_rule_file,
    lines, pattern::Pattern, words,
};
use crate::http::path;
use std::collections::{BTreeMap, BTreeSet};
use unicode_normalization::UnicodeNormalization;

/// A file that is too long for edges may still ask for protection.
pub const REVIEWED_BYTES_MAX: u64 = 64 << 20;
pub const NETLIFY: &str = "netlify.toml";
/// Files with which other servers protect pages. Each has a language of its own, so any such file
/// may be all that keeps a page private.
const FOREIGN: [(&str, &str); 11] = [
    (".htaccess", "Apache"),
    (".htpasswd", "Apache"),
    ("_middleware.js", "Cloudflare"),
    ("_middleware.ts", "Cloudflare"),
    ("_worker.js", "Cloudflare"),
    ("caddyfile", "Caddy"),
    ("firebase.json", "Firebase"),
    ("nginx.conf", "nginx"),
    ("staticwebapp.config.json", "Azure"),
    ("vercel.json", "Vercel"),
    ("web.config", "IIS"),
];
/// Where browsers give up.
const HOPS_MAX: usize = 20;
const STOPS_SHOWN: usize = 8;

/// The findings about the rules of one folder.
#[derive(Default)]
pub struct Review {
    /// A sentence for each rule that will not work as written.
    pub notes: Vec<String>,
    stops: Vec<String>,
    /// A further stop for each name of another server's file.
    foreign: BTreeMap<String, String>,
    /// The file behind each path that readers can ask for.
    files: BTreeMap<String, String>,
    rules: Rules,
}

impl Review {
    /// Takes the paths of all files that would be published.
    pub fn new(files: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut review = Self::default();
        for file in files.into_iter().filter(|it| !is_rule_file(it.as_ref())) {
            review.note_file(file.as_ref());
            let file = String::from_iter(file.as_ref().nfc());
            review
                .files
                .extend(path::spellings(&file).map(|it| (it.into(), file.clone())));
        }
        review
    }

    /// Takes the path of a file in the folder. [`new`](Self::new) does so for the published ones.
    pub fn note_file(&mut self, path: &str) {
        // Cloudflare takes a folder of that name too.
        for name in path.split('/') {
            if let Some((_, server)) = FOREIGN.iter().find(|it| it.0.eq_ignore_ascii_case(name)) {
                self.foreign.entry(name.into()).or_insert_with(|| {
                    format!("{path} may protect pages at {server}, but edges ignore it; if it protects none, add --exclude {name}")
                });
            }
        }
    }

    /// Whether a file may have rules, for edges or for another host.
    pub fn wants(path: &str) -> bool {
        [HEADERS, REDIRECTS, NETLIFY].contains(&split(path).1)
    }

    /// Reads a file that it [wants](Self::wants). The path of one above the site begins with `../`.
    pub fn read(&mut self, path: &str, bytes: &[u8]) {
        let Reading { followed, faults } = if is_rule_file(path) {
            self.rules.read(path, bytes)
        } else {
            Reading::default()
        };
        self.notes.extend(faults);
        // A rule that restricts access must stop the publication even if its file is no text.
        let text = pocketmesh_text::clean(bytes)
            .unwrap_or_else(|_| String::from_utf8_lossy(bytes).replace('\0', ""));
        let (folder, name) = split(path);
        if name == NETLIFY && lines(&text).any(|(line, _)| begins_netlify_rule(line)) {
            self.notes.push(format!(
                "the rules of {path} are ignored: move them to {HEADERS} and {REDIRECTS}"
            ));
        }
        let everything = format!("/{}*", folder.trim_start_matches("../"));
        let mut scope = everything.as_str();
        for (line, number) in lines(&text) {
            if name == REDIRECTS || name == HEADERS && is_path(line) {
                scope = line.split_whitespace().next().unwrap_or(line);
            }
            let lower = line.to_lowercase();
            let is_followed = followed.contains(&number);
            let stop = match path {
                _ if !is_followed && asks_for_login(name, &lower) => Some(format!(
                    "restricts access, but anybody could read {}",
                    named(self.matching(scope).map(|(_, file)| file))
                        .unwrap_or_else(|| "what it is for".into())
                )),
                REDIRECTS if hides(&lower) => self.hidden(scope, is_followed),
                HEADERS
                    if !is_followed
                        && is_protective(&lower)
                        && !line.starts_with('!')
                        && !is_preview(scope) =>
                {
                    Some("protects pages, but would be ignored".into())
                }
                _ if name == NETLIFY && protects_at_netlify(&lower) => {
                    Some("may protect pages, but would be ignored".into())
                }
                _ => None,
            };
            self.stops
                .extend(stop.map(|why| format!("line {number} of {path} {why}")));
            if path == REDIRECTS && is_followed && self.is_endless(scope) {
                self.notes.push(format!(
                    "line {number} of {path} leads to redirects without end"
                ));
            }
        }
    }

    /// Why the site must not be published, if so.
    pub fn refusal(&self) -> Option<String> {
        let stops = Vec::from_iter(self.foreign.values().chain(&self.stops).cloned());
        let shown = stops.chunks(STOPS_SHOWN).next()?.join(";\n");
        Some(format!(
            "nothing is published, because edges cannot protect the site as its rules ask:\n\
             {shown}.\nMove private files out of the folder, and correct or remove such lines"
        ))
    }

    /// The paths that a pattern matches, with their files. An invalid one may mean any.
    fn matching(&self, pattern: &str) -> impl Iterator<Item = (&String, &String)> {
        let pattern = Pattern::parse(pattern).ok();
        self.files.iter().filter(move |(path, _)| {
            pattern
                .as_ref()
                .is_none_or(|it| it.matches(it.example().at(path)).is_some())
        })
    }

    /// Names the files that a rule keeps from readers.
    fn hidden(&self, pattern: &str, is_followed: bool) -> Option<String> {
        let hidden = self.matching(pattern).filter(|&(path, file)| {
            // An earlier rule may make an exception, and the page for the error is no secret.
            let place = Place::default().at(path);
            !is_followed
                || self
                    .rules
                    .redirects
                    .find(place, true)
                    .is_some_and(|action| {
                        let shown = action.path_from(place).and_then(|it| self.files.get(&it));
                        action.status.is_client_error() && shown != Some(file)
                    })
        });
        let files = named(hidden.map(|(_, file)| file))?;
        Some(format!("hides {files}, which anybody could still fetch"))
    }

    fn is_endless(&self, pattern: &str) -> bool {
        Pattern::parse(pattern).is_ok_and(|pattern| {
            let start = pattern.example();
            (0..HOPS_MAX)
                .try_fold(start.path.to_owned(), |path, _| self.hop(start.at(&path)))
                .is_some()
        })
    }

    /// Where an edge redirects a reader: by a rule, or to add or drop a final slash.
    fn hop(&self, place: Place<'_>) -> Option<String> {
        let is_file = self.files.contains_key(place.path);
        let beside = match place.path.strip_suffix('/') {
            Some(bare) => bare.to_owned(),
            None => format!("{}/", place.path),
        };
        let beside = Some(beside).filter(|it| !is_file && self.files.contains_key(it));
        match self
            .rules
            .redirects
            .find(place, is_file || beside.is_some())
        {
            Some(action) => action
                .path_from(place)
                .filter(|_| action.status.is_redirection()),
            None => beside,
        }
    }
}

/// The folder with its final slash, and the name.
fn split(path: &str) -> (&str, &str) {
    path.split_at(path.rfind('/').map_or(0, |at| at + 1))
}

/// Cloudflare's own hosts, at which no edge serves.
fn is_preview(pattern: &str) -> bool {
    pattern.contains(".pages.dev/") || pattern.contains(".workers.dev/")
}

fn asks_for_login(name: &str, line: &str) -> bool {
    let dense = String::from_iter(words(line)).replace(['"', '\''], "");
    match name {
        HEADERS => {
            !line.starts_with('/') && dense.contains("basic-auth")
                || ["basic-auth:", "authenticate:", "authorization:"]
                    .iter()
                    .any(|it| dense.contains(it))
        }
        // Before the target, `role=:role` matches a query.
        REDIRECTS => {
            words(line).any(|it| it.split('=').next() == Some("role") && !it.contains("=:"))
        }
        _ => dense.contains("basic-auth=") || dense.contains("role=["),
    }
}

fn begins_netlify_rule(line: &str) -> bool {
    let key = line.trim_start_matches(['[', ' ']);
    ["headers", "redirects", "edge_functions"]
        .iter()
        .any(|it| key.starts_with(it))
}

/// Whether a line of `netlify.toml` sets a protective header, turns readers away, or runs code that
/// may do so.
fn protects_at_netlify(line: &str) -> bool {
    let dense = String::from_iter(words(line));
    let status = dense.strip_prefix("status=");
    dense.starts_with("[[edge_functions")
        || status.is_some_and(|it| it.starts_with("401") || it.starts_with("403"))
        || is_protective(line)
}

/// Whether a line of `_redirects` turns readers away even where a file exists.
fn hides(line: &str) -> bool {
    let mut forced = words(line).filter(|it| it.ends_with('!'));
    let needs_cookie = words(line).any(|it| it.starts_with("cookie="));
    words(line).any(|it| matches!(it, "401" | "403"))
        || forced.any(|it| it.starts_with('4') || it == "200!" && needs_cookie)
}

fn named<'a>(files: impl Iterator<Item = &'a String>) -> Option<String> {
    let files = BTreeSet::from_iter(files);
    let first = files.first()?;
    Some(match files.len() {
        1 => format!("{first:?}"),
        count => format!("{count} files such as {first:?}"),
    })
}
