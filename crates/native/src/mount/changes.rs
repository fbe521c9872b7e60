//! Reads the top layer: what a task has written, and whether that may return.
//! specs/protocol/sent.md §4.
//!
//! The overlay also copies a file there that was only opened for writing, as SQLite does. So a file
//! counts as changed only if its content is.

use super::{Mount, is_among};
use crate::{
    files::{self, Entry},
    folder::TaskFolder,
    outputs::{Written, refused},
    process::PIECE_BYTES,
    sent::Kind,
    task::{FAILED, Fault, Flags},
};
use rustix::fs::FileType;
use std::{
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// Marks a folder that hides the lower ones of its name.
const OPAQUE: &str = "user.overlay.opaque";

impl Mount {
    /// What the task has written, by the paths under which its owner knows that. Without `flags`,
    /// the task has failed, so it does not matter what else it has changed.
    pub fn written(&self, folder: &TaskFolder, flags: Option<&Flags>) -> Result<Written, Fault> {
        let upper = folder.writable();
        let mut written = Written::new(upper.clone());
        let mut deleted = Vec::new();
        for (source, found) in files::list(&upper).map_err(refused)? {
            let place = source.to_string_lossy().into_owned();
            let path = self.way_back(&source);
            let is_named = is_among(&place, self.returns.iter().chain(&self.out));
            let is_cache =
                is_among(&place, &self.software) || place.split('/').any(|it| it == "__pycache__");
            let is_given = path
                .as_ref()
                .is_some_and(|path| folder.is_given(path, &found));
            if found.kind == FileType::CharacterDevice {
                deleted.push(place.clone());
            }
            let mut is_new = true;
            if !is_named && !is_given {
                is_new = !is_cache && !self.is_in_lower(&source)?;
                if let Some(flags) = flags.filter(|_| !is_cache) {
                    let refusal = match is_new {
                        true => (path.is_none() && !found.kind.is_dir()).then_some("wrote"),
                        false => self.change_at(&upper, &source, &found, flags)?,
                    };
                    if let Some(deed) = refusal {
                        written.refuse(unnamed(deed, &place, path.as_deref()));
                    }
                }
            }
            if let Some(path) = path.filter(|_| is_new && found.kind != FileType::CharacterDevice) {
                written.add(path, source, found);
            }
        }
        for place in self
            .returns
            .iter()
            .filter(|place| !is_among(place, &deleted))
        {
            if self.is_in_lower(place.as_ref())? {
                written.keep(&self.ways_back[place]);
            }
        }
        Ok(written)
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

    fn is_in_lower(&self, place: &Path) -> io::Result<bool> {
        let is_known = self
            .server
            .tree
            .lock()
            .known(&place.to_string_lossy())
            .is_some();
        Ok(is_known || self.in_trees(place)?.is_some())
    }

    /// What the task has done to something of its owner's, if anything.
    fn change_at(
        &self,
        upper: &Path,
        place: &Path,
        found: &Entry,
        flags: &Flags,
    ) -> Result<Option<&'static str>, Fault> {
        let (kind, len) = self.lower_at(place)?;
        let is_same = match (found.kind, kind) {
            (FileType::CharacterDevice, _) => return Ok(Some("deleted")),
            (FileType::Directory, Kind::Folder) => !is_opaque(upper, place),
            (FileType::RegularFile, Kind::File(_)) => {
                found.len == len && self.has_same_bytes(upper, place, flags)?
            }
            (FileType::Symlink, Kind::Link(Some(target))) => {
                files::read_link(upper, place)? == Path::new(&target)
            }
            _ => false,
        };
        Ok((!is_same).then_some("changed"))
    }

    /// The kind and the length of what the lower layers have at a place.
    fn lower_at(&self, place: &Path) -> io::Result<(Kind, u64)> {
        if let Some((tree, found)) = self.in_trees(place)? {
            let kind = match found.kind {
                FileType::Directory => Kind::Folder,
                FileType::Symlink => Kind::Link(files::read_link(tree, place)?.into_string().ok()),
                _ => Kind::File(None),
            };
            return Ok((kind, found.len));
        }
        let tree = self.server.tree.lock();
        let node = tree
            .known(&place.to_string_lossy())
            .and_then(|node| tree.node(node));
        let found = &node.ok_or(io::ErrorKind::NotFound)?.found;
        Ok((found.kind.clone(), found.len))
    }

    /// For two files of the same length.
    fn has_same_bytes(&self, upper: &Path, place: &Path, flags: &Flags) -> Result<bool, Fault> {
        let mut copy = files::open(upper, place).map_err(refused)?;
        let original = self
            .in_trees(place)?
            .map(|(tree, _)| files::open(tree, place));
        let original = original.transpose()?;
        let mut tree = self.server.tree.lock();
        let node = tree.known(&place.to_string_lossy());
        let mut buffer = vec![0; PIECE_BYTES];
        let mut offset = 0;
        while let len @ 1.. = copy.read(&mut buffer)? {
            let mut bytes = vec![0; len];
            match (&original, node) {
                (Some(file), _) => file.read_exact_at(&mut bytes, offset)?,
                (None, Some(node)) => bytes = tree.read(node, offset, len, flags)?,
                (None, None) => return Ok(false),
            }
            if bytes != buffer[..len] {
                return Ok(false);
            }
            offset += len as u64;
        }
        Ok(true)
    }
}

fn is_opaque(upper: &Path, place: &Path) -> bool {
    let mut value = [0];
    let folder = files::open_below(upper, place);
    folder.is_ok_and(|folder| rustix::fs::fgetxattr(folder, OPAQUE, &mut value).is_ok())
        && value == *b"y"
}

/// `path` leads from the working folder to the place.
fn unnamed(deed: &str, place: &str, path: Option<&Path>) -> Fault {
    let remedy = match path {
        _ if deed == "deleted" => "let it keep the file, or work on a copy".into(),
        Some(path) => format!(
            "add `--return {}`, or let it work on a copy",
            path.display()
        ),
        None => "only paths below the working folder can return; let it write there".into(),
    };
    let why = format!(
        "the task {deed} {:?}, which would be lost: {remedy}",
        format!("/{place}")
    );
    Fault::Task(FAILED, why)
}
