//! Compares files of this machine with stored ones by their ETags, which needs no keeper.
//! All calls block.

use crate::paths::Kind;
use md5::{Digest, Md5};
use pocketmesh_storage::ZERO_PART_ETAG;
use pocketmesh_storage_api::storage::{RESUMABLE_BYTES, StoredFile};
use rustix::fs::{FileType, SeekFrom};
use std::{
    fs::{self, File, Metadata},
    io::{self, BufRead, BufReader, Read, Seek},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::Path,
    time::Duration,
};

const BUFFER_BYTES: usize = 128 << 10;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Length and time. If two files share both, one is probably the other, moved or linked.
pub type Likeness = (u64, Option<(i64, u32)>);

/// What a run needs of [`Metadata`], in a third of its size.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stat {
    /// The bytes to store, so 0 for a folder.
    pub len: u64,
    /// Those of them that are not in holes.
    pub filled: u64,
    pub inode: u64,
    pub mode: u32,
    /// The numbers of the user and the group.
    pub owner: (u32, u32),
    pub device: u32,
    /// Whether it is a file with several names.
    pub is_linked: bool,
    modified_seconds: i64,
    modified_nanos: u32,
    changed_seconds: i64,
    changed_nanos: u32,
}

impl Stat {
    pub fn of(about: &Metadata) -> Self {
        let len = if about.is_dir() { 0 } else { about.len() };
        Self {
            len,
            filled: len.min(about.blocks() * BLOCK_BYTES),
            inode: about.ino(),
            mode: about.mode(),
            owner: (about.uid(), about.gid()),
            // Linux has 32 bits for the numbers of devices.
            device: about.dev() as u32,
            is_linked: about.is_file() && about.nlink() > 1,
            modified_seconds: about.mtime(),
            modified_nanos: about.mtime_nsec() as u32,
            changed_seconds: about.ctime(),
            changed_nanos: about.ctime_nsec() as u32,
        }
    }

    /// It does not follow a link.
    pub fn at(place: &Path) -> io::Result<Self> {
        place.symlink_metadata().map(|about| Self::of(&about))
    }

    /// `None` for a socket, a pipe or a device.
    pub fn kind(&self) -> Option<Kind> {
        match FileType::from_raw_mode(self.mode as _) {
            FileType::RegularFile => Some(Kind::File),
            FileType::Directory => Some(Kind::Folder),
            FileType::Symlink => Some(Kind::Link),
            _ => None,
        }
    }

    /// Seconds since 1970, and nanoseconds.
    pub fn modified(&self) -> (i64, u32) {
        (self.modified_seconds, self.modified_nanos)
    }

    /// The same for the inode's time of change, which no program can set.
    pub fn changed(&self) -> (i64, u32) {
        (self.changed_seconds, self.changed_nanos)
    }

    pub fn likeness(&self) -> Likeness {
        (self.len, Some(self.modified()))
    }
}

/// Whether [`has_etag`] recognises the bytes of this file. We do not know where a client of S3 has
/// cut its parts, so their ETag tells nothing.
pub fn is_checkable(file: &StoredFile) -> bool {
    file.mode.is_some() || !file.etag.contains('-')
}

/// Whether a file, or the target of a link, has the bytes behind `etag`. It is false too if a
/// client of S3 has stored the same bytes in parts of another size.
pub fn has_etag(place: &Path, etag: &str) -> io::Result<bool> {
    if place.is_symlink() {
        let target = fs::read_link(place)?;
        return Ok(hex::encode(Md5::digest(target.as_os_str().as_bytes())) == etag);
    }
    let file = File::open(place)?;
    if !etag.contains('-') {
        return Ok(hex::encode(md5(&file)?) == etag);
    }
    let parts = file.metadata()?.len().div_ceil(RESUMABLE_BYTES);
    let mut digests = Md5::new();
    for number in 0..parts {
        digests.update(part_md5(&file, number)?);
    }
    Ok(format!("{}-{parts}", hex::encode(digests.finalize())) == etag)
}

/// How many bytes of a file agree with the parts of a broken upload.
pub fn common_start(file: &File, etags: &[String]) -> io::Result<u64> {
    let mut offset = 0;
    for (number, etag) in (0..).zip(etags) {
        if hex::encode(part_md5(file, number)?) != *etag {
            break;
        }
        offset += RESUMABLE_BYTES;
    }
    Ok(offset)
}

/// The first offset from `start` on that is in no hole. A file system without holes names `start`.
pub fn data_from(file: &File, start: u64) -> io::Result<u64> {
    match rustix::fs::seek(file, SeekFrom::Data(start)) {
        Err(rustix::io::Errno::NXIO) => Ok(file.metadata()?.len()),
        found => Ok(found.unwrap_or(start)),
    }
}

/// Whether a part of a file has its full length, and is all in a hole.
pub fn is_hole(file: &File, number: u64) -> io::Result<bool> {
    let start = number * RESUMABLE_BYTES;
    Ok(data_from(file, start)? >= start + RESUMABLE_BYTES)
}

fn part_md5(mut file: &File, number: u64) -> io::Result<Vec<u8>> {
    if is_hole(file, number)? {
        return hex::decode(ZERO_PART_ETAG).map_err(io::Error::other);
    }
    file.seek(io::SeekFrom::Start(number * RESUMABLE_BYTES))?;
    md5(file.take(RESUMABLE_BYTES))
}

/// Whether two files of this machine have the same bytes.
pub fn are_equal(one: &Path, other: &Path) -> io::Result<bool> {
    Ok(md5(File::open(one)?)? == md5(File::open(other)?)?)
}

fn md5(source: impl Read) -> io::Result<Vec<u8>> {
    let mut digest = Md5::new();
    // Unlike a buffer of our own, this one is not filled with zeros for each small file.
    let mut source = BufReader::with_capacity(BUFFER_BYTES, source);
    loop {
        let bytes = source.fill_buf()?;
        if bytes.is_empty() {
            return Ok(digest.finalize().to_vec());
        }
        digest.update(bytes);
        let len = bytes.len();
        source.consume(len);
    }
}

/// How much longer a file must stay as it is. The clock of a file server may be ahead.
pub fn remaining_rest(stat: &Stat, rest: Duration) -> Duration {
    let (seconds, nanos) = stat.changed();
    let changed = i128::from(seconds) * 1_000_000_000 + i128::from(nanos);
    let age = jiff::Timestamp::now().as_nanosecond().abs_diff(changed);
    rest.saturating_sub(Duration::from_nanos(age.try_into().unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hole_has_the_etag_of_its_zeros() {
        let zeros = md5(io::repeat(0).take(RESUMABLE_BYTES)).unwrap();
        assert_eq!(hex::encode(zeros), ZERO_PART_ETAG);
    }

    #[test]
    fn an_upload_continues_only_after_parts_that_the_file_still_has() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let etags = ["900150983cd24fb0d6963f7d28e17f72".to_owned()];
        for (text, offset) in [("abc", RESUMABLE_BYTES), ("abd", 0)] {
            fs::write(&file, text).unwrap();
            assert_eq!(
                common_start(&file.reopen().unwrap(), &etags).unwrap(),
                offset
            );
            assert_eq!(has_etag(file.path(), &etags[0]).unwrap(), offset > 0);
        }
    }
}
