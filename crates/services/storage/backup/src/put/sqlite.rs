//! Copies and checks SQLite databases. All calls block.
//!
//! SQLite's locks belong to the process, which loses them when it closes any descriptor of the
//! file. So nothing else in a run may touch a database while it is copied.

use super::reader::Reader;
use crate::{
    contents::{Stat, remaining_rest},
    paths,
};
use rusqlite::{
    Connection, ErrorCode, OpenFlags,
    backup::{Backup, StepResult},
};
use std::{
    fs::{self, File},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{FileExt, PermissionsExt},
    },
    path::Path,
    time::Duration,
};
use tempfile::TempDir;

// Source: <https://www.sqlite.org/fileformat.html>.
const MAGIC: &[u8; 16] = b"SQLite format 3\0";
const PAGE_BYTES_MIN: u64 = 512;
/// The database, and the logs that may have a part of it. SQLite rebuilds `-shm`.
const PARTS: [&str; 3] = ["", "-wal", "-journal"];
const COPY_PREFIX: &str = "database-";
/// A folder of this age is of a run that was killed: a living one only needs its open file.
const ABANDONED: Duration = Duration::from_secs(60 * 60);

pub fn is_database(reader: &Reader) -> bool {
    let mut start = [0; MAGIC.len()];
    reader.opened.len.is_multiple_of(PAGE_BYTES_MIN)
        && reader.file.read_exact_at(&mut start, 0).is_ok()
        && start == *MAGIC
}

/// `None` for each part that is absent or empty.
fn parts(place: &Path) -> [Option<Stat>; PARTS.len()] {
    PARTS.map(|suffix| {
        let stat = Stat::at(&paths::with_suffix(place, suffix));
        stat.ok().filter(|stat| stat.len > 0)
    })
}

/// Whether the file may be only a part of its database.
pub fn has_log(place: &Path) -> bool {
    parts(place)[1..].iter().any(Option::is_some)
}

/// Whether SQLite finds no damage in a file that nobody writes. It takes no lock, and makes no log.
pub fn is_valid(place: &Path) -> bool {
    let bytes = place.as_os_str().as_bytes().iter();
    let escaped = String::from_iter(bytes.map(|byte| format!("%{byte:02x}")));
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    let verdict = Connection::open_with_flags(format!("file:{escaped}?immutable=1"), flags)
        .and_then(|it| it.query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0)));
    match verdict {
        Ok(verdict) => verdict == "ok",
        // Its program has a collation or a function that we lack. Damage has other codes.
        Err(error) => error.sqlite_error_code() == Some(ErrorCode::Unknown),
    }
}

/// A database as of one moment, in a single file that has no name any more.
pub struct Duplicate {
    pub reader: Reader,
    /// That of the original, with the length of the copy.
    pub stat: Stat,
    /// False unless the caller has asked for the check.
    pub is_valid: bool,
}

/// One try at a copy.
pub struct Attempt<'a> {
    pub place: &'a Path,
    /// Where the copy is made, if that can be written.
    pub scratch: &'a Path,
    pub rest: Duration,
    /// How long to wait for a writer's lock.
    pub patience: Duration,
    pub checks: bool,
}

impl Attempt<'_> {
    pub fn run(&self) -> io::Result<Duplicate> {
        // A missing folder must not pass for a database that has vanished.
        let folder = new_folder(self.scratch).map_err(io::Error::other)?;
        let target = folder.path().join("copy");
        let mut stat = Stat::at(self.place)?;
        // A closed database comes back byte for byte, which SQLite's copy would not give.
        let is_exact = !has_log(self.place) && self.copy_at_rest(&target)? == Some(Logs::None);
        let target = if is_exact {
            target
        } else {
            let joined = folder.path().join("joined");
            self.copy_in_use(&joined)?;
            joined
        };
        let is_valid = self.checks && is_valid(&target);
        let reader = Reader::open(&target)?;
        stat.len = reader.opened.len;
        Ok(Duplicate {
            reader,
            stat,
            is_valid,
        })
    }

    fn copy_in_use(&self, target: &Path) -> io::Result<()> {
        let Err(refusal) = self.back_up(self.place, OpenFlags::SQLITE_OPEN_READ_ONLY, target)
        else {
            return Ok(());
        };
        // Browsers never release their lock, and only a writer can recover a journal after a crash.
        let own = paths::with_suffix(target, ".parts");
        if self.copy_at_rest(&own)?.is_none() {
            return Err(refusal);
        }
        self.back_up(&own, OpenFlags::SQLITE_OPEN_READ_WRITE, target)
    }

    fn back_up(&self, source: &Path, access: OpenFlags, target: &Path) -> io::Result<()> {
        // An earlier try may have left a part.
        File::create(target)?;
        let copy = || -> rusqlite::Result<StepResult> {
            let from = Connection::open_with_flags(source, access)?;
            from.busy_timeout(self.patience)?;
            let mut to = Connection::open(target)?;
            to.execute_batch("PRAGMA synchronous = OFF")?;
            // In several steps, each write of another program would begin the copy anew.
            Backup::new(&from, &mut to)?.step(-1)
        };
        let why = match copy() {
            Ok(StepResult::Done) => return Ok(()),
            Ok(_) => "its program keeps it locked".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(io::Error::other(format!(
            "SQLite cannot copy this database ({why})"
        )))
    }

    /// Copies the bytes of all parts. `None` unless they have rested, and do so throughout.
    fn copy_at_rest(&self, target: &Path) -> io::Result<Option<Logs>> {
        let before = parts(self.place);
        let is_recent = |stat: &Stat| !remaining_rest(stat, self.rest).is_zero();
        if before[0].is_none() || before.iter().flatten().any(is_recent) {
            return Ok(None);
        }
        let mut copied = Ok(());
        for (suffix, _) in PARTS.iter().zip(before).filter(|it| it.1.is_some()) {
            let [from, to] = [self.place, target].map(|it| paths::with_suffix(it, suffix));
            copied = copied.and_then(|()| copy_bytes(&from, &to));
        }
        // A log that has vanished meanwhile is no error.
        if parts(self.place) != before {
            return Ok(None);
        }
        let has_logs = before[1..].iter().any(Option::is_some);
        copied.map(|()| Some(if has_logs { Logs::Copied } else { Logs::None }))
    }
}

#[derive(PartialEq, Eq)]
enum Logs {
    None,
    Copied,
}

fn copy_bytes(from: &Path, to: &Path) -> io::Result<()> {
    io::copy(&mut Reader::open(from)?.file, &mut File::create(to)?).map(drop)
}

/// The folder for temporary files may be in memory, so it is the second choice.
fn new_folder(scratch: &Path) -> io::Result<TempDir> {
    for entry in fs::read_dir(scratch).into_iter().flatten().flatten() {
        let modified = entry.metadata().and_then(|about| about.modified());
        let is_old = modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > ABANDONED));
        let name = entry.file_name();
        if is_old && name.as_bytes().starts_with(COPY_PREFIX.as_bytes()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    let mut builder = tempfile::Builder::new();
    builder.prefix(COPY_PREFIX);
    builder.permissions(fs::Permissions::from_mode(0o700));
    fs::create_dir_all(scratch)
        .and_then(|()| builder.tempdir_in(scratch))
        .or_else(|_| builder.tempdir())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_rows(place: &Path, pragmas: &str) -> Connection {
        let database = Connection::open(place).unwrap();
        database.execute_batch(pragmas).unwrap();
        let fill = "CREATE TABLE t(a); INSERT INTO t VALUES (zeroblob(9000)), (2), (3)";
        database.execute_batch(fill).unwrap();
        database
    }

    /// Writes the copy of a database beside it.
    fn copied(place: &Path) -> std::path::PathBuf {
        let attempt = Attempt {
            place,
            scratch: place.parent().unwrap(),
            rest: Duration::ZERO,
            patience: Duration::ZERO,
            checks: true,
        };
        let copy = attempt.run().unwrap();
        assert!(copy.is_valid);
        let target = place.with_extension("copy");
        fs::write(&target, copy.reader.read_all().unwrap()).unwrap();
        target
    }

    #[test]
    fn the_copy_of_an_open_database_has_the_rows_of_its_log_even_under_a_lasting_lock() {
        for locking in ["NORMAL", "EXCLUSIVE"] {
            let folder = tempfile::tempdir().unwrap();
            let place = folder.path().join("a?b#%.db");
            let pragmas = format!("PRAGMA locking_mode = {locking}; PRAGMA journal_mode = WAL");
            let _open = with_rows(&place, &pragmas);
            assert!(has_log(&place));
            let copy = Connection::open(copied(&place)).unwrap();
            let rows = copy.query_row("SELECT count(*) FROM t", [], |row| row.get::<_, i64>(0));
            assert_eq!(rows.unwrap(), 3, "{locking}");
        }
    }

    #[test]
    fn a_closed_database_keeps_its_bytes_and_an_encrypted_one_is_not_valid() {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().join("a?b#%.db");
        drop(with_rows(&place, "PRAGMA journal_mode = WAL"));
        let mut bytes = fs::read(&place).unwrap();
        assert!(fs::read(copied(&place)).unwrap() == bytes);
        assert!(is_valid(&place));
        assert_eq!(folder.path().read_dir().unwrap().count(), 2);
        for spared in [4096, 100] {
            bytes[spared..].fill(0xa7);
            fs::write(&place, &bytes).unwrap();
            assert!(!is_valid(&place), "{spared}");
        }
    }
}
