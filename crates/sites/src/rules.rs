//! The files `_redirects` and `_headers`, in the form that Netlify and Cloudflare Pages read.
//! specs/guides/site-rules.md.
//!
//! A line that cannot be followed exactly is ignored as a whole, and [`faults`] says why.

mod headers;
mod pattern;
mod redirects;

pub(crate) use headers::Headers;
pub(crate) use pattern::Place;
pub(crate) use redirects::{Action, Redirects};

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

impl Rules {
    /// Adds the rules of one of the two files. Returns a sentence for each that it ignores.
    pub fn read(&mut self, name: &str, bytes: &[u8]) -> Vec<String> {
        if bytes.len() as u64 > BYTES_MAX {
            return vec![format!(
                "{name} is ignored: shorten it to {} KiB",
                BYTES_MAX >> 10
            )];
        }
        let text = match pocketmesh_text::clean(bytes) {
            Ok(text) => text,
            Err(fault) => return vec![format!("{name} is ignored: {fault}")],
        };
        let mut faults = Vec::new();
        let numbered = text.lines().map(str::trim).zip(1..);
        let mut lines = numbered.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        for (line, number) in lines.by_ref().take(LINES_MAX) {
            let added = match name {
                REDIRECTS => self.redirects.add(line),
                _ => self.headers.add(line),
            };
            if let Err(why) = added {
                faults.push(format!("line {number} of {name} is ignored: {why}"));
            }
        }
        if let Some((_, number)) = lines.next() {
            faults.push(format!(
                "{name} is ignored from line {number} on: write at most {LINES_MAX} rules"
            ));
        }
        faults
    }
}

/// A sentence for each part of [`REDIRECTS`] or [`HEADERS`] that edges ignore.
pub fn faults(name: &str, bytes: &[u8]) -> Vec<String> {
    Rules::default().read(name, bytes)
}
