//! From the path of a request to a file of a site. No path ever reaches the file system.

use super::response::HttpError;
use crate::{additions, rules, version::Version};
use percent_encoding::percent_decode_str;
use pocketmesh_io::now;
use pocketmesh_types::{Output, limits, tree};

pub const INDEX: &str = "index.html";
pub const NOT_FOUND: &str = "404.html";
/// Stands for `%2F` in a decoded path. No file has it in its name, but an application's route may.
const ENCODED_SLASH: &str = "\\";

/// A file under its own path.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    pub path: &'a str,
    pub content: Output,
}

pub enum Found<'a> {
    File(Entry<'a>),
    /// The same path with or without a final slash. Relative links depend on that slash, so the
    /// server redirects.
    Beside(String),
}

pub fn encode(path: &str) -> String {
    let encode = |name: &str| pocketmesh_io::http::escape(&name.replace(ENCODED_SLASH, "/"));
    Vec::from_iter(path.split('/').map(encode)).join("/")
}

/// Decodes what follows the top of a site, and drops leading and doubled slashes.
pub fn decode(raw: &str) -> Result<String, HttpError> {
    let mut path = String::with_capacity(raw.len());
    for piece in raw.split_inclusive('/').filter(|it| *it != "/") {
        let (name, slash) = piece
            .strip_suffix('/')
            .map_or((piece, ""), |name| (name, "/"));
        let mut name = percent_decode_str(name)
            .decode_utf8()
            .map_err(|_| HttpError::Path)?;
        if name.len() > limits::NAME_BYTES_MAX || path.len() + name.len() > limits::PATH_BYTES_MAX {
            return Err(HttpError::LongPath);
        }
        if !name.split('/').all(|it| it.is_empty() || tree::is_name(it)) {
            return Err(HttpError::Path);
        }
        if name.contains('/') {
            name = name.replace('/', ENCODED_SLASH).into();
        }
        path.extend([&name, slash]);
    }
    Ok(path)
}

/// Tries the file, a folder's index, and `PATH.html`.
pub fn find<'a>(version: &'a Version, path: &str) -> Option<Found<'a>> {
    let bare = path.trim_suffix('/');
    let index = || entry(version, format!("{bare}/{INDEX}").trim_start_matches('/'));
    let page = || entry(version, &format!("{bare}.html"));
    if path.is_empty() {
        index().map(Found::File)
    } else if path.ends_with('/') {
        index()
            .map(Found::File)
            .or_else(|| page().map(|_| Found::Beside(bare.into())))
    } else {
        entry(version, path)
            .map(Found::File)
            .or_else(|| index().map(|_| Found::Beside(format!("{path}/"))))
            .or_else(|| page().map(Found::File))
    }
}

/// The paths at which [`find`] finds a file, the shortest first. Some may be the same.
pub fn spellings(file: &str) -> [&str; 3] {
    let bare = file.trim_suffix(".html");
    let folder = file
        .strip_suffix(INDEX)
        .filter(|it| it.is_empty() || it.ends_with('/'));
    [folder.unwrap_or(bare), bare, file]
}

/// The file that readers get at this path: one of the owner's, or a kept one.
pub fn entry<'a>(version: &'a Version, path: &str) -> Option<Entry<'a>> {
    if path.starts_with(additions::FOLDER) || rules::is_rule_file(path) {
        return None;
    }
    if let Some((path, &content)) = version.file(path) {
        return Some(Entry { path, content });
    }
    let (path, kept) = version.additions.kept.get_key_value(path)?;
    (kept.until > now()).then_some(Entry {
        path,
        content: kept.content,
    })
}
