//! Reads the top layer: what a task has written and removed, and whether that may return.
//! specs/protocol/sent.md §4.
//!
//! The overlay also copies a file there that was only opened for writing, as SQLite does. So a file
//! counts as changed only if its content or its mode is.

use super::{Mount, is_among, tree::NodeId};
use crate::{
    checkpoints,
    files::{self, Entry, Listing},
    folder::TaskFolder,
    outputs::{Seen, Written, refused},
    process::PIECE_BYTES,
    sent::{Found, Kind},
    task::{FAILED, Fault, Flags},
};
use rustix::fs::FileType;
use std::{
    collections::BTreeMap,
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// Marks a folder that hides the lower ones of its name.
const OPAQUE: &str = "user.overlay.opaque";
/// The kind of entry that the overlay leaves in the place of a removed one.
const WHITEOUT: FileType = FileType::CharacterDevice;

/// What a task has found at a place.
enum Lower<'a> {
    /// In this tree of the files that have travelled ahead.
    Ahead(&'a Path, Entry),
    Served(NodeId, Found),
}

impl Mount {
    /// What the task has written, by the paths under which its owner knows that. Without `flags`,
    /// the task has failed, so it does not matter what else it has changed.
    pub fn written(&self, folder: &TaskFolder, flags: Option<&Flags>) -> Result<Written, Fault> {
        let upper = folder.writable();
        let listing = files::list(&upper).map_err(refused)?;
        let mut written = Written::new(upper.clone());
        if let Some(flags) = flags {
            for cover in covers(&upper, &listing) {
                if !self.is_given(folder, cover, &listing[cover]) {
                    self.add_removed(cover, &listing, &mut written, flags)?;
                }
            }
        }
        for (source, found) in listing.into_iter().filter(|(_, it)| it.kind != WHITEOUT) {
            let place = source.to_string_lossy().into_owned();
            let path = self.way_back(&source);
            let is_named = is_among(&place, self.returns.iter().chain(&self.out));
            let may_change = is_named || self.is_given(folder, &source, &found);
            if !may_change && self.is_cache(&place) {
                continue;
            }
            match (self.lower_at(&source)?, path, flags) {
                (Some(lower), Some(path), _) if may_change => {
                    let mode_before = lower.is_like(&found).then(|| lower.mode());
                    written.add(path, source, found, mode_before);
                }
                (None, Some(path), _) => written.add(path, source, found, None),
                (Some(lower), path, Some(flags)) => {
                    if let Some(deed) = self.change_at(&upper, &source, &found, &lower, flags)? {
                        written.refuse(unnamed(deed, &source, path.as_deref()));
                    }
                }
                (None, None, Some(_)) if !found.kind.is_dir() => {
                    written.refuse(unnamed("wrote", &source, None));
                }
                _ => {}
            }
        }
        for place in &self.returns {
            let lower = self.lower_at(place.as_ref())?;
            if lower.is_some_and(|lower| !lower.is_withheld()) {
                written.keep(&self.ways_back[place]);
            }
        }
        Ok(written)
    }

    /// Notes what has gone at and below an entry that hides the lower layers.
    fn add_removed(
        &self,
        cover: &Path,
        listing: &Listing,
        written: &mut Written,
        flags: &Flags,
    ) -> Result<(), Fault> {
        for (source, lower) in self.lower_within(cover, flags)? {
            let place = source.to_string_lossy();
            let is_replaced = listing.get(&source).is_some_and(|found| {
                found.kind != WHITEOUT && found.kind.is_dir() == lower.kind().is_dir()
            });
            if is_replaced || self.out.as_deref() == Some(&place) {
                continue;
            }
            match self.way_back(&source) {
                Some(path) if is_among(&place, &self.returns) => {
                    written.remove(&path, lower.seen(&source)?);
                }
                _ if self.is_cache(&place) => {}
                _ => written.refuse(unnamed("deleted", &source, self.way_back(cover).as_deref())),
            }
        }
        Ok(())
    }

    /// The path from the working folder to a place. It may lead through a link to a returned path.
    fn way_back(&self, place: &Path) -> Option<PathBuf> {
        let by_link = place.ancestors().find_map(|above| {
            let named = Path::new(self.ways_back.get(above.to_str()?)?);
            Some(
                named
                    .iter()
                    .chain(place.strip_prefix(above).ok()?)
                    .collect(),
            )
        });
        let direct = place.strip_prefix(&self.working).ok();
        by_link.or(direct.filter(|path| !path.is_empty()).map(Into::into))
    }

    fn is_given(&self, folder: &TaskFolder, place: &Path, found: &Entry) -> bool {
        let path = self.way_back(place);
        path.is_some_and(|path| folder.is_given(&path, found))
    }

    fn is_cache(&self, place: &str) -> bool {
        is_among(place, &self.software) || place.split('/').any(|name| name == "__pycache__")
    }

    /// What the task has done to something of its owner's, if anything.
    fn change_at(
        &self,
        upper: &Path,
        place: &Path,
        found: &Entry,
        lower: &Lower<'_>,
        flags: &Flags,
    ) -> Result<Option<&'static str>, Fault> {
        // The daemon has made these folders, with modes of its own.
        let checkpoint = Path::new(&self.working).join(checkpoints::FOLDER);
        let is_prepared = checkpoint.starts_with(place) || place.starts_with(&checkpoint);
        let is_same = match found.kind {
            _ if !lower.is_like(found) => false,
            FileType::Directory if is_prepared => return Ok(None),
            FileType::Directory => true,
            FileType::Symlink => {
                let target = files::read_link(upper, place)?.into_string().ok();
                let is_same = Some(lower.seen(place)?) == target.map(Seen::Link);
                return Ok((!is_same).then_some("changed"));
            }
            _ => found.len == lower.len() && self.has_same_bytes(upper, place, lower, flags)?,
        };
        if !is_same {
            return Ok(Some("changed"));
        }
        Ok((found.permissions() != lower.mode()).then_some("changed the mode of"))
    }

    /// What the lower layers have at a place, if the task has come across it.
    fn lower_at(&self, place: &Path) -> io::Result<Option<Lower<'_>>> {
        if let Some((tree, found)) = self.in_trees(place)? {
            return Ok(Some(Lower::Ahead(tree, found)));
        }
        let tree = self.server.tree.lock();
        let id = tree.known(&place.to_string_lossy());
        Ok(id.and_then(|id| Some(Lower::Served(id, tree.node(id)?.found.clone()))))
    }

    /// All that they have at and below a place. A task can remove only a folder that it has emptied,
    /// so their owner is not asked again.
    fn lower_within(
        &self,
        place: &Path,
        flags: &Flags,
    ) -> Result<BTreeMap<PathBuf, Lower<'_>>, Fault> {
        let mut within = BTreeMap::new();
        for tree in self.trees.iter().map(|tree| tree.path()) {
            let Some(found) = files::stat(tree, place)? else {
                continue;
            };
            let below = files::list(&tree.join(place)).map_err(refused)?;
            let below = below.into_iter().map(|(path, it)| (place.join(path), it));
            for (place, found) in below.chain([(place.into(), found)]) {
                within.entry(place).or_insert(Lower::Ahead(tree, found));
            }
        }
        let mut tree = self.server.tree.lock();
        let top = tree.known(&place.to_string_lossy());
        let mut pending = Vec::from_iter(top.map(|id| (place.to_owned(), id)));
        while let Some((place, id)) = pending.pop() {
            let found = tree.node(id).expect("the tree has named it").found.clone();
            if found.kind == Kind::Folder {
                let children = tree.children(id, flags)?;
                pending.extend(children.iter().map(|(name, id)| (place.join(name), *id)));
            }
            within.entry(place).or_insert(Lower::Served(id, found));
        }
        Ok(within)
    }

    /// For two files of the same length.
    fn has_same_bytes(
        &self,
        upper: &Path,
        place: &Path,
        lower: &Lower<'_>,
        flags: &Flags,
    ) -> Result<bool, Fault> {
        let mut copy = files::open(upper, place).map_err(refused)?;
        let mut buffer = vec![0; PIECE_BYTES];
        let mut offset = 0;
        while let len @ 1.. = copy.read(&mut buffer)? {
            let mut bytes = vec![0; len];
            match lower {
                Lower::Ahead(tree, _) => {
                    files::open(tree, place)?.read_exact_at(&mut bytes, offset)?;
                }
                Lower::Served(id, _) => {
                    bytes = self.server.tree.lock().read(*id, offset, len, flags)?;
                }
            }
            if bytes != buffer[..len] {
                return Ok(false);
            }
            offset += len as u64;
        }
        Ok(true)
    }
}

impl Lower<'_> {
    fn kind(&self) -> FileType {
        match self {
            Self::Ahead(_, found) => found.kind,
            Self::Served(_, found) => match found.kind {
                Kind::Folder => FileType::Directory,
                Kind::File(_) => FileType::RegularFile,
                Kind::Link(_) => FileType::Symlink,
            },
        }
    }

    fn is_like(&self, other: &Entry) -> bool {
        self.kind() == other.kind
    }

    fn len(&self) -> u64 {
        match self {
            Self::Ahead(_, found) => found.len,
            Self::Served(_, found) => found.len,
        }
    }

    fn mode(&self) -> u32 {
        match self {
            Self::Ahead(_, found) => found.permissions(),
            Self::Served(_, found) => found.mode & files::PERMISSIONS,
        }
    }

    /// Whether the task has got only its name, its length and its time.
    fn is_withheld(&self) -> bool {
        matches!(self, Self::Served(_, found) if found.kind == Kind::File(None))
    }

    fn seen(&self, place: &Path) -> io::Result<Seen> {
        Ok(match self {
            Self::Ahead(tree, found) => match found.kind {
                FileType::Directory => Seen::Folder,
                FileType::Symlink => {
                    Seen::Link(files::read_link(tree, place)?.display().to_string())
                }
                _ => Seen::Content(files::content(tree, place)?),
            },
            Self::Served(_, found) => match &found.kind {
                Kind::Folder => Seen::Folder,
                Kind::Link(Some(target)) => Seen::Link(target.clone()),
                Kind::File(_) | Kind::Link(None) => Seen::Stamp {
                    len: found.len,
                    modified: found.modified,
                },
            },
        })
    }
}

/// The outermost entries of the top layer that hide whatever is at and below their places.
fn covers<'a>(upper: &Path, listing: &'a Listing) -> Vec<&'a Path> {
    let mut covers: Vec<&Path> = Vec::new();
    for (place, found) in listing {
        let is_covered = covers.last().is_some_and(|last| place.starts_with(last));
        if !is_covered && (!found.kind.is_dir() || is_opaque(upper, place)) {
            covers.push(place);
        }
    }
    covers
}

fn is_opaque(upper: &Path, place: &Path) -> bool {
    let mut value = [0];
    let folder = files::open_below(upper, place);
    folder.is_ok_and(|folder| rustix::fs::fgetxattr(folder, OPAQUE, &mut value).is_ok())
        && value == *b"y"
}

/// With `path` among the returned ones, the deed would reach the owner.
fn unnamed(deed: &str, place: &Path, path: Option<&Path>) -> Fault {
    let remedy = match path {
        Some(path) => format!(
            "add `--return {}`, or let it work on a copy",
            path.display()
        ),
        None => "only paths below the working folder can return; let it work there".into(),
    };
    let place = Path::new("/").join(place);
    let why = format!("the task {deed} {place:?}, and that change would be lost: {remedy}");
    Fault::Task(FAILED, why)
}
