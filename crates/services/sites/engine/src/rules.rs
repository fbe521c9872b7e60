//! The files `_redirects` and `_headers`, in the form that Netlify and Cloudflare Pages read.
//! specs/guides/site-rules.md.
//!
//! A line that cannot be followed exactly is ignored as a whole, and [`Review`] says why.

mod headers;
mod pattern;
mod redirects;
mod review;
#[cfg(test)]
mod tests;

pub(crate) use headers::Headers;
pub(crate) use pattern::Place;
pub(crate) use redirects::{Action, Redirects};
pub use review::{NETLIFY, REVIEWED_BYTES_MAX, Review};

use crate::media::Coding;
use std::collections::BTreeSet;

pub const REDIRECTS: &str = "_redirects";
pub const HEADERS: &str = "_headers";
/// A longer file is ignored.
pub const BYTES_MAX: u64 = pocketmesh_blobs::PART_BYTES;
/// A request may be compared with every rule.
const LINES_MAX: usize = 4000;

#[derive(Default)]
pub(crate) struct Rules {
    pub redirects: Redirects,
    pub headers: Headers,
}

/// What has become of the lines of a file.
#[derive(Default)]
pub(crate) struct Reading {
    /// By their numbers.
    followed: BTreeSet<usize>,
    /// A sentence for each part that is ignored.
    faults: Vec<String>,
}

impl Rules {
    /// Adds the rules of one of the two files.
    pub fn read(&mut self, name: &str, bytes: &[u8]) -> Reading {
        let mut reading = Reading::default();
        let Reading { followed, faults } = &mut reading;
        let text = text_of(bytes).map_err(|why| faults.push(format!("{name} is ignored: {why}")));
        let mut lines = lines(text.as_deref().unwrap_or_default());
        for (line, number) in lines.by_ref().take(LINES_MAX) {
            let added = match name {
                REDIRECTS => self.redirects.add(line),
                _ => self.headers.add(line),
            };
            match added {
                Ok(()) => followed.extend([number]),
                Err(why) => faults.push(format!("line {number} of {name} is ignored: {why}")),
            }
        }
        if let Some((_, number)) = lines.next() {
            faults.push(format!(
                "{name} is ignored from line {number} on: write at most {LINES_MAX} rules"
            ));
        }
        reading
    }
}

/// What is published of one of the two files: only the rules that edges follow. Anybody can fetch
/// it, and comments and ignored lines may hold secrets.
pub(crate) fn public_form(name: &str, bytes: &[u8]) -> String {
    let followed = Rules::default().read(name, bytes).followed;
    let text = text_of(bytes).unwrap_or_default();
    let mut rules = lines(&text)
        .filter_map(|(line, number)| followed.contains(&number).then_some(line))
        .peekable();
    let mut kept = Vec::new();
    while let Some(line) = rules.next() {
        if name == REDIRECTS {
            kept.push(Vec::from_iter(words(line)).join(" "));
        } else if !is_path(line) || rules.peek().is_some_and(|next| !is_path(next)) {
            kept.push(line.into());
        }
    }
    kept.join("\n")
}

/// Why a whole file is ignored.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("{0}")]
    NoText(pocketmesh_text::Fault),
    #[error("shorten it to {} KiB", BYTES_MAX >> 10)]
    TooLong,
}

fn text_of(bytes: &[u8]) -> Result<String, Unusable> {
    let text = pocketmesh_text::clean(bytes).map_err(Unusable::NoText)?;
    // Edges get it in UTF-8, which can be longer.
    if bytes.len().max(text.len()) as u64 > BYTES_MAX {
        return Err(Unusable::TooLong);
    }
    Ok(text)
}

/// Whether a line of `_headers` begins a block.
fn is_path(line: &str) -> bool {
    line.starts_with('/') || pattern::split_scheme(line).is_some() || !line.contains([':', '!'])
}

/// Those before any comment.
fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split_whitespace()
        .take_while(|it| !it.starts_with('#'))
}

/// With their numbers, and without comments.
fn lines(text: &str) -> impl Iterator<Item = (&str, usize)> {
    let numbered = text.lines().map(str::trim).zip(1..);
    numbered.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'))
}

/// Whether this is one of the two files, or a form of it that a build has compressed.
pub fn is_rule_file(path: &str) -> bool {
    [REDIRECTS, HEADERS].into_iter().any(|name| {
        path.starts_with(name)
            && (path == name || Coding::ALL.iter().any(|it| it.path_of(name) == path))
    })
}
