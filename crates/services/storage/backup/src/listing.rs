//! Finds stored files: the present ones, those of an earlier time, or those of a snapshot.

use crate::{
    Error, Result, Store, Usage,
    paths::{Kind, folder, folders_of, typed},
};
use pocketmesh_storage_api::{
    snapshot::Snapshot,
    storage::{ListStored, ROWS_MAX, StoredFile},
};
use pocketmesh_types::UnixTime;
use std::collections::VecDeque;

/// Which state of the storage is meant. The default is the present.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub at: Option<UnixTime>,
    /// The id of a snapshot.
    pub snapshot: Option<String>,
    /// Whether to add the files that only earlier snapshots or an unfinished backup have.
    pub with_former: bool,
}

impl View {
    pub fn of(snapshot: &Snapshot) -> Self {
        Self {
            snapshot: Some(snapshot.id.clone()),
            ..Self::default()
        }
    }

    fn request(&self, prefix: &str, recursive: bool) -> ListStored {
        ListStored {
            prefix: prefix.into(),
            recursive,
            at: self.at,
            snapshot: self.snapshot.clone(),
            with_former: self.with_former,
            ..ListStored::default()
        }
    }
}

/// Reads a listing in the order of its paths, and holds one page.
pub(crate) struct Cursor<'a> {
    store: &'a dyn Store,
    /// `None` after the last page.
    request: Option<ListStored>,
    rows: VecDeque<StoredFile>,
}

impl<'a> Cursor<'a> {
    fn new(store: &'a dyn Store, request: ListStored) -> Self {
        Self {
            store,
            request: Some(request),
            rows: VecDeque::new(),
        }
    }

    /// All paths that begin with `prefix`.
    pub fn under(store: &'a dyn Store, prefix: &str, view: &View) -> Self {
        Self::new(store, view.request(prefix, true))
    }

    /// The stored ones, also those that a later backup hides.
    pub fn stored_under(store: &'a dyn Store, prefix: &str) -> Self {
        let request = ListStored {
            stored_only: true,
            ..View::default().request(prefix, true)
        };
        Self::new(store, request)
    }

    pub async fn next(&mut self) -> Result<Option<StoredFile>> {
        if self.rows.is_empty()
            && let Some(request) = self.request.take()
        {
            self.rows = self.store.list(request.clone()).await?.into();
            let last = self.rows.back().filter(|_| self.rows.len() >= ROWS_MAX);
            self.request = last.map(|last| ListStored {
                after: last.path.clone(),
                ..request
            });
        }
        Ok(self.rows.pop_front())
    }

    /// Moves on to a path, and returns its row if it has one.
    pub async fn seek(&mut self, path: &str) -> Result<Option<StoredFile>> {
        while let Some(row) = self.next().await? {
            if *row.path > *path {
                self.rows.push_front(row);
                break;
            }
            if row.path == path {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    pub async fn all(mut self) -> Result<Vec<StoredFile>> {
        let mut all = Vec::new();
        while let Some(row) = self.next().await? {
            all.push(row);
        }
        Ok(all)
    }
}

/// One file, or what is in a folder.
pub struct Found {
    pub view: View,
    pub folder: Option<String>,
    /// Sorted by path.
    pub files: Vec<StoredFile>,
}

impl Found {
    pub(crate) fn has(&self, path: &str) -> bool {
        self.files
            .binary_search_by_key(&path, |it| &it.path)
            .is_ok()
    }

    /// The stored log without which a single file is only a part of its database.
    pub async fn missing_log(&self, store: &dyn Store) -> Result<Option<StoredFile>> {
        let (None, [only]) = (&self.folder, &self.files[..]) else {
            return Ok(None);
        };
        let log = file(store, &format!("{}-wal", only.path), &self.view).await?;
        Ok(log.filter(|it| it.len > 0 || it.problem.is_some()))
    }
}

/// Whether a path is the top of a snapshot, or below it.
pub fn covers(snapshot: &Snapshot, path: &str) -> bool {
    folder(path).starts_with(&folder(&snapshot.path))
}

/// The file with exactly this path.
pub(crate) async fn file(store: &dyn Store, path: &str, view: &View) -> Result<Option<StoredFile>> {
    let first = Cursor::new(store, view.request(path, false)).next().await?;
    Ok(first.filter(|file| file.path == path && !path.ends_with('/')))
}

/// Whether there is a readable file or folder at a path.
pub(crate) async fn has(store: &dyn Store, path: &str, view: &View) -> Result<bool> {
    let found = match file(store, path, view).await? {
        None => {
            Cursor::new(store, view.request(&folder(path), false))
                .next()
                .await?
        }
        file => file,
    };
    Ok(found.is_some_and(|it| it.problem.is_none() || it.path.len() > folder(path).len()))
}

/// The paths in a folder that are stored or in any backup, also the hidden ones. Some come twice.
pub async fn stored_under(store: &dyn Store, folder: &str) -> Result<Vec<StoredFile>> {
    let view = View {
        with_former: true,
        ..View::default()
    };
    let mut all = Cursor::stored_under(store, folder).all().await?;
    all.extend(Cursor::under(store, folder, &view).all().await?);
    Ok(all)
}

/// Whether a snapshot has anything in a folder.
pub async fn has_inside(store: &dyn Store, snapshot: &Snapshot, folder: &str) -> Result<bool> {
    let request = ListStored {
        after: folder.into(),
        ..View::of(snapshot).request(folder, false)
    };
    Ok(folder.ends_with('/') && Cursor::new(store, request).next().await?.is_some())
}

/// What a person means by a path.
pub async fn find(store: &dyn Store, path: &str, recursive: bool, view: View) -> Result<Found> {
    let path = typed(path);
    if let Some(file) = file(store, path, &view).await? {
        return Ok(Found {
            view,
            folder: None,
            files: vec![file],
        });
    }
    let folder = folder(path);
    let files = Cursor::new(store, view.request(&folder, recursive))
        .all()
        .await?;
    if files.is_empty() && !path.is_empty() {
        return unread_above(store, path, view).await;
    }
    Ok(Found {
        view,
        folder: Some(folder),
        files,
    })
}

/// A path is not known to be absent from a snapshot whose run could not read a folder above it.
async fn unread_above(store: &dyn Store, path: &str, view: View) -> Result<Found> {
    for above in folders_of(path).filter(|_| view.snapshot.is_some()) {
        let first = Cursor::under(store, above, &view).next().await?;
        if let Some(unread) = first.filter(|it| it.path == above && it.problem.is_some()) {
            return Ok(Found {
                view,
                folder: None,
                files: vec![unread],
            });
        }
    }
    Err(absent(path, &view))
}

fn absent(path: &str, view: &View) -> Error {
    let path = path.into();
    Error::Usage(match view.snapshot.clone() {
        Some(id) => Usage::NotInSnapshot { path, id },
        None => Usage::NotStored {
            path,
            is_past: view.at.is_some(),
        },
    })
}

/// The versions of a file, or of all files in a folder.
pub async fn versions(store: &dyn Store, path: &str) -> Result<Found> {
    let path = typed(path);
    let request = ListStored {
        prefix: path.into(),
        versions: true,
        ..ListStored::default()
    };
    let mut files = Cursor::new(store, request).all().await?;
    files.retain(|it| {
        Kind::of(it) != Kind::Folder && (it.path == path || it.path.starts_with(&folder(path)))
    });
    Ok(Found {
        view: View::default(),
        folder: None,
        files,
    })
}
