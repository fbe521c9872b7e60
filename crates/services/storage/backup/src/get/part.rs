//! A file under a temporary name, which a later command can continue.
//!
//! Nothing is synced while it grows, so a power cut can leave it with its length and other bytes.
//! Only [`check`] says whether it is right.

use super::{names::clash, stamp::Stamper};
use crate::{
    FileError, Result, contents,
    download::Download,
    paths::{self, Kind},
};
use pocketmesh_io::{blocking, files::unless_absent};
use pocketmesh_storage_api::storage::StoredFile;
use pocketmesh_types::Hash;
use std::{
    cell::Cell,
    ffi::OsString,
    fs::{self, File},
    io,
    os::unix::{
        ffi::OsStringExt,
        fs::{FileExt, OpenOptionsExt, symlink},
    },
    path::{Path, PathBuf},
};

/// Pieces of up to this length are not written if they have only zeros, and become holes.
static HOLE: [u8; 64 << 10] = [0; _];

pub struct Part<'a> {
    pub file: &'a StoredFile,
    place: PathBuf,
    temporary: PathBuf,
    pub replaces: bool,
    /// The bytes that an earlier command has written.
    inherited: u64,
    len: u64,
}

impl<'a> Part<'a> {
    pub fn find(file: &'a StoredFile, place: PathBuf, replaces: bool) -> io::Result<Self> {
        let Hash(version) = Hash::of_parts(
            "pocketmesh part 1",
            &[file.path.as_bytes(), file.etag.as_bytes()],
        );
        let temporary = place.with_file_name(format!(".{}.part", hex::encode(&version[..8])));
        let may_continue = contents::is_checkable(file);
        let len = match temporary.symlink_metadata() {
            Ok(there) if may_continue && there.is_file() && there.len() < file.len => there.len(),
            Ok(_) => fs::remove_file(&temporary).map(|()| 0)?,
            Err(_) => 0,
        };
        Ok(Self {
            file,
            place,
            temporary,
            replaces,
            inherited: len,
            len,
        })
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn has_bytes_of(&self, other: &Self) -> bool {
        let content = |it: &Self| (it.file.position, it.file.len, it.file.etag.clone());
        content(self) == content(other) && self.file.mode.is_some() == other.file.mode.is_some()
    }

    /// Whether its folder in the target has a file with the name of this stored path.
    pub fn lies_beside(&self, path: &str) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path);
        self.place.with_file_name(paths::unescaped(name)).exists()
    }

    /// Takes its missing bytes from a download, and adds their number to `done`.
    pub async fn fill(&mut self, download: &mut Download<'_>, done: &Cell<u64>) -> Result<()> {
        // A file that no keeper gives leaves nothing behind.
        let mut next = download.chunk(self.file.len - self.len).await?;
        let mode = if self.file.mode.is_some() {
            0o600
        } else {
            0o666
        };
        let mut options = File::options();
        let out = options
            .write(true)
            .create(true)
            .truncate(false)
            .mode(mode)
            .open(&self.temporary)?;
        while let Some(chunk) = next {
            for piece in chunk.chunks(HOLE.len()) {
                let end = self.len + piece.len() as u64;
                if HOLE.starts_with(piece) {
                    out.set_len(end)?;
                } else {
                    out.write_all_at(piece, self.len)?;
                }
                self.len = end;
            }
            done.update(|done| done + chunk.len() as u64);
            next = download.chunk(self.file.len - self.len).await?;
        }
        Ok(())
    }

    /// The same from a whole part with the same bytes.
    pub async fn copy(&mut self, twin: &Self, done: &Cell<u64>) -> Result<()> {
        let (from, to) = (twin.temporary.clone(), self.temporary.clone());
        self.len = blocking(move || copy_with_holes(&from, &to)).await?;
        done.update(|done| done + self.len - self.inherited);
        Ok(())
    }

    /// Puts a further name of a fetched file in its place.
    pub fn link_to(self, original: &Path) -> io::Result<()> {
        unless_absent(fs::remove_file(&self.temporary))?;
        fs::hard_link(original, &self.temporary)?;
        fs::rename(self.temporary, self.place)
    }

    /// Drops all its bytes, and takes their number from `done`.
    pub fn empty(&mut self, done: &Cell<u64>) -> io::Result<()> {
        unless_absent(fs::remove_file(&self.temporary))?;
        done.update(|done| done - self.len);
        self.inherited = 0;
        self.len = 0;
        Ok(())
    }

    /// Removes it, and returns whether the file in its place has the same bytes.
    pub async fn compare(self) -> io::Result<bool> {
        let Self {
            place, temporary, ..
        } = self;
        let compare = move || {
            let are_equal = contents::are_equal(&place, &temporary);
            fs::remove_file(temporary).and(are_equal)
        };
        blocking(compare).await
    }

    /// Removes it, and fails.
    pub fn refuse<T>(&self, why: FileError) -> Result<T> {
        fs::remove_file(&self.temporary)?;
        Err(why.into())
    }

    /// Gives it its name. Returns the number of bytes that this command has written.
    pub fn finish(&self, stamper: &Stamper) -> Result<u64> {
        let Self {
            place, temporary, ..
        } = self;
        if !self.replaces && place.symlink_metadata().is_ok() {
            return self.refuse(FileError::Io(clash(place)));
        }
        if Kind::of(self.file) == Kind::Link {
            let target = OsString::from_vec(fs::read(temporary)?);
            fs::remove_file(temporary)?;
            symlink(target, temporary)?;
        }
        stamper.stamp(temporary, self.file)?;
        if let Err(error) = fs::rename(temporary, place) {
            return self.refuse(FileError::RefusedName(error));
        }
        Ok(self.len - self.inherited)
    }
}

/// Returns the length.
fn copy_with_holes(from: &Path, to: &Path) -> io::Result<u64> {
    let source = File::open(from)?;
    let about = source.metadata()?;
    let out = File::create(to)?;
    // FAT has no modes.
    let _ = out.set_permissions(about.permissions());
    let mut piece = vec![0; HOLE.len()];
    let mut offset = contents::data_from(&source, 0)?;
    while offset < about.len() {
        let piece = &mut piece[..HOLE.len().min((about.len() - offset) as usize)];
        source.read_exact_at(piece, offset)?;
        if !HOLE.starts_with(piece) {
            out.write_all_at(piece, offset)?;
        }
        offset = contents::data_from(&source, offset + piece.len() as u64)?;
    }
    out.set_len(about.len()).map(|()| about.len())
}

/// Whether each of these whole parts has the bytes of its stored file.
///
/// Where the ETag cannot tell, the part has inherited nothing. All its bytes have then come from
/// the daemon, which has checked each block.
pub async fn check(parts: &[Part<'_>]) -> Vec<bool> {
    let expected = Vec::from_iter(parts.iter().map(|part| {
        let etag = contents::is_checkable(part.file).then(|| part.file.etag.clone());
        (part.temporary.clone(), etag)
    }));
    blocking(move || {
        Vec::from_iter(expected.into_iter().map(|(temporary, etag)| {
            etag.is_none_or(|etag| contents::has_etag(&temporary, &etag).unwrap_or(false))
        }))
    })
    .await
}

/// After a power cut, a file with the right name must have the right bytes.
pub async fn sync(parts: &[Part<'_>]) -> io::Result<()> {
    let files = Vec::from_iter(parts.iter().map(|part| part.temporary.clone()));
    blocking(move || {
        #[cfg(target_os = "linux")]
        if files.len() > SYNCS_MAX {
            return sync_file_systems(&files);
        }
        files.iter().try_for_each(|it| File::open(it)?.sync_data())
    })
    .await
}

/// For more files, it is faster to sync all of their file system.
#[cfg(target_os = "linux")]
const SYNCS_MAX: usize = 16;

#[cfg(target_os = "linux")]
fn sync_file_systems(files: &[PathBuf]) -> io::Result<()> {
    use std::{collections::HashSet, os::unix::fs::MetadataExt};
    let mut devices = HashSet::new();
    for of_folder in files.chunk_by(|one, next| one.parent() == next.parent()) {
        if devices.insert(of_folder[0].metadata()?.dev()) {
            rustix::fs::syncfs(File::open(&of_folder[0])?)?;
        }
    }
    Ok(())
}
