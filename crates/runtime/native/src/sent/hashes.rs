//! Remembers the hashes of the files that this device sends, so that each is read only once.

use parking_lot::{Mutex, MutexGuard};
use pocketmesh_blobs::HashTrees;
use pocketmesh_types::{BlobId, Output};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io::{self, Read, Seek, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Beyond this number, all are forgotten. They take some 40 MiB then.
const KNOWN_MAX: usize = 300_000;
/// The hashes of smaller files are not worth a line on the disk.
const SAVED_BYTES_MIN: u64 = 1 << 20;
/// For so long, a file can change again and keep its times, because their clock is coarse.
pub const SETTLED_AFTER_MS: i64 = 2_000;
/// How programs and libraries begin: in ELF, and in Mach-O.
const PROGRAMS: [&[u8; 4]; 2] = [b"\x7fELF", b"\xcf\xfa\xed\xfe"];

/// What changes whenever a file does: its device, inode, length, and both of its times.
type Stamp = (u64, u64, u64, [i64; 4]);

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Hashed {
    pub id: BlobId,
    /// Whether it holds machine code.
    pub is_program: bool,
}

pub struct Hashes {
    /// What it takes to send a part of a large file so that it can be verified alone.
    pub trees: HashTrees,
    /// One line of JSON for each large file. A lost or torn one only costs time.
    path: PathBuf,
    /// `None` until that has been read.
    known: Mutex<Option<BTreeMap<Stamp, Hashed>>>,
}

impl Hashes {
    pub fn new(folder: &Path) -> Self {
        Self {
            trees: HashTrees::new(folder.join("hash-trees")),
            path: folder.join("hashes"),
            known: Mutex::default(),
        }
    }

    /// The hash of the file with these attributes. Fails if it changes meanwhile.
    pub fn of(&self, path: &Path, about: &Metadata) -> io::Result<Hashed> {
        let stamp = stamp_of(about);
        let known = self.known().get(&stamp).copied();
        let len = about.len();
        if let Some(hashed) = known.filter(|it| self.trees.renew(Output { id: it.id, len })) {
            return Ok(hashed);
        }
        let changed_ms = about.ctime() * 1000 + about.ctime_nsec() / 1_000_000;
        let is_settled = pocketmesh_io::now().0.cast_signed() - changed_ms > SETTLED_AFTER_MS;
        let mut file = File::open(path)?;
        let mut start = Vec::new();
        (&file).take(4).read_to_end(&mut start)?;
        file.rewind()?;
        let hashed = Hashed {
            id: self.trees.hash(&mut file)?.id,
            is_program: PROGRAMS.iter().any(|magic| start == magic[..]),
        };
        let after = file.metadata()?;
        if (after.len(), after.modified()?) != (about.len(), about.modified()?) {
            return Err(io::Error::other(
                "it is being written; wait until it is complete",
            ));
        }
        if is_settled {
            self.remember(stamp, hashed);
        }
        Ok(hashed)
    }

    fn remember(&self, stamp: Stamp, hashed: Hashed) {
        let mut known = self.known();
        if known.len() >= KNOWN_MAX {
            known.clear();
            let _ = fs::remove_file(&self.path);
        }
        known.insert(stamp, hashed);
        if stamp.2 >= SAVED_BYTES_MIN
            && let Ok(line) = serde_json::to_string(&(stamp, hashed))
            && let Ok(mut file) = File::options().append(true).create(true).open(&self.path)
        {
            let _ = write!(file, "\n{line}");
        }
    }

    fn known(&self) -> parking_lot::MappedMutexGuard<'_, BTreeMap<Stamp, Hashed>> {
        MutexGuard::map(self.known.lock(), |known| {
            known.get_or_insert_with(|| {
                let saved = fs::read_to_string(&self.path).unwrap_or_default();
                saved
                    .lines()
                    .flat_map(serde_json::from_str::<(Stamp, Hashed)>)
                    .collect()
            })
        })
    }
}

fn stamp_of(about: &Metadata) -> Stamp {
    let times = [
        about.mtime(),
        about.mtime_nsec(),
        about.ctime(),
        about.ctime_nsec(),
    ];
    (about.dev(), about.ino(), about.len(), times)
}
