//! Stored paths: what a person means by one, and how names of this machine become one.

pub(crate) use pocketmesh_storage::snapshots::LOG_SUFFIXES;
pub use pocketmesh_storage::snapshots::folders_of;
use pocketmesh_storage_api::storage::StoredFile;
use pocketmesh_types::text::count;
use rustix::fs::FileType;
use std::{
    ffi::{OsStr, OsString},
    io,
    ops::RangeInclusive,
    os::unix::ffi::{OsStrExt, OsStringExt},
    path::{Component, Path, PathBuf},
};

/// These private characters stand for the bytes from 0x80 on, in names that are not UTF-8.
const ESCAPES: RangeInclusive<char> = '\u{f780}'..='\u{f7ff}';
/// The most paths that one sentence names.
const NAMED_MAX: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Folder,
    File,
    Link,
}

impl Kind {
    pub fn of(file: &StoredFile) -> Self {
        match file.mode.map(|mode| FileType::from_raw_mode(mode as _)) {
            _ if file.path.ends_with('/') => Self::Folder,
            Some(FileType::Symlink) => Self::Link,
            _ => Self::File,
        }
    }
}

pub fn stored(name: &OsStr) -> String {
    let escape = |&byte: &u8| char::from_u32(0xf700 + u32::from(byte));
    let mut text = String::new();
    for chunk in name.as_bytes().utf8_chunks() {
        for letter in chunk.valid().chars() {
            if ESCAPES.contains(&letter) {
                text.extend(letter.to_string().as_bytes().iter().filter_map(escape));
            } else {
                text.push(letter);
            }
        }
        text.extend(chunk.invalid().iter().filter_map(escape));
    }
    text
}

/// The reverse. `None` for a key of S3 that would lead out of its folder, or is no path.
pub fn local(path: &str) -> Option<PathBuf> {
    if path
        .split_terminator('/')
        .any(|name| matches!(name, "" | "." | ".."))
    {
        return None;
    }
    Some(unescaped(path))
}

/// The same for a path that [`stored`] has made.
pub(crate) fn unescaped(path: &str) -> PathBuf {
    let mut bytes = Vec::with_capacity(path.len());
    for letter in path.trim_end_matches('/').chars() {
        if ESCAPES.contains(&letter) {
            bytes.push(letter as u8);
        } else {
            bytes.extend(letter.encode_utf8(&mut [0; 4]).as_bytes());
        }
    }
    OsString::from_vec(bytes).into()
}

/// A path as it is stored, without what people put in front of it.
pub fn typed(path: &str) -> &str {
    let path = path.trim_prefix("storage:");
    if path == "." {
        ""
    } else {
        path.trim_start_matches("./").trim_start_matches('/')
    }
}

/// One spelling for a place of this machine: absolute, and without `.` and `..`.
///
/// Links stay in it, so a source keeps its name when it moves behind one.
pub fn normal(place: &Path) -> io::Result<PathBuf> {
    let mut normal = PathBuf::new();
    for part in std::path::absolute(place)?.components() {
        if part == Component::ParentDir {
            // The kernel leaves the target of a link, not the link.
            if normal.is_symlink() {
                normal = normal.canonicalize()?;
            }
            normal.pop();
        } else {
            normal.push(part);
        }
    }
    Ok(normal)
}

/// Whether two paths of this machine lead to the same place, or are the same.
pub fn is_same_place(one: &Path, other: &Path) -> bool {
    one == other
        || one
            .canonicalize()
            .is_ok_and(|one| other.canonicalize().is_ok_and(|it| it == one))
}

/// How the paths in a folder begin.
pub fn folder(path: &str) -> String {
    if path.is_empty() || path.ends_with('/') {
        path.into()
    } else {
        format!("{path}/")
    }
}

/// Links count as files.
pub fn is_file(path: &str) -> bool {
    !path.ends_with('/')
}

/// The database whose log a path may be.
pub(crate) fn database_of(path: &str) -> Option<&str> {
    LOG_SUFFIXES.iter().find_map(|it| path.strip_suffix(it))
}

pub(crate) fn with_suffix(place: &Path, suffix: &str) -> PathBuf {
    let mut longer = place.to_owned();
    longer.as_mut_os_string().push(suffix);
    longer
}

/// Counts paths and names the first, as in `2 files (a, b)`. `None` if there are none.
pub fn some<'a>(mut paths: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut named = Vec::from_iter(paths.by_ref().take(NAMED_MAX));
    let all = named.len() + paths.count();
    named.extend((all > NAMED_MAX).then_some("…"));
    (all > 0).then(|| format!("{} ({})", count(all as u64, "file"), named.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_comes_back_and_no_key_leaves_its_folder() {
        for name in [
            &b"caf\xe9/\xff\xfe"[..],
            "é \u{f7e9}".as_bytes(),
            b"..a/...",
        ] {
            let name = OsStr::from_bytes(name);
            assert_eq!(local(&stored(name)).unwrap(), name);
        }
        for key in ["..", "a/../../b", "/etc", "a//b", "./a", "/"] {
            assert_eq!(local(key), None, "{key}");
        }
    }
}
