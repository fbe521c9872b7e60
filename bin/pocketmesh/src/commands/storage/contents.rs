//! Compares files of this machine with stored ones by their ETags, which needs no keeper.
//! All calls block.

use md5::{Digest, Md5};
use pocketmesh_api::storage::RESUMABLE_BYTES;
use std::{
    fs::{self, File, Metadata},
    io::{self, Read},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::Path,
};

const BUFFER_BYTES: usize = 128 << 10;

/// Seconds since 1970, and nanoseconds.
pub fn modified(about: &Metadata) -> (i64, u32) {
    (about.mtime(), about.mtime_nsec() as u32)
}

/// The same for the inode's time of change, which no program can set.
pub fn changed(about: &Metadata) -> (i64, u32) {
    (about.ctime(), about.ctime_nsec() as u32)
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
    for _ in 0..parts {
        digests.update(md5((&file).take(RESUMABLE_BYTES))?);
    }
    Ok(format!("{}-{parts}", hex::encode(digests.finalize())) == etag)
}

/// How many bytes of a newly opened file agree with the parts of a broken upload.
pub fn common_start(file: &File, etags: &[String]) -> io::Result<u64> {
    let mut offset = 0;
    for etag in etags {
        if hex::encode(md5(file.take(RESUMABLE_BYTES))?) != *etag {
            break;
        }
        offset += RESUMABLE_BYTES;
    }
    Ok(offset)
}

/// Whether two files of this machine have the same bytes.
pub fn are_equal(one: &Path, other: &Path) -> io::Result<bool> {
    Ok(md5(File::open(one)?)? == md5(File::open(other)?)?)
}

fn md5(mut source: impl Read) -> io::Result<Vec<u8>> {
    let mut digest = Md5::new();
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match source.read(&mut buffer)? {
            0 => return Ok(digest.finalize().to_vec()),
            len => digest.update(&buffer[..len]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
