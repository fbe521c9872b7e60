//! Stored paths: what a person means by one, and how names of this machine become one.

use crate::{exit::Error, terminal::one_line};
use pocketmesh_api::{
    Client,
    storage::{LIST_STORED, ListStored, ROWS_MAX, StoredFile},
};
use pocketmesh_types::UnixTime;
use rustix::fs::FileType;
use std::{
    ffi::{OsStr, OsString},
    ops::RangeInclusive,
    os::unix::ffi::{OsStrExt, OsStringExt},
    path::PathBuf,
};

/// These private characters stand for the bytes from 0x80 on, in names that are not UTF-8.
const ESCAPES: RangeInclusive<char> = '\u{f780}'..='\u{f7ff}';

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
    let bytes = |letter: char| {
        if ESCAPES.contains(&letter) {
            vec![letter as u8]
        } else {
            letter.to_string().into_bytes()
        }
    };
    Some(OsString::from_vec(path.trim_end_matches('/').chars().flat_map(bytes).collect()).into())
}

/// A path as it is stored, without what people put in front of it.
pub fn typed(path: &str) -> &str {
    let path = path.strip_prefix("storage:").unwrap_or(path);
    if path == "." {
        ""
    } else {
        path.trim_start_matches("./").trim_start_matches('/')
    }
}

/// How the paths in a folder begin.
pub fn folder(path: &str) -> String {
    if path.is_empty() || path.ends_with('/') {
        path.into()
    } else {
        format!("{path}/")
    }
}

/// Each start of a path that ends with `/`, the shortest first.
pub fn folders_of(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..=end])
}

/// A path as one line for a terminal.
pub fn shown(path: &str) -> String {
    one_line(&path.replace('\n', "\\n").replace('\t', "\\t"))
}

/// All pages of a listing.
pub async fn list(
    client: &Client,
    prefix: &str,
    recursive: bool,
    at: Option<UnixTime>,
) -> Result<Vec<StoredFile>, Error> {
    pages(
        client,
        ListStored {
            prefix: prefix.into(),
            recursive,
            at,
            ..ListStored::default()
        },
    )
    .await
}

/// The versions of a file, or of all files in a folder.
pub async fn versions(client: &Client, path: &str) -> Result<Found, Error> {
    let path = typed(path);
    let mut files = pages(
        client,
        ListStored {
            prefix: path.into(),
            versions: true,
            ..ListStored::default()
        },
    )
    .await?;
    files.retain(|it| {
        Kind::of(it) != Kind::Folder && (it.path == path || it.path.starts_with(&folder(path)))
    });
    Ok(Found {
        folder: None,
        files,
    })
}

async fn pages(client: &Client, mut request: ListStored) -> Result<Vec<StoredFile>, Error> {
    let mut files: Vec<StoredFile> = Vec::new();
    loop {
        request.after = files
            .last()
            .map(|last| last.path.clone())
            .unwrap_or_default();
        let page = client.call(LIST_STORED, &request).await?;
        let is_last = page.len() < ROWS_MAX;
        files.extend(page);
        if is_last {
            return Ok(files);
        }
    }
}

/// The file with exactly this path.
pub async fn file(
    client: &Client,
    path: &str,
    at: Option<UnixTime>,
) -> Result<Option<StoredFile>, Error> {
    let page = client
        .call(
            LIST_STORED,
            &ListStored {
                prefix: path.into(),
                at,
                ..ListStored::default()
            },
        )
        .await?;
    Ok(page
        .into_iter()
        .find(|file| file.path == path && !path.ends_with('/')))
}

/// One file, or what is in a folder.
pub struct Found {
    pub folder: Option<String>,
    pub files: Vec<StoredFile>,
}

pub async fn find(
    client: &Client,
    path: &str,
    recursive: bool,
    at: Option<UnixTime>,
) -> Result<Found, Error> {
    let path = typed(path);
    if let Some(file) = file(client, path, at).await? {
        return Ok(Found {
            folder: None,
            files: vec![file],
        });
    }
    let folder = folder(path);
    let files = list(client, &folder, recursive, at).await?;
    if files.is_empty() && !path.is_empty() {
        let when = if at.is_some() {
            "was at that time"
        } else {
            "is"
        };
        return Err(Error::usage(format!(
            "nothing {when} stored as {path}: `pocketmesh storage ls --versions` shows the times \
             for --at"
        )));
    }
    Ok(Found {
        folder: Some(folder),
        files,
    })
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
