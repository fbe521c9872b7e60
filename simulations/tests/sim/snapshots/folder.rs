//! A home folder, and what people, accidents and attackers do to it.

use super::copy::PlainCopy;
use pocketmesh_sim::rng::SimRng;
use std::{
    ffi::OsStr,
    fs::{self, File, Permissions},
    os::unix::{
        ffi::OsStrExt,
        fs::{PermissionsExt, symlink},
    },
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// Some sort around the slash, some are no UTF-8, and one looks like the escape of such a name.
const NAMES: [&[u8]; 14] = [
    b"a",
    b"A",
    b"a.txt",
    b"a0",
    b"a-wal",
    b"007",
    b".hidden",
    b" two\nlines ",
    b"-*?[\\\"%2F",
    b"caf\xe9",
    "caf\u{f7e9}".as_bytes(),
    "caf\u{e9}".as_bytes(),
    "cafe\u{301}".as_bytes(),
    &[b'n'; 255],
];
/// Compaction leaves smaller packs alone.
const VIDEO_BYTES: usize = 270 << 10;

#[derive(Debug, Clone, Copy)]
pub enum Change {
    Create,
    Edit,
    /// An edit that keeps length and time.
    Tamper,
    /// An edit with an earlier time.
    Backdate,
    Chmod,
    Delete,
    Move,
    Symlink,
    HardLink,
    /// A file becomes a folder, or the reverse.
    Transform,
    Ransomware,
    /// A file or folder becomes unreadable or read-only, or is freed again.
    ToggleLock,
    /// The disk leaves an empty mount point, or returns.
    ToggleDisk,
    /// A large file comes or goes.
    ToggleVideo,
}

pub struct Folder {
    pub home: PathBuf,
    rng: SimRng,
    /// The time of the last edit.
    time: SystemTime,
    /// A place, and the mode that it has between changes.
    lock: Option<(PathBuf, u32)>,
}

fn chmod(place: &Path, mode: u32) {
    if place.symlink_metadata().is_ok_and(|it| !it.is_symlink()) {
        fs::set_permissions(place, Permissions::from_mode(mode)).unwrap();
    }
}

fn is_folder(place: &Path) -> bool {
    place.symlink_metadata().is_ok_and(|it| it.is_dir())
}

fn is_file(place: &Path) -> bool {
    place.symlink_metadata().is_ok_and(|it| it.is_file())
}

/// Removes whatever is there, with any modes.
pub fn remove(place: &Path) {
    if is_folder(place) {
        chmod(place, 0o700);
        for entry in fs::read_dir(place).unwrap() {
            remove(&entry.unwrap().path());
        }
        fs::remove_dir(place).unwrap();
    } else if place.symlink_metadata().is_ok() {
        fs::remove_file(place).unwrap();
    }
}

/// Leaves each partial file with its length and other bytes. Returns whether there was any.
pub fn cut_power(target: &Path) -> bool {
    let copy = PlainCopy::of(target);
    let parts = copy
        .files()
        .filter(|it| it.0.extension().is_some_and(|it| it == "part"));
    // The list of folders is synced.
    let parts = Vec::from_iter(parts.filter(|it| !it.0.ends_with(".pocketmesh-folders.part")));
    for (path, bytes) in &parts {
        let place = target.join(path);
        fs::remove_file(&place).unwrap();
        fs::write(place, vec![b'?'; bytes.len() / 2]).unwrap();
    }
    !parts.is_empty()
}

impl Folder {
    pub fn new(seed: u64, home: PathBuf) -> Self {
        let mut folder = Self {
            home,
            rng: SimRng::new(seed, "folder"),
            time: SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000),
            lock: None,
        };
        for inside in ["docs", "docs/tax", "docs/tax/old", "disk"] {
            let place = folder.home.join(inside);
            fs::create_dir_all(&place).unwrap();
            for name in ["a", "b", "c"] {
                folder.edit(&place.join(name));
            }
        }
        folder
    }

    pub fn change(&mut self, change: Change) {
        if let Some((place, _)) = &self.lock {
            chmod(place, 0o700);
        }
        self.apply(change);
        if let Some((place, mode)) = &self.lock {
            chmod(place, *mode);
        }
    }

    /// Puts a restored folder in the place of `docs`.
    pub fn replace_docs(&mut self, restored: &Path) {
        let docs = self.home.join("docs");
        remove(&docs);
        fs::rename(restored, docs).unwrap();
        self.lock = None;
        for place in self.places() {
            if place.metadata().is_ok_and(|it| it.permissions().readonly()) {
                chmod(&place, 0o700);
            }
        }
    }

    /// `None` if the folder has nothing to which the change applies.
    fn apply(&mut self, change: Change) -> Option<()> {
        let file = self.pick(is_file);
        let any = self.pick(|it| !it.ends_with("docs"));
        let name = OsStr::from_bytes(NAMES[self.rng.index(NAMES.len())]);
        let new = Some(self.pick(is_folder)?.join(name));
        let new = new.filter(|it| it.symlink_metadata().is_err());
        match change {
            Change::Create => self.edit(&new?),
            Change::Edit => self.edit(&file?),
            Change::Tamper => self.scramble(&file?, Duration::ZERO),
            Change::Backdate => self.scramble(&file?, Duration::from_secs(1_000_000)),
            Change::Chmod => chmod(&any?, [0o700, 0o751, 0o1777][self.rng.index(3)]),
            Change::Delete => remove(&any?),
            // A folder cannot move into itself.
            Change::Move => fs::rename(any?, new?).ok()?,
            Change::Symlink => {
                let place = if self.rng.chance(0.3) { any? } else { new? };
                remove(&place);
                self.lock.take_if(|(it, _)| it.starts_with(&place));
                symlink(["a", "tax", ".", "no/where"][self.rng.index(4)], place).unwrap();
            }
            Change::HardLink => fs::hard_link(file?, new?).unwrap(),
            Change::Transform => self.transform(&any?),
            Change::Ransomware => self.encrypt(),
            Change::ToggleLock if self.lock.is_some() => self.lock = None,
            Change::ToggleLock => self.lock = Some((any?, [0, 0, 0o555][self.rng.index(3)])),
            Change::ToggleDisk => self.toggle_disk(),
            Change::ToggleVideo => match self.home.join("video") {
                video if video.exists() => remove(&video),
                video => self.write(&video, VIDEO_BYTES, self.time),
            },
        }
        Some(())
    }

    /// `docs` and all in it.
    fn places(&self) -> Vec<PathBuf> {
        let docs = self.home.join("docs");
        let paths = PlainCopy::of(&docs).nodes.into_keys();
        paths.map(|path| docs.join(path)).collect()
    }

    fn pick(&mut self, fits: fn(&Path) -> bool) -> Option<PathBuf> {
        let mut places = self.places();
        places.retain(|it| fits(it));
        (!places.is_empty()).then(|| places.swap_remove(self.rng.index(places.len())))
    }

    fn write(&mut self, place: &Path, len: usize, time: SystemTime) {
        // Zeros become holes, and few letters compress.
        let mask = [0, 0x03, 0x03, 0xff, 0xff, 0xff][self.rng.index(6)];
        let bytes = Vec::from_iter((0..len).map(|_| self.rng.bits() as u8 & mask));
        fs::write(place, bytes).unwrap();
        File::open(place).unwrap().set_modified(time).unwrap();
    }

    fn edit(&mut self, place: &Path) {
        self.time += Duration::from_nanos(self.rng.below(1 << 40));
        let len = [0, 1, 40, 40, 300, 300, 2000, 9000][self.rng.index(8)];
        self.write(place, len, self.time);
    }

    fn scramble(&mut self, place: &Path, earlier: Duration) {
        let about = place.metadata().unwrap();
        self.write(
            place,
            about.len() as usize,
            about.modified().unwrap() - earlier,
        );
    }

    fn transform(&mut self, place: &Path) {
        let was_folder = is_folder(place);
        remove(place);
        if was_folder {
            return self.edit(place);
        }
        fs::create_dir(place).unwrap();
        if self.rng.chance(0.7) {
            self.edit(&place.join("a"));
        }
    }

    fn encrypt(&mut self) {
        let renames = self.rng.chance(0.5);
        let mut places = self.places();
        places.extend(["disk/a", "disk/b", "disk/c"].map(|it| self.home.join(it)));
        for place in places.into_iter().filter(|it| is_file(it)) {
            self.write(&place, 500, self.time);
            if renames {
                let name = format!("{:x}.locked", self.rng.bits());
                fs::rename(&place, place.with_file_name(name)).unwrap();
            }
        }
    }

    fn toggle_disk(&self) {
        let mount = self.home.join("disk");
        let drawer = self.home.with_file_name("drawer");
        if drawer.exists() {
            fs::rename(drawer, mount).unwrap();
        } else {
            fs::rename(&mount, drawer).unwrap();
            fs::create_dir(mount).unwrap();
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        remove(&self.home);
    }
}
