//! The names of the hidden files in sent folders, which a task's listings show.
//! specs/protocol/working-folder.md §1.

use crate::input_files::walk::Placement;
use futures::{StreamExt, stream};
use pocketmesh_api::blob::{CHUNK_BYTES, PUT_BLOB};
use pocketmesh_api::{self as api, Chunk, Client};
use pocketmesh_cli::outcome::Error;
use pocketmesh_inputs::walk::{Links, Walk};
use pocketmesh_local::LocalFile;
use pocketmesh_types::working_folder::{HIDDEN_NAMES, HiddenEntry};
use pocketmesh_types::{BlobId, folder::PARTIAL_PREFIX, tree};
use std::collections::BTreeSet;
use std::path::Path;

/// A name that is not among them only fails the tasks that list its folder.
#[derive(Debug, Default)]
pub struct HiddenNames(BTreeSet<HiddenEntry>);

impl HiddenNames {
    /// Finds what the walks of these placements leave out.
    pub fn find(placements: &[Placement]) -> Self {
        let mut entries = BTreeSet::new();
        for placement in placements.iter().filter(|it| it.source.is_dir()) {
            let mut walk = Walk::new(&placement.source, Links::Follow);
            walk.by_ref().for_each(drop);
            let hidden = walk.left_out().iter();
            entries.extend(hidden.filter_map(|path| entry_of(placement, path)));
        }
        Self(entries)
    }

    /// Their list as a file for `/in`, if there are any. Its name lets a rerun add another list.
    pub fn file(&self) -> Option<LocalFile> {
        let text = String::from_iter(self.0.iter().map(HiddenEntry::to_line));
        (!text.is_empty()).then(|| LocalFile {
            path: format!("{HIDDEN_NAMES}/{}", BlobId::of(text.as_bytes())),
            bytes: text.into_bytes(),
        })
    }

    /// Stores that file in the daemon.
    pub async fn upload(&self, client: &Client) -> Result<Option<api::InputFile>, Error> {
        let Some(LocalFile { path, bytes }) = self.file() else {
            return Ok(None);
        };
        let chunks = bytes.chunks(CHUNK_BYTES).map(Chunk::copy_from_slice);
        let chunks = stream::iter(Vec::from_iter(chunks.map(Ok))).boxed();
        let api::Blob { id, len } = client.call(PUT_BLOB, chunks).await?;
        Ok(Some(api::InputFile {
            path,
            blob: id,
            len,
        }))
    }
}

fn entry_of(placement: &Placement, path: &Path) -> Option<HiddenEntry> {
    let inside = path.strip_prefix(&placement.source).ok()?;
    let place = Path::new(&placement.place).join(inside);
    let place = place.to_str().filter(|place| tree::is_path(place))?;
    let about = path.metadata().or_else(|_| path.symlink_metadata()).ok()?;
    let is_ours = path.file_name()?.to_str()?.starts_with(PARTIAL_PREFIX);
    (!is_ours).then(|| HiddenEntry {
        path: place.into(),
        len: (!about.is_dir()).then_some(about.len()),
    })
}
