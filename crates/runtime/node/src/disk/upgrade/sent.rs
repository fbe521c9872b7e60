//! Makes blobs of the files that a lender of version 11 has received. A waiting job may need them,
//! although its owner has changed or deleted its own since.

use pocketmesh_blobs::store::Inspection;
use pocketmesh_io::files::unless_absent;
use std::{fs, io, path::Path};

pub fn move_received(dir: &Path) -> io::Result<()> {
    let caches = unless_absent(fs::read_dir(dir.join("native/received")))?;
    for cache in caches.into_iter().flatten() {
        let cache = cache?.path();
        let blobs = Inspection::of(&cache.join("blobs"));
        for file in fs::read_dir(cache.join("files")).into_iter().flatten() {
            let file = file?;
            if let Ok(id) = file.file_name().to_string_lossy().parse() {
                let path = blobs.path(id);
                path.parent().map(fs::create_dir_all).transpose()?;
                fs::rename(file.path(), path)?;
            }
        }
        for old in ["files", "partial"].map(|name| cache.join(name)) {
            if old.is_dir() {
                fs::remove_dir_all(old)?;
            }
        }
    }
    Ok(())
}
