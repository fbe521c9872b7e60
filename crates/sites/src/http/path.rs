//! From the path of a request to a file of a site. No path ever reaches the file system.

use super::HttpError;
use crate::version::Version;
use pocketmesh_types::{limits, tree};

pub const INDEX: &str = "index.html";
const NOT_FOUND: &str = "404.html";

pub enum Found {
    File(String),
    /// A folder without its final slash. Relative links need one, so the server redirects.
    Folder,
    /// The site's own page for missing files.
    Missing(String),
}

pub fn encode(path: &str) -> String {
    Vec::from_iter(path.split('/').map(urlencoding::encode)).join("/")
}

/// Decodes what follows the top of a site. It refuses what other servers would normalise.
pub fn decode(raw: &str) -> Result<String, HttpError> {
    let mut path = String::with_capacity(raw.len());
    for piece in raw.split_inclusive('/') {
        let (name, slash) = piece
            .strip_suffix('/')
            .map_or((piece, ""), |name| (name, "/"));
        let name = urlencoding::decode(name).map_err(|_| HttpError::Path)?;
        if name.len() > limits::NAME_BYTES_MAX || path.len() + name.len() > limits::PATH_BYTES_MAX {
            return Err(HttpError::LongPath);
        }
        if !tree::is_name(&name) {
            return Err(HttpError::Path);
        }
        path.extend([&name, slash]);
    }
    Ok(path)
}

/// Tries the file, a folder's index, `PATH.html`, a single-page app's index, and `404.html`.
pub fn find(version: &Version, mut path: String, wants_html: bool) -> Option<Found> {
    if path.is_empty() || path.ends_with('/') {
        path += INDEX;
    }
    if version.files.contains_key(&path) {
        return Some(Found::File(path));
    }
    let existing = |path: String| version.files.contains_key(&path).then_some(path);
    existing(format!("{path}/{INDEX}"))
        .map(|_| Found::Folder)
        .or_else(|| existing(format!("{path}.html")).map(Found::File))
        .or_else(|| {
            existing(INDEX.into())
                .filter(|_| version.content.is_spa && wants_html)
                .map(Found::File)
        })
        .or_else(|| existing(NOT_FOUND.into()).map(Found::Missing))
}
