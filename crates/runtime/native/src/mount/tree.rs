//! The lowest layer of a task's folders: what it shows, and what the task has sought there in vain.
//! specs/protocol/sent.md §2.
//!
//! A folder gets its entries when it is first used, and keeps them for the whole task.

use super::imports::Notice;
use crate::{
    confinement::view,
    sent::{Found, Kind, Listed, Sought, Source, layout},
    task::{FAILED, Fault, Flags},
};
use pocketmesh_inputs::walk::is_hidden;
use pocketmesh_types::{Folder, folder::Entry};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

/// The memory for the entries of one task: about a million with usual names.
const BYTES_MAX: usize = 256 << 20;
/// What is sought goes to the owner in one question. With the longest paths, that still fits.
const SOUGHT_MAX: usize = 1024;

/// The position of a node. The root is the first.
pub type NodeId = usize;

/// What the job says of a place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// A higher layer has all that is there.
    Ahead,
    /// A mount of this device's own file or folder covers it.
    InPlace {
        is_folder: bool,
    },
    OnDemand,
    /// The task is to write it, or has brought it along.
    Own,
    /// The same for a folder that exists, but shows in a listing only once it is used.
    Unlisted,
}

/// Where a folder's entries come from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Zone {
    /// The owner may have more than the job names.
    Unsent,
    /// What is absent here is absent for the owner too, or is the task's to write.
    Complete,
    OnDemand,
}

pub struct Node {
    pub place: String,
    pub found: Found,
    zone: Zone,
    pub is_listed: bool,
    /// Sorted by name.
    children: Option<Arc<[(String, NodeId)]>>,
}

pub struct Tree {
    nodes: Vec<Node>,
    /// The memory that those take.
    bytes: usize,
    layout: Arc<Folder>,
    marks: BTreeMap<String, Mark>,
    /// Whether lookups outside of the sent folders count.
    is_watched: bool,
    /// The paths at which the cell shows this tree.
    roots: BTreeSet<PathBuf>,
    source: Option<Source>,
    sought: BTreeSet<Sought>,
    /// For each folder, how many of the next listings serve imports.
    imports: BTreeMap<NodeId, usize>,
    fault: Option<Fault>,
}

impl Tree {
    pub fn new(
        layout: &Arc<Folder>,
        marks: BTreeMap<String, Mark>,
        is_watched: bool,
        source: Option<Source>,
    ) -> Self {
        let root = Node {
            place: String::new(),
            found: made(Kind::Folder),
            zone: Zone::Unsent,
            is_listed: true,
            children: None,
        };
        Self {
            nodes: vec![root],
            bytes: 0,
            layout: Arc::clone(layout),
            marks,
            is_watched,
            roots: BTreeSet::new(),
            source,
            sought: BTreeSet::new(),
            imports: BTreeMap::new(),
            fault: None,
        }
    }

    pub fn set_roots(&mut self, roots: BTreeSet<PathBuf>) {
        self.roots = roots;
    }

    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(id)
    }

    /// The node at a place, if the task has come across it.
    pub fn known(&self, place: &str) -> Option<NodeId> {
        let mut names = place.split('/');
        names.try_fold(0, |folder, name| {
            child_of(self.nodes[folder].children.as_ref()?, name)
        })
    }

    pub fn look_up(
        &mut self,
        folder: NodeId,
        name: &str,
        flags: &Flags,
    ) -> Result<Option<NodeId>, Fault> {
        let child = child_of(&self.children(folder, flags)?, name);
        if child.is_some() || self.nodes[folder].zone != Zone::Unsent {
            return Ok(child);
        }
        match Notice::of(name) {
            // Python makes its bytecode anew.
            None if name == "__pycache__" => {}
            None => self.note_lookup(folder, name, flags)?,
            Some(Notice::Import) => *self.imports.entry(folder).or_default() += 1,
            Some(Notice::Listing) => self.note_listing(folder, flags)?,
            Some(Notice::Module(module)) => {
                for file in [format!("{module}.py"), format!("{module}/__init__.py")] {
                    self.note_lookup(folder, &file, flags)?;
                }
            }
        }
        Ok(None)
    }

    /// The entries of a folder that the task lists.
    pub fn list(
        &mut self,
        folder: NodeId,
        flags: &Flags,
    ) -> Result<Arc<[(String, NodeId)]>, Fault> {
        let children = self.children(folder, flags)?;
        match self.imports.get_mut(&folder) {
            Some(announced @ 1..) => *announced -= 1,
            _ if self.nodes[folder].zone == Zone::Unsent => self.note_listing(folder, flags)?,
            _ => {}
        }
        Ok(children)
    }

    pub fn read(
        &mut self,
        file: NodeId,
        offset: u64,
        len: usize,
        flags: &Flags,
    ) -> Result<Vec<u8>, Fault> {
        let Node { place, found, .. } = &self.nodes[file];
        match (&found.kind, &mut self.source) {
            _ if found.len == 0 => Ok(Vec::new()),
            (Kind::File(Some(version)), Some(source)) => {
                let file = Listed {
                    place,
                    version: *version,
                    len: found.len,
                };
                source.read(file, offset, len, flags)
            }
            _ => Err(Fault::withheld(place)),
        }
    }

    pub fn read_link(&mut self, link: NodeId, flags: &Flags) -> Result<String, Fault> {
        let Node { place, found, .. } = &self.nodes[link];
        let Kind::Link(Some(target)) = found.kind.clone() else {
            return Err(Fault::withheld(place));
        };
        // No lookup reaches this tree if the link leads to where the cell has folders of its own.
        let place = place.clone();
        let end = layout::resolve(&place, |step| (step == place).then(|| target.clone()));
        if let Some(end) = end
            && let path = Path::new("/").join(&end)
            && view::is_scratch(&path)
            && !self.roots.iter().any(|root| path.starts_with(root))
        {
            self.note(
                Sought {
                    place: end,
                    seen: None,
                },
                flags,
            )?;
        }
        Ok(target)
    }

    /// Makes the run void. The first fault is its cause.
    pub fn fail(&mut self, fault: Fault) {
        self.fault.get_or_insert(fault);
    }

    pub fn take_fault(&mut self) -> Option<Fault> {
        self.fault.take()
    }

    /// Fails if the owner has any of what was sought since the last call.
    pub fn check_misses(&mut self, flags: &Flags) -> Result<(), Fault> {
        let sought = Vec::from_iter(std::mem::take(&mut self.sought));
        let source = self.source.as_ref().filter(|_| !sought.is_empty());
        let miss = source.map(|source| source.first_miss(sought, flags));
        let Some(Sought { place, seen }) = miss.transpose()?.flatten() else {
            return Ok(());
        };
        let path = format!("/{place}");
        let what = match seen {
            None => format!("looked for {path:?}, which was not sent"),
            Some(_) => format!("listed {path:?}, of which not all was sent"),
        };
        let whole = place.strip_suffix("/__init__.py").unwrap_or(&place);
        let to_send = self.hidden_folder_above(&place).unwrap_or(whole);
        Err(Fault::Task(
            FAILED,
            format!("the task {what}: add `--send /{to_send}`"),
        ))
    }

    /// Notes a path below a folder, unless it begins with a name that the task finds there.
    fn note_lookup(&mut self, folder: NodeId, path: &str, flags: &Flags) -> Result<(), Fault> {
        let name = path.split_once('/').map_or(path, |(name, _)| name);
        let is_shown = child_of(&self.children(folder, flags)?, name).is_some();
        let folder = &self.nodes[folder].place;
        if is_shown || self.marks.contains_key(&join(folder, name)) {
            return Ok(());
        }
        let place = join(folder, path);
        self.note(Sought { place, seen: None }, flags)
    }

    fn note_listing(&mut self, folder: NodeId, flags: &Flags) -> Result<(), Fault> {
        let children = self.children(folder, flags)?;
        let place = self.nodes[folder].place.clone();
        let mut seen = BTreeSet::from_iter(children.iter().map(|(name, _)| name.clone()));
        seen.extend(below(&self.marks, &place).map(|(name, ..)| name.to_owned()));
        let seen = Some(seen);
        self.note(Sought { place, seen }, flags)
    }

    /// The folder that a sent one has left out, such as `.git`. A program needs more than one file there.
    fn hidden_folder_above<'a>(&self, place: &'a str) -> Option<&'a str> {
        let is_sent = |above: &&str| {
            let node = self.known(above);
            node.is_some_and(|node| self.nodes[node].zone != Zone::Unsent)
        };
        let way = place.match_indices('/').map(|(end, _)| &place[..end]);
        way.skip_while(|above| !is_sent(above))
            .find(|above| !is_sent(above))
    }

    fn note(&mut self, sought: Sought, flags: &Flags) -> Result<(), Fault> {
        if self.is_watched {
            self.sought.insert(sought);
        }
        if self.sought.len() < SOUGHT_MAX {
            return Ok(());
        }
        self.check_misses(flags)
    }

    /// The entries of a folder, without counting as a listing.
    pub fn children(
        &mut self,
        folder: NodeId,
        flags: &Flags,
    ) -> Result<Arc<[(String, NodeId)]>, Fault> {
        if let Some(children) = &self.nodes[folder].children {
            return Ok(Arc::clone(children));
        }
        let place = self.nodes[folder].place.clone();
        let mut entries = BTreeMap::new();
        if let (Zone::OnDemand, Some(source)) = (self.nodes[folder].zone, &self.source) {
            match source.list(&place, flags)? {
                Some(listed) => entries = listed,
                None => self.nodes[folder].zone = Zone::Unsent,
            }
            entries.retain(|name, _| {
                !matches!(&**name, "" | "." | "..") && !name.contains(['/', '\0'])
            });
        }
        let folders = entries
            .iter()
            .filter(|(_, found)| found.kind == Kind::Folder);
        let of_owner = BTreeSet::from_iter(folders.map(|(name, _)| name.clone()));
        self.add_named(&place, &mut entries);
        let unlisted = below(&self.marks, &place).find(|(name, is_own, mark)| {
            *is_own && **mark == Mark::Unlisted && !entries.contains_key(*name)
        });
        let unlisted = unlisted.map(|(name, ..)| name.to_owned());
        entries.extend(unlisted.clone().map(|name| (name, made(Kind::Folder))));
        let mut children = Vec::new();
        for (name, found) in entries {
            let place = join(&place, &name);
            self.bytes += size_of::<Node>() + place.len() + name.len();
            if let Kind::Link(Some(target)) = &found.kind {
                self.bytes += target.len();
            }
            if self.bytes > BYTES_MAX {
                let why = "the task has come across too many sent files: let it search fewer";
                return Err(Fault::Task(FAILED, why.into()));
            }
            // The owner knows nothing of a folder that was made for the task.
            let outer = match self.nodes[folder].zone {
                Zone::OnDemand if !of_owner.contains(&name) => Zone::Complete,
                zone => zone,
            };
            self.nodes.push(Node {
                zone: self.zone_at(&place, &name, outer),
                is_listed: unlisted.as_ref() != Some(&name),
                place,
                found,
                children: None,
            });
            children.push((name, self.nodes.len() - 1));
        }
        Ok(Arc::clone(
            self.nodes[folder].children.insert(children.into()),
        ))
    }

    /// Adds what the layout and the marks put into a folder.
    fn add_named(&self, place: &str, entries: &mut BTreeMap<String, Found>) {
        for (name, is_own, entry) in below(self.layout.entries(), place) {
            let found = match entry {
                Entry::Link(target) if is_own => made(Kind::Link(Some(target.clone()))),
                Entry::File(file) if is_own => Found {
                    kind: Kind::File(None),
                    len: file.content.len,
                    mode: file.mode.unwrap_or(0o644),
                    modified: file.modified.unwrap_or_default(),
                },
                _ => made(Kind::Folder),
            };
            entries.entry(name.into()).or_insert(found);
        }
        for (name, is_own, mark) in below(&self.marks, place) {
            let kind = match mark {
                Mark::InPlace { is_folder: false } if is_own => Kind::File(None),
                Mark::Ahead | Mark::Own | Mark::Unlisted if is_own => continue,
                _ => Kind::Folder,
            };
            if entries.get(name).is_none_or(|found| found.kind != kind) {
                entries.insert(name.into(), made(kind));
            }
        }
    }

    fn zone_at(&self, place: &str, name: &str, outer: Zone) -> Zone {
        match (self.marks.get(place), outer) {
            (Some(Mark::OnDemand), _) => Zone::OnDemand,
            (Some(Mark::Ahead | Mark::InPlace { .. }), _) => Zone::Complete,
            (Some(Mark::Own | Mark::Unlisted), Zone::Unsent) => Zone::Complete,
            // The layout has the hidden folders that a list has left out.
            (None, Zone::Complete) if is_hidden(name.as_ref()) => Zone::Unsent,
            _ => outer,
        }
    }
}

/// An entry that stands for one of the owner's, of which only the kind is known.
fn made(kind: Kind) -> Found {
    let len = match &kind {
        Kind::Link(Some(target)) => target.len() as u64,
        _ => 0,
    };
    Found {
        kind,
        len,
        mode: 0o755,
        modified: UNIX_EPOCH.elapsed().unwrap_or(Duration::ZERO),
    }
}

fn child_of(children: &[(String, NodeId)], name: &str) -> Option<NodeId> {
    let position = children.binary_search_by(|(other, _)| other.as_str().cmp(name));
    Some(children[position.ok()?].1)
}

fn join(folder: &str, name: &str) -> String {
    match folder {
        "" => name.into(),
        _ => format!("{folder}/{name}"),
    }
}

/// The values below a folder. Each comes with the entry of the folder that leads to it, and with
/// whether it is that entry's own.
fn below<'a, T>(
    places: &'a BTreeMap<String, T>,
    folder: &str,
) -> impl Iterator<Item = (&'a str, bool, &'a T)> + use<'a, T> {
    let prefix = join(folder, "");
    let later = places.range(prefix.clone()..);
    later.map_while(move |(place, value)| {
        let rest = place.strip_prefix(&prefix)?;
        let name = rest.split('/').next()?;
        Some((name, name == rest, value))
    })
}
