//! Shows a task its owner's folders at their own paths. specs/protocol/sent.md §2.
//!
//! The kernel's overlay joins three layers: what the task writes, the trees of the files that have
//! travelled ahead, and a read-only file system of the daemon's for all else. Below that may lie
//! cached files, which only save it the work of reading them.
//!
//! | file | owns |
//! | --- | --- |
//! | `tree` | what that file system shows, and what the task has sought in vain |
//! | `fuse` | the kernel's requests to it |
//! | `imports` | which of Python's listings are no search for data |
//! | `changes` | the meaning of what the task has written |

mod changes;
#[cfg(target_os = "linux")]
mod fuse;
mod imports;
#[cfg_attr(
    not(target_os = "linux"),
    expect(dead_code, reason = "only Linux mounts")
)]
mod tree;

use crate::{
    checkpoints,
    confinement::{
        self, Cell, Network, Order, Plan,
        mounts::{self, Overlay},
        view::{MountPoint, View},
    },
    files::{self, Listing, Temporary},
    folder::{OUT, TEMPORARY, TaskFolder},
    loans::Loan,
    sent::{Layer, Provided, layout},
    task::{FAILED, Fault, Flags, Setup},
    variables::Variables,
};
use parking_lot::Mutex;
use pocketmesh_types::{
    Folder, Native, Output, PeerId,
    folder::{Entry, is_within},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering::Relaxed},
};
use tree::{Mark, Tree};

/// With this variable, `out/` is a folder of the owner's like any other.
const PLAIN_OUT: &str = "POCKETMESH_PLAIN_OUT";

/// The layers of one cell.
pub struct Mount {
    server: Server,
    /// The place of the working folder.
    working: String,
    layout: Arc<Folder>,
    /// The owner's top folders, in which lookups count as misses.
    tops: Vec<String>,
    trees: Vec<Arc<Temporary>>,
    in_place: BTreeMap<String, PathBuf>,
    /// The places that the cell must show.
    named: BTreeSet<String>,
    software: Vec<String>,
    /// The returned paths and the folders above them, by their real places.
    ways_back: BTreeMap<String, String>,
    /// The real places of the returned paths.
    returns: BTreeSet<String>,
    /// The place of `out/`, unless that is one of the owner's folders like any other.
    out: Option<String>,
    is_resident: bool,
    watches_imports: bool,
    /// The top layer before the first task, if the mount can serve several.
    first_top: Option<Listing>,
}

/// The daemon's end of the lowest layer.
#[derive(Clone)]
pub struct Server {
    tree: Arc<Mutex<Tree>>,
    /// Stopped when the run is void or over. Then no request waits for the owner.
    flags: Arc<Flags>,
    /// Lies below this file system, which decides what a task sees of it.
    cached: Option<Arc<Layer>>,
}

impl Mount {
    /// For a task in `folder` that `returns` these paths.
    pub fn new(
        mut provided: Provided,
        setup: &Setup,
        returns: &[String],
        folder: &TaskFolder,
    ) -> Result<Self, Fault> {
        let native = &setup.native;
        let working = layout::working_place(native).map_err(|why| Fault::Task(FAILED, why))?;
        let mut marks = own_marks(&working, setup, folder)?;
        let mut named = BTreeSet::from([working.clone()]);
        let mut ways_back = BTreeMap::new();
        let mut real_returns = BTreeSet::new();
        for path in returns {
            for (end, _) in path.match_indices('/') {
                let real = provided.real_place(native, &path[..end])?;
                named.insert(real.clone());
                ways_back.entry(real).or_insert_with(|| path[..end].into());
            }
            let real = provided.real_place(native, path)?;
            if provided.layout.entries().get(&real) == Some(&Entry::Folder) {
                named.insert(real.clone());
            }
            marks.insert(real.clone(), Mark::Own);
            ways_back.insert(real.clone(), path.clone());
            real_returns.insert(real);
        }
        let sent = sent_marks(&mut provided, native)?;
        named.extend(sent.keys().chain(&provided.links).cloned());
        marks.extend(sent);
        // A large input of `-i` is no claim that the task should see what its owner sees.
        let is_watched = native.layout.is_some() && native.sent.iter().any(|it| it.alias.is_none());
        let out = format!("{working}/{OUT}");
        let is_named = named
            .iter()
            .chain(&real_returns)
            .any(|place| is_within(place, &out));
        let is_plain = is_named || setup.env.iter().any(|(name, _)| name == PLAIN_OUT);
        let out = (!is_plain).then_some(out);
        if let Some(out) = &out {
            marks.insert(out.clone(), Mark::Unlisted);
        }
        let tree = Tree::new(&provided.layout, marks, is_watched, provided.source);
        let is_top = |place: &&String| !place.contains('/') && layout::may_show(native, place);
        let tops = provided
            .layout
            .entries()
            .keys()
            .filter(is_top)
            .cloned()
            .collect();
        let is_shared = has_same_paths_for_all(native) && !folder.has_input();
        provided.ahead.retain(|_, is_software| *is_software);
        Ok(Self {
            server: Server {
                tree: Arc::new(Mutex::new(tree)),
                flags: Arc::default(),
                cached: provided.cached.map(Arc::new),
            },
            working,
            tops,
            layout: provided.layout,
            trees: provided.trees,
            in_place: provided.in_place,
            named,
            software: provided.ahead.into_keys().collect(),
            ways_back,
            returns: real_returns,
            out,
            is_resident: native.resident,
            watches_imports: is_watched && imports::may_lack_modules(native),
            first_top: is_shared.then(|| top_of(folder)).transpose()?,
        })
    }

    /// The path of the working folder in the cell.
    pub fn working_folder(&self) -> PathBuf {
        Path::new("/").join(&self.working)
    }

    /// Puts the layers into a cell, and says how to join them there.
    pub fn show_in(&self, view: &mut View, folder: &TaskFolder) -> io::Result<(Overlay, Server)> {
        let mut overlay =
            Overlay::new(view, folder.layers(), self.trees.iter().map(|it| it.path()));
        if self.watches_imports {
            imports::show_in(view)?;
        }
        if let Some(cached) = &self.server.cached {
            overlay.add_cached(view, cached.path());
        }
        let absolute = |place: &String| Path::new("/").join(place);
        let mut roots =
            BTreeSet::from_iter(self.named.iter().map(|it| view.root_for(&absolute(it))));
        roots.extend(
            self.tops
                .iter()
                .map(absolute)
                .filter(|top| view.is_free(top)),
        );
        let mut outer: Option<&Path> = None;
        for root in &roots {
            // The outer one has it already, and its links could lead a mount anywhere.
            if outer.is_some_and(|outer| root.starts_with(outer)) {
                continue;
            }
            outer = Some(root);
            let point = self.point_at(root.strip_prefix("/").unwrap_or(root))?;
            view.make_room(root, &point)?;
            if !matches!(point, MountPoint::Link(_)) {
                overlay.show(root);
            }
        }
        let mut outer: Option<PathBuf> = None;
        let in_place = self
            .in_place
            .iter()
            .map(|(place, path)| (absolute(place), path));
        for (at, path) in BTreeMap::from_iter(in_place) {
            if !outer.as_ref().is_some_and(|outer| at.starts_with(outer)) {
                overlay.show_in_place(view, path, &at);
                outer = Some(at);
            }
        }
        // The daemon empties it between tasks, which an overlay would not notice.
        if self.is_resident {
            overlay.bypass(&self.working_folder().join(OUT));
        }
        self.server.tree.lock().set_roots(roots);
        Ok((overlay, self.server.clone()))
    }

    pub fn add_variables(&self, variables: &mut Variables) {
        if self.watches_imports {
            imports::add_variable(variables);
        }
    }

    /// Whether further tasks of the job would get the same layers.
    pub fn is_same_for_all(&self) -> bool {
        self.first_top.is_some()
    }

    /// Whether one of those would notice nothing of the last task. The daemon cannot undo a change,
    /// because the overlay would not notice.
    pub fn is_untouched(&self, folder: &TaskFolder) -> bool {
        let is_same = |first: &Listing| top_of(folder).is_ok_and(|now| now == *first);
        !self.has_failed() && self.first_top.as_ref().is_some_and(is_same)
    }

    /// Whether the run is void, so that its processes should end.
    pub fn has_failed(&self) -> bool {
        self.server.flags.is_stopped.load(Relaxed)
    }

    /// Fails all requests that wait for the owner, without which their processes cannot die.
    pub fn close(&self) {
        self.server.flags.is_stopped.store(true, Relaxed);
    }

    /// The fault that has made the run void. Many programs take an error for an absent file, so no
    /// exit code counts then.
    pub fn take_fault(&self) -> Option<Fault> {
        self.server.tree.lock().take_fault()
    }

    /// Fails if the task has looked for something that its owner has, and did not send.
    pub fn check_misses(&self, flags: &Flags) -> Result<(), Fault> {
        self.server.tree.lock().check_misses(flags)
    }

    fn point_at(&self, place: &Path) -> io::Result<MountPoint> {
        let text = place.to_string_lossy();
        if let Some(Entry::Link(target)) = self.layout.entries().get(&*text) {
            return Ok(MountPoint::Link(target.into()));
        }
        let is_file = match self.in_trees(place)? {
            Some((_, found)) => found.kind.is_file(),
            None => self.in_place.get(&*text).is_some_and(|path| path.is_file()),
        };
        Ok(if is_file {
            MountPoint::File
        } else {
            MountPoint::Folder
        })
    }

    /// The first tree that has a place, and what is there.
    fn in_trees(&self, place: &Path) -> io::Result<Option<(&Path, files::Entry)>> {
        for tree in &self.trees {
            if let Some(found) = files::stat(tree.path(), place)? {
                return Ok(Some((tree.path(), found)));
            }
        }
        Ok(None)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        self.close();
    }
}

impl Server {
    /// Answers the kernel in the background, until the cell has ended.
    #[cfg(target_os = "linux")]
    pub fn serve(&self, device: OwnedFd) -> io::Result<()> {
        fuse::serve(self.clone(), device)
    }

    #[cfg(not(target_os = "linux"))]
    pub fn serve(&self, _: OwnedFd) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Tries to show a task a folder, in the data folder `dir` of a device that can confine. Fails with
/// the reason and the next step.
pub fn can_mount(dir: &Path) -> Result<(), String> {
    // A daemon asks again and again, and this usual obstacle shows without a process.
    mounts::open_fuse().map_err(|error| confinement::cannot_mount(&error.to_string()))?;
    try_mount(dir).map_err(|fault| match fault {
        Fault::Device(error) if error.kind() == io::ErrorKind::Unsupported => error.to_string(),
        Fault::Device(error) => confinement::cannot_mount(&error.to_string()),
        Fault::Task(_, why) => confinement::cannot_mount(&why),
    })
}

fn try_mount(dir: &Path) -> Result<(), Fault> {
    let setup = Setup {
        requester: PeerId([0; 32]),
        native: Native {
            working_folder: "/trial".into(),
            ..Native::default()
        },
        env: Vec::new(),
        files: Output::default(),
        confinement: None,
    };
    let folder = TaskFolder::new(&dir.join(confinement::WORK), Some("trial"))?;
    let mount = Mount::new(Provided::default(), &setup, &[], &folder)?;
    let mut view = View::new(dir, &Loan::default())?;
    let (overlay, server) = mount.show_in(&mut view, &folder)?;
    let (mut child, _cell) = Cell::start(Plan {
        view,
        network: Network::None,
        // Only a disk with extended attributes can replace a lower folder.
        order: Order {
            command: ["/bin/sh", "-c", "rmdir out && mkdir out"]
                .map(Into::into)
                .into(),
            variables: [("PATH".into(), "/usr/bin:/bin".into())].into(),
            folder: Some(mount.working_folder()),
            writable: overlay.roots.clone(),
            ..Order::default()
        },
        overlay: Some((overlay, server)),
    })?;
    match child.wait()?.success() {
        true => Ok(()),
        false => Err(io::Error::other("a task cannot write to them").into()),
    }
}

/// The places of the sent paths. Notes the links that lead to them.
fn sent_marks(provided: &mut Provided, native: &Native) -> Result<BTreeMap<String, Mark>, Fault> {
    let mut marks = BTreeMap::new();
    for place in provided.ahead.keys() {
        let in_place = provided.in_place.get(place).map(|path| Mark::InPlace {
            is_folder: path.is_dir(),
        });
        marks.insert(place.clone(), in_place.unwrap_or(Mark::Ahead));
    }
    for sent in native.sent.iter().filter(|sent| sent.on_demand.is_some()) {
        for path in &sent.paths {
            marks.insert(provided.real_place(native, path)?, Mark::OnDemand);
        }
    }
    Ok(marks)
}

fn has_same_paths_for_all(native: &Native) -> bool {
    let mut sent = native.sent.iter().flat_map(|sent| &sent.paths);
    native.returns.is_empty() && !native.checkpoints && !sent.any(|path| path.contains('{'))
}

fn top_of(folder: &TaskFolder) -> io::Result<Listing> {
    let mut top = files::list(&folder.writable())?;
    // The overlay marks the folders that it joins.
    for entry in top.values_mut().filter(|entry| entry.kind.is_dir()) {
        entry.changed_ns = 0;
    }
    Ok(top)
}

/// The names in the working folder that belong to the task, whatever its owner has there.
fn own_marks(
    working: &str,
    setup: &Setup,
    folder: &TaskFolder,
) -> io::Result<BTreeMap<String, Mark>> {
    // A listing of the working folder shows what its owner's does. Both may hold files of the job.
    let _ = fs::remove_dir(folder.path().join(TEMPORARY));
    if !setup.native.resident {
        let _ = fs::remove_dir(folder.path().join(OUT));
    }
    let mut marks = BTreeMap::new();
    for entry in fs::read_dir(folder.path())? {
        marks.insert(
            format!("{working}/{}", entry?.file_name().display()),
            Mark::Own,
        );
    }
    if setup.native.checkpoints {
        marks.insert(format!("{working}/{}", checkpoints::FOLDER), Mark::Ahead);
    }
    Ok(marks)
}

/// Whether a place lies in one of these.
fn is_among<'a>(place: &str, folders: impl IntoIterator<Item = &'a String>) -> bool {
    folders.into_iter().any(|folder| is_within(place, folder))
}
