//! Streams a folder of a snapshot as a tar archive, for clients that can save only one file.
//!
//! Files come first, in the order of their bytes, so each pack is read once. Folders and links
//! follow in the order of their paths. So `tar` writes no file through a link, and gives a folder
//! its time and mode when it is full.

mod header;

use super::{body::Body, failure, files, snapshots};
use crate::paths::{self, Kind};
use futures::{StreamExt, TryStreamExt, stream};
use header::BLOCK_BYTES;
use pocketmesh_api::{Answer, Chunk, Chunks, Code, Failure};
use pocketmesh_io::blocking;
use pocketmesh_storage::{Error, Locker};
use pocketmesh_storage_api::{
    snapshot::GetArchive,
    storage::{GetStored, ListStored, ROWS_MAX, ReadStored, StoredFile},
};
use std::{collections::HashSet, io, sync::Arc, vec};

const PIECE_BYTES_MAX: u64 = 256 << 10;
/// `PATH_MAX` of Linux.
const LINK_BYTES_MAX: u64 = 4096;
static END: [u8; 2 * BLOCK_BYTES] = [0; _];

pub async fn read(locker: Arc<Locker>, request: GetArchive) -> Answer<Chunks> {
    let mut archive = blocking(move || Archive::plan(locker, request)).await?;
    // Once the answer has begun, a failure can only cut it.
    archive.begin_batch().await?;
    let pieces = stream::try_unfold(Some(archive), |archive| async move {
        let Some(mut archive) = archive else {
            return Answer::Ok(None);
        };
        Ok(Some(match archive.next_piece().await? {
            Some(piece) => (piece, Some(archive)),
            None => (Chunk::from_static(&END), None),
        }))
    });
    Ok(pieces.map_err(|it| io::Error::other(it.message)).boxed())
}

struct Archive {
    locker: Arc<Locker>,
    snapshot: String,
    /// Where the folder's own name begins in each path.
    name_start: usize,
    /// The rows whose headers are still to come.
    rows: vec::IntoIter<StoredFile>,
    /// The rest of the current file, and the bytes of the next `rows_in_batch` rows.
    batch: Body,
    rows_in_batch: usize,
    left_of_file: u64,
}

impl Archive {
    /// It blocks.
    fn plan(locker: Arc<Locker>, request: GetArchive) -> Answer<Self> {
        let folder = match request.path.as_str() {
            "/" => String::new(),
            path => paths::folder(super::path_of(path)?),
        };
        let above = folder.trim_end_matches('/').rfind('/');
        let name_start = above.map_or(0, |slash| slash + 1);
        let mut rows = list(&locker, &request.snapshot, folder)?;
        let missing = take_missing(&mut rows, name_start);
        if missing.len() as u64 > request.missing {
            let names = paths::some(missing.iter().map(|it| it.path.as_str())).unwrap_or_default();
            let count = missing.len();
            return Err(Failure::new(
                Code::NotFound,
                format!("the archive would lack {names}; to get the rest, add missing={count}"),
            ));
        }
        rows.sort_by_key(|row| match Kind::of(row) {
            Kind::File => (0, row.position),
            Kind::Folder | Kind::Link => (1, None),
        });
        Ok(Self {
            locker,
            snapshot: request.snapshot,
            name_start,
            rows: rows.into_iter(),
            batch: Body::new(stream::empty().boxed()),
            rows_in_batch: 0,
            left_of_file: 0,
        })
    }

    async fn begin_batch(&mut self) -> Answer<()> {
        self.rows_in_batch = self.rows.len().min(ROWS_MAX);
        let rows = self.rows.as_slice()[..self.rows_in_batch].iter();
        let files = Vec::from_iter(rows.filter(|it| it.len > 0).map(|it| GetStored {
            path: format!("/{}", it.path),
            offset: 0,
            at: None,
            snapshot: Some(self.snapshot.clone()),
            etag: None,
        }));
        let request = ReadStored { files, offset: 0 };
        self.batch = Body::new(files::read(Arc::clone(&self.locker), request).await?);
        Ok(())
    }

    /// A header, or some whole blocks of a file. `None` after the last.
    async fn next_piece(&mut self) -> Answer<Option<Chunk>> {
        if self.left_of_file > 0 {
            let len = self.left_of_file.min(PIECE_BYTES_MAX);
            self.left_of_file -= len;
            let mut piece = Vec::from(self.batch.bytes(len).await?);
            header::pad(&mut piece);
            return Ok(Some(piece.into()));
        }
        if self.rows_in_batch == 0 {
            self.begin_batch().await?;
        }
        let Some(row) = self.rows.next() else {
            return Ok(None);
        };
        self.rows_in_batch -= 1;
        let mut target = Chunk::new();
        match Kind::of(&row) {
            Kind::File => self.left_of_file = row.len,
            Kind::Link => target = self.batch.bytes(row.len).await?,
            Kind::Folder => {}
        }
        let name = paths::unescaped(&row.path[self.name_start..]);
        Ok(Some(header::of(&row, &name, &target).into()))
    }
}

/// The folder and all that is in it, in the order of their paths.
fn list(locker: &Locker, snapshot: &str, folder: String) -> Answer<Vec<StoredFile>> {
    let contents = snapshots::contents(locker, snapshot)?;
    let lost = locker.tenancy().lost_packs();
    let mut request = ListStored {
        prefix: folder,
        recursive: true,
        ..ListStored::default()
    };
    let mut rows = Vec::new();
    loop {
        let page = snapshots::files(&contents, &request, &lost);
        let Some(last) = page.last() else { break };
        request.after.clone_from(&last.path);
        rows.extend(page);
    }
    if rows.is_empty() {
        let folder = request.prefix.escape_debug().to_string();
        return Err(failure(Error::NotFound(folder)));
    }
    Ok(rows)
}

/// Takes out the rows that are unread or lost, and those that no folder can hold.
///
/// Any client can record a snapshot, so a path may lead out of the folder, or through a link.
fn take_missing(rows: &mut Vec<StoredFile>, name_start: usize) -> Vec<StoredFile> {
    let links = rows.iter().filter(|it| Kind::of(it) == Kind::Link);
    let links: HashSet<_> = links.map(|it| paths::folder(&it.path)).collect();
    let is_missing = |row: &mut StoredFile| {
        let len_max = match Kind::of(row) {
            Kind::Folder => 0,
            Kind::Link => LINK_BYTES_MAX,
            Kind::File => u64::MAX,
        };
        let stays_inside = paths::local(&row.path[name_start..]).is_some()
            && !paths::folders_of(&row.path).any(|it| links.contains(it));
        row.problem.is_some() || row.is_lost || row.len > len_max || !stays_inside
    };
    rows.extract_if(.., is_missing).collect()
}
