//! A file that records the owner's consent, and of which no copy counts. So no restored backup
//! brings back a consent that the owner has withdrawn since. specs/protocol/native.md §1.
//!
//! The first line is a stamp of what a copy cannot share with the file. The inode is not enough,
//! because ext4 reuses it at once.
//!
//! | the system | stamp |
//! | --- | --- |
//! | records times of creation | `INODE CREATED` |
//! | does not | `INODE CHANGED WITNESS` |
//!
//! No program can set a file's time of change (ctime), but a file cannot hold its own: writing
//! changes it. So `CHANGED` is that of a *witness*, the empty file `.NAME.witness-WITNESS`.

use crate::{
    Damage,
    atomic_file::{self, Access, PendingFile, folder_of},
    files::unless_absent,
};
use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

/// Far more than the longest consent, which lists a few hundred names.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Records a consent durably, in place of an earlier one. Creates its folder if necessary.
pub fn write(path: &Path, text: &str) -> io::Result<()> {
    write_with(path, text, creation_time)
}

/// The text that [`write()`] has recorded. `None` for a missing, damaged or copied file.
pub fn read(path: &Path) -> Option<String> {
    check(path).ok().flatten()
}

/// Like [`read`], but says why an existing file does not count.
pub fn check(path: &Path) -> Result<Option<String>, Damage> {
    unless_absent(read_original(path)).map_err(|cause| Damage {
        path: path.to_owned(),
        cause,
        remedy: "it allows nothing, so give the consent again or remove the file",
    })
}

/// Removes a consent durably, if there is one. This works even on a full disk.
pub fn withdraw(path: &Path) -> io::Result<()> {
    atomic_file::remove(path)?;
    remove_all(&witnesses(path)?)
}

/// The files in a folder of consents, without witnesses and unfinished files.
pub fn list(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."))
        .map(|entry| entry.path())
        .collect()
}

/// Finds when a file was created, as the time since 1970.
type CreationTime = fn(&File) -> Option<Duration>;

fn write_with(path: &Path, text: &str, creation_time: CreationTime) -> io::Result<()> {
    let folder = folder_of(path);
    fs::create_dir_all(folder)?;
    let outdated = witnesses(path)?;
    let mut pending = PendingFile::new_in(folder, Access::Owner)?;
    let inode = pending.as_file().metadata()?.ino();
    let mark = match creation_time(pending.as_file()) {
        Some(created) => created.as_nanos().to_string(),
        None => {
            // Under a new name, so that the earlier consent holds until this one replaces it.
            let witness = atomic_file::random()?;
            atomic_file::replace(&witness_path(path, witness), &[], Access::Owner)?;
            witness_mark(path, witness)?
        }
    };
    pending.write_all(format!("{inode} {mark}\n{text}").as_bytes())?;
    pending.commit(path)?;
    remove_all(&outdated)
}

fn read_original(path: &Path) -> io::Result<String> {
    let invalid = |reason| io::Error::new(io::ErrorKind::InvalidData, reason);
    let metadata = fs::symlink_metadata(path)?;
    if !metadata.is_file() || metadata.len() >= FILE_BYTES_MAX {
        return Err(invalid("it is not a small, regular file"));
    }
    let file = File::open(path)?;
    match io::read_to_string(&file)?.split_once('\n') {
        Some((stamp, text)) if expected_stamp(path, &file, stamp).as_deref() == Some(stamp) => {
            Ok(text.to_owned())
        }
        _ => Err(invalid("it is a copy, or was changed")),
    }
}

/// The stamp that `file` must have, in the same form as the one that it has.
fn expected_stamp(path: &Path, file: &File, found: &str) -> Option<String> {
    let mark = match found.split(' ').nth(2) {
        Some(witness) => witness_mark(path, witness.parse().ok()?).ok()?,
        None => creation_time(file)?.as_nanos().to_string(),
    };
    Some(format!("{} {mark}", file.metadata().ok()?.ino()))
}

/// Asks the kernel directly, because the standard library knows no such time with musl.
#[cfg(target_os = "linux")]
fn creation_time(file: &File) -> Option<Duration> {
    use rustix::fs::{AtFlags, StatxFlags, statx};

    // The static binary also runs on Android, which before version 11 kills a caller of `statx`.
    if cfg!(target_env = "musl") && Path::new("/system/bin/app_process").exists() {
        return None;
    }
    let status = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::BTIME).ok()?;
    let seconds = u64::try_from(status.stx_btime.tv_sec).ok()?;
    let is_known = status.stx_mask & StatxFlags::BTIME.bits() != 0 && seconds > 0;
    is_known.then(|| Duration::new(seconds, status.stx_btime.tv_nsec))
}

#[cfg(not(target_os = "linux"))]
fn creation_time(file: &File) -> Option<Duration> {
    let created = file.metadata().ok()?.created().ok()?;
    let since = created.duration_since(std::time::UNIX_EPOCH).ok()?;
    (!since.is_zero()).then_some(since)
}

fn witness_mark(path: &Path, witness: u64) -> io::Result<String> {
    let metadata = fs::symlink_metadata(witness_path(path, witness))?;
    Ok(format!(
        "{}{:09} {witness}",
        metadata.ctime(),
        metadata.ctime_nsec()
    ))
}

fn witness_prefix(path: &Path) -> String {
    format!(
        ".{}.witness-",
        path.file_name().unwrap_or_default().display()
    )
}

fn witness_path(path: &Path, witness: u64) -> PathBuf {
    path.with_file_name(format!("{}{witness}", witness_prefix(path)))
}

/// All witnesses of a consent, including those that a crash or a restore has left.
fn witnesses(path: &Path) -> io::Result<Vec<PathBuf>> {
    let prefix = witness_prefix(path);
    let mut found = Vec::new();
    for entry in unless_absent(fs::read_dir(folder_of(path)))?
        .into_iter()
        .flatten()
    {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(&prefix) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

fn remove_all(paths: &[PathBuf]) -> io::Result<()> {
    paths.iter().try_for_each(|path| atomic_file::remove(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    /// This system, and one without times of creation.
    const SYSTEMS: [CreationTime; 2] = [creation_time, |_| None];

    /// The times of files advance in ticks, and no owner restores a backup within one.
    fn await_tick(folder: &Path) {
        let now = || {
            let probe = tempfile::tempfile_in(folder).unwrap();
            probe.metadata().unwrap().modified().unwrap()
        };
        let start = now();
        while now() == start {}
    }

    /// Writes a file that begins with its own inode, as a copy does if it gets the original's.
    fn write_after_inode(path: &Path, rest: &str) {
        let mut file = File::create(path).unwrap();
        let inode = file.metadata().unwrap().ino();
        write!(file, "{inode} {rest}").unwrap();
    }

    #[test]
    fn a_consent_holds_until_it_is_replaced_or_withdrawn() {
        for system in SYSTEMS {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("consent");
            for text in ["", "two\nlines"] {
                write_with(&path, text, system).unwrap();
                assert_eq!(read(&path).as_deref(), Some(text));
                assert_eq!(list(folder.path()), [path.as_path()]);
                assert!(witnesses(&path).unwrap().len() <= 1);
            }
            withdraw(&path).unwrap();
            assert_eq!(check(&path).unwrap(), None);
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        }
    }

    #[test]
    fn a_restored_copy_does_not_consent_even_with_the_same_inode() {
        for system in SYSTEMS {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("consent");
            write_with(&path, "on", system).unwrap();
            let saved = fs::read_to_string(&path).unwrap();
            let saved_witnesses = witnesses(&path).unwrap();
            withdraw(&path).unwrap();
            await_tick(folder.path());

            write_after_inode(&path, saved.split_once(' ').unwrap().1);
            assert!(check(&path).is_err());
            for witness in saved_witnesses {
                fs::write(witness, "").unwrap();
            }
            assert_eq!(read(&path), None);
        }
    }

    #[test]
    fn a_consent_of_an_earlier_release_holds_only_with_a_time_of_creation() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("consent");
        write_after_inode(&path, "0\non");
        assert_eq!(read(&path), None);

        let created = fs::metadata(&path).unwrap().created().unwrap_or(UNIX_EPOCH);
        let nanos = created.duration_since(UNIX_EPOCH).unwrap().as_nanos();
        write_after_inode(&path, &format!("{nanos}\non"));
        assert_eq!(read(&path).is_some(), nanos > 0);
    }
}
