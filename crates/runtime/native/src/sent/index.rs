//! Lists what this device has at the paths that a job sends. specs/protocol/sent.md §1.

use super::{
    Folders,
    layout::{self, Layout},
};
use crate::files;
use pocketmesh_inputs::walk::{Links, Walk, is_hidden, is_whole};
use pocketmesh_io::{
    atomic_file::{self, Access},
    files::unless_absent,
};
use pocketmesh_types::{
    Folder, Native, Output, Sent,
    folder::{self, Entry, File, is_within},
    limits,
    native::{Software, plain_path},
    placeholder::{Row, fill_columns},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    fs::{self, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::{Component, Path, PathBuf},
    sync::LazyLock,
    time::SystemTime,
};

/// This device's system and processor.
pub static PLATFORM: LazyLock<String> =
    LazyLock::new(|| format!("{}-{}", env::consts::OS, env::consts::ARCH));

/// Every device has these folders of its own, so a link may lead to them.
const SYSTEM: [&str; 7] = ["/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc", "/dev"];
/// The walk ends here. No list could hold so many.
const ENTRIES_MAX: usize = (limits::FOLDER_LIST_BYTES_MAX / 128) as usize;

/// A larger folder is fetched on demand, because its tasks may read little of it. *Guess*.
pub const AHEAD_BYTES_MAX: u64 = 256 << 20;
const AHEAD_ENTRIES_MAX: usize = 20_000;

/// The state of one indexing.
struct Index<'a> {
    folders: &'a Folders,
    native: &'a Native,
    layout: Layout,
    entries: BTreeMap<String, Entry>,
    has_programs: bool,
    /// All places so far, of all lists.
    places: BTreeSet<PathBuf>,
    /// The places with a hidden name that the owner has named, each with its path as written.
    named_hidden: BTreeMap<PathBuf, String>,
    /// Each link with the absolute path that it leads to.
    links: Vec<(PathBuf, PathBuf)>,
    /// The hidden files and folders that walks have passed.
    left_out: BTreeSet<PathBuf>,
}

impl Folders {
    /// Reads the paths of `native.sent` for the tasks with these `rows` and variables, keeps their
    /// lists for workers, and puts those into the job. No peer's data folder is sent, because it has
    /// keys. An error says what to do.
    pub fn index(
        &self,
        native: &mut Native,
        rows: &[Row],
        env: &[(String, String)],
    ) -> Result<(), String> {
        native.layout = None;
        if native.sent.is_empty() {
            return Ok(());
        }
        let real = fs::canonicalize(&native.working_folder).ok();
        if let Some(real) = real.and_then(|real| real.into_string().ok()) {
            native.working_folder = real;
        }
        layout::working_place(native)?;
        let mut index = Index {
            folders: self,
            native,
            layout: Layout::default(),
            entries: BTreeMap::new(),
            has_programs: false,
            places: BTreeSet::new(),
            named_hidden: BTreeMap::new(),
            links: Vec::new(),
            left_out: BTreeSet::new(),
        };
        let no_rows = [Row::new()];
        let rows = if rows.is_empty() { &no_rows } else { rows };
        index.read_names(rows)?;
        let sent = index.list_all(rows)?;
        index.check_links()?;
        let layout = index.keep_layout(rows, env)?;
        native.sent = sent;
        native.layout = Some(layout);
        Ok(())
    }
}

impl Index<'_> {
    fn list_all(&mut self, rows: &[Row]) -> Result<Vec<Sent>, String> {
        let mut paths = Vec::new();
        let mut sent = Vec::new();
        let native = self.native;
        for named in &native.sent {
            match named.alias.clone().filter(|_| !named.paths.is_empty()) {
                None => paths.extend_from_slice(&named.paths),
                alias => sent.push(Sent {
                    alias,
                    ..self.list(named.paths.clone(), rows)?
                }),
            }
        }
        let mut others = Vec::new();
        let mut next = 0;
        while let Some(path) = paths.get(next).cloned() {
            next += 1;
            if paths[..next - 1].contains(&path) {
                continue;
            }
            let is_common = rows.iter().all(|row| fill_columns(&path, row) == path);
            let folder = is_common.then(|| self.locate(&path)).transpose()?;
            // A folder has a list of its own, so that workers reuse its tree for the next job.
            if let Some(folder) = folder.filter(|it| it.is_dir()) {
                paths.extend(interpreters_of(&folder));
                sent.push(self.list_folder(path, &folder)?);
            } else {
                others.push(path);
            }
        }
        if !others.is_empty() {
            sent.push(self.list(others, rows)?);
        }
        Ok(sent)
    }

    /// Lists a folder that all tasks get, or grants it on demand.
    fn list_folder(&mut self, path: String, at: &Path) -> Result<Sent, String> {
        let software = software_in(at);
        // The working folder also has the results, so it changes while tasks start.
        let is_on_demand = Path::new(&self.native.working_folder).starts_with(at)
            || (software.is_none() && is_large(at, is_whole(path.as_ref())));
        // No link is followed on demand, so one that stands for its target needs a list.
        if !is_on_demand || !at.canonicalize().is_ok_and(|real| real == at) {
            let sent = self.list(vec![path], &[Row::new()])?;
            return Ok(Sent { software, ..sent });
        }
        self.admit(&path, at)?;
        Ok(Sent {
            paths: vec![path],
            software,
            on_demand: at.to_str().and_then(plain_path),
            ..Sent::default()
        })
    }

    /// Completes the layout, and writes its list.
    fn keep_layout(mut self, rows: &[Row], env: &[(String, String)]) -> Result<Output, String> {
        let native = self.native;
        let returns = rows.iter().flat_map(|row| native.returns_of(row)).flatten();
        let places = returns.flat_map(|path| native.place_of(&path));
        let places = BTreeSet::from_iter(places);
        let ways = places.iter().cloned().filter_map(|place| {
            let path = Path::new("/").join(&place);
            let is_linked_folder = path.is_symlink() && path.is_dir();
            let parent = place.rsplit_once('/')?.0.to_owned();
            Some(if is_linked_folder { place } else { parent })
        });
        // A search for a command then misses only a command that the owner has.
        let search_path = env.iter().filter(|(name, _)| name == "PATH");
        let folders = search_path.flat_map(|(_, folders)| folders.split(':'));
        let folders = folders.flat_map(|folder| native.place_of(folder));
        for place in BTreeSet::from_iter(ways.chain(folders)) {
            self.layout.follow(native, &place);
        }
        self.withhold_returned(&places);
        self.layout.add_top_folders(native);
        // Without its hidden files, software works as well, and the list stays short.
        let is_in_software = |path: &Path| {
            let mut named = path.ancestors().filter(|it| self.places.contains(*it));
            named.any(|folder| software_in(folder).is_some())
        };
        for hidden in self.left_out.iter().filter(|path| !is_in_software(path)) {
            self.layout.withhold(hidden);
        }
        let entries = std::mem::take(&mut self.layout).into_entries();
        self.keep(entries)
            .map_err(|error| refusal(&native.working_folder, error))
    }

    /// Shows the tasks which files they would replace at these places, unless those are sent.
    fn withhold_returned(&mut self, places: &BTreeSet<String>) {
        if self.native.sent.iter().all(|sent| sent.alias.is_some()) {
            return;
        }
        let is_skipped = |at: &Path| self.places.contains(at) || (self.folders.is_data_folder)(at);
        for path in places.iter().map(|place| Path::new("/").join(place)) {
            // The layout has the links to folders, but none to a file.
            let real = path.canonicalize().ok();
            let real = real.filter(|real| self.native.place_of(&real.to_string_lossy()).is_ok());
            if let Some(real) = real.filter(|real| real.is_dir() || !path.is_symlink()) {
                self.layout.withhold_returned(&real, is_skipped);
            }
        }
    }

    /// Where the content of a path lies for a task.
    fn locate(&mut self, path: &str) -> Result<PathBuf, String> {
        let place = self.native.place_of(path).map_err(|it| it.to_string())?;
        let real = Path::new("/").join(self.layout.follow(self.native, &place));
        self.places.insert(Path::new("/").join(place));
        Ok(real)
    }

    /// Fails unless what the owner has named `path` may be sent.
    fn admit(&mut self, path: &str, at: &Path) -> Result<(), String> {
        let real = at.canonicalize().map_err(|error| refusal(path, error))?;
        let home = env::home_dir().and_then(|home| home.canonicalize().ok());
        if real.ancestors().any(self.folders.is_data_folder) {
            return Err(refusal(
                path,
                "it is in a peer's private data folder; leave it out",
            ));
        } else if home.is_some_and(|home| home.starts_with(&real)) {
            return Err(refusal(
                path,
                "it holds your private files; name a folder inside it",
            ));
        }
        self.places.insert(at.into());
        Ok(())
    }

    /// Notes the hidden files that the job names. Fails if a path has an empty cell, with which
    /// `reads/{sample}` would send all of `reads`.
    fn read_names(&mut self, rows: &[Row]) -> Result<(), String> {
        let native = self.native;
        for path in native.sent.iter().flat_map(|sent| &sent.paths) {
            for (number, row) in (1..).zip(rows) {
                let mut filled_cells = row.clone();
                filled_cells.retain(|_, cell| !cell.trim().is_empty());
                let filled = fill_columns(path, row);
                if filled != fill_columns(path, &filled_cells) {
                    let why = format!("row {number} has an empty cell for it; fill that");
                    return Err(refusal(path, why));
                }
                let at = self.locate(&filled)?;
                let is_common = filled == *path;
                if at.iter().any(is_hidden) {
                    self.named_hidden.insert(at, filled);
                }
                if is_common {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Makes one list of what the tasks with these rows find at some paths.
    fn list(&mut self, paths: Vec<String>, rows: &[Row]) -> Result<Sent, String> {
        let mut sizes = BTreeMap::new();
        let mut most = 0;
        for row in rows {
            let mut bytes = 0;
            for path in paths.iter().map(|path| fill_columns(path, row)) {
                bytes += match sizes.get(&path) {
                    Some(&known) => known,
                    None => *sizes.entry(path.clone()).or_insert(self.add_named(&path)?),
                };
            }
            most = bytes.max(most);
        }
        let entries = std::mem::take(&mut self.entries);
        let list = self
            .keep(entries)
            .map_err(|error| refusal(&paths[0], error))?;
        Ok(Sent {
            paths,
            alias: None,
            list,
            bytes: most,
            platform: std::mem::take(&mut self.has_programs).then(|| PLATFORM.clone()),
            software: None,
            on_demand: None,
        })
    }

    /// Adds what is at a path that the owner has named, also through links. Returns its bytes.
    fn add_named(&mut self, path: &str) -> Result<u64, String> {
        let at = self.locate(path)?;
        self.admit(path, &at)?;
        let about = at.metadata().map_err(|error| refusal(path, error))?;
        let content = self
            .add(&at, &about)
            .map_err(|error| refusal(path, error))?;
        content.map_or_else(|| self.add_folder(path, at), |content| Ok(content.len))
    }

    /// Adds what is below the folder that the owner has named `path`. Returns its bytes.
    fn add_folder(&mut self, path: &str, mut at: PathBuf) -> Result<u64, String> {
        if is_whole(path.as_ref()) {
            at.push(".");
        }
        let mut contents = BTreeMap::new();
        let mut walk = Walk::new(&at, Links::Keep);
        while let Some(entry) = walk.next() {
            let entry = match entry {
                Ok(entry) => entry,
                // Other programs may remove their temporary files meanwhile.
                Err(error) if error.cause.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(refusal(&error.path.to_string_lossy(), error.cause)),
            };
            let at = entry.path();
            if entry.file_type().is_dir()
                && (is_partial_result(at) || (self.folders.is_data_folder)(at))
            {
                walk.skip_folder();
                continue;
            }
            if is_unfinished_bytecode(at) {
                continue;
            }
            let added = at.symlink_metadata().and_then(|about| self.add(at, &about));
            let added =
                unless_absent(added).map_err(|error| refusal(&at.to_string_lossy(), error))?;
            contents.extend(added.flatten().map(|content| (content.id, content.len)));
            if self.entries.len() > ENTRIES_MAX {
                return Err(refusal(path, "it has too many files; send a part of it"));
            }
        }
        let mut bytes = contents.values().sum();
        for hidden in walk.left_out() {
            // A task finds only this folder mounted, so that must have what is named within it.
            let named = self.named_hidden.range(hidden.clone()..);
            let within = named.take_while(|(at, _)| at.starts_with(hidden));
            for path in Vec::from_iter(within.map(|(_, path)| path.clone())) {
                bytes += self.add_named(&path)?;
            }
            self.left_out.insert(hidden.clone());
        }
        Ok(bytes)
    }

    /// Adds one entry. Returns a file's content.
    fn add(&mut self, at: &Path, about: &Metadata) -> io::Result<Option<Output>> {
        let unfit =
            || io::Error::other("a name must be UTF-8 without control characters; rename it");
        let path = at.to_str().and_then(|path| path.strip_prefix('/'));
        let path = path
            .filter(|path| folder::is_path(path))
            .ok_or_else(unfit)?;
        let mut content = None;
        let entry = if about.is_dir() {
            Entry::Folder
        } else if about.is_file() {
            let hashed = self.folders.hashes.of(at, about)?;
            self.has_programs |= hashed.is_program;
            let file = file_of(hashed.id, about);
            content = Some(file.content);
            Entry::File(file)
        } else if about.is_symlink() {
            let target = fs::read_link(at)?;
            if at.exists() {
                self.links.push((at.into(), resolve(at, &target)));
            }
            let target = target.to_str().filter(|target| folder::is_text(target));
            Entry::Link(target.ok_or_else(unfit)?.into())
        } else {
            return Err(io::Error::other(
                "it is neither a file nor a folder; move it elsewhere",
            ));
        };
        self.entries.insert(path.into(), entry);
        Ok(content)
    }

    /// Writes a list, or marks it as used if it exists.
    fn keep(&self, entries: BTreeMap<String, Entry>) -> io::Result<Output> {
        let text = Folder::new(entries).map_err(io::Error::other)?.to_text();
        let list = Output::of(text.as_bytes());
        if list.len > limits::FOLDER_LIST_BYTES_MAX {
            return Err(io::Error::other("it has too many files; send a part of it"));
        }
        let place = self.folders.own_list(list.id);
        if let Ok(file) = fs::File::open(&place) {
            file.set_modified(SystemTime::now())?;
        } else {
            fs::create_dir_all(self.folders.dir.join(super::LISTS))?;
            atomic_file::replace(&place, text.as_bytes(), Access::Owner)?;
        }
        Ok(list)
    }

    /// Fails if a link that works here would lead nowhere for a task. Programs often take that for
    /// an absent file, and go on.
    fn check_links(&self) -> Result<(), String> {
        let is_shown = |target: &Path| {
            let is_known = |at: &&Path| self.places.contains(*at) || self.left_out.contains(*at);
            match target.ancestors().find(is_known) {
                Some(nearest) => self.places.contains(nearest),
                None => SYSTEM.iter().any(|system| target.starts_with(system)),
            }
        };
        match self.links.iter().find(|(_, target)| !is_shown(target)) {
            None => Ok(()),
            Some((link, target)) => Err(refusal(
                &link.to_string_lossy(),
                format!("for a task this link would lead nowhere; send {target:?} too"),
            )),
        }
    }
}

/// Whether a folder has too much to travel ahead.
fn is_large(folder: &Path, with_hidden: bool) -> bool {
    let root = if with_hidden {
        folder.join(".")
    } else {
        folder.into()
    };
    let mut bytes = 0;
    let entries = Walk::new(&root, Links::Keep).flatten();
    entries.enumerate().any(|(count, entry)| {
        bytes += entry.metadata().map_or(0, |about| about.len());
        bytes > AHEAD_BYTES_MAX || count == AHEAD_ENTRIES_MAX
    })
}

/// Whether a listed folder has a hidden entry that is not in the list.
pub fn has_left_out(folder: &str, list: &Folder) -> bool {
    let entries = fs::read_dir(Path::new("/").join(folder)).into_iter();
    entries.flatten().flatten().any(|entry| {
        let name = entry.file_name();
        is_hidden(&name)
            && !is_partial_result(name.as_ref())
            && !list
                .entries()
                .contains_key(&format!("{folder}/{}", name.display()))
    })
}

fn is_partial_result(folder: &Path) -> bool {
    let name = folder.file_name().unwrap_or_default();
    name.to_string_lossy().starts_with(folder::PARTIAL_PREFIX)
}

/// Python writes `NAME.pyc.NUMBER` and renames it, so that would be gone before a task gets it.
fn is_unfinished_bytecode(path: &Path) -> bool {
    let is_in_cache = path.parent().is_some_and(|it| it.ends_with("__pycache__"));
    is_in_cache && path.with_extension("").extension() == Some("pyc".as_ref())
}

fn file_of(id: pocketmesh_types::BlobId, about: &Metadata) -> File {
    let content = Output {
        id,
        len: about.len(),
    };
    File {
        modified: Some(files::modified(about)),
        ..File::new(content, about.mode())
    }
}

/// The absolute path that a link names, without following further links.
fn resolve(link: &Path, target: &Path) -> PathBuf {
    let mut path = link.parent().unwrap_or(link).to_owned();
    for component in target.components() {
        match component {
            Component::ParentDir => drop(path.pop()),
            Component::CurDir => {}
            other => path.push(other),
        }
    }
    path
}

fn software_in(folder: &Path) -> Option<Software> {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    if folder.join("conda-meta").is_dir() {
        Some(Software::CondaEnvironment)
    } else if folder.join("pyvenv.cfg").is_file() {
        Some(Software::VirtualEnvironment)
    } else {
        let has_package = entries.any(|entry| entry.path().join("Meta/package.rds").is_file());
        has_package.then_some(Software::RLibrary)
    }
}

/// The installation of Python that a virtual environment consists of links to, under each path by
/// which the environment knows it. None if it is the system's.
fn interpreters_of(folder: &Path) -> BTreeSet<String> {
    let Ok(settings) = fs::read_to_string(folder.join("pyvenv.cfg")) else {
        return BTreeSet::new();
    };
    let mut settings = settings.lines().filter_map(|line| line.split_once('='));
    let home = settings.find(|(name, _)| name.trim() == "home");
    let home = home.map(|(_, programs)| Path::new(programs.trim()).join("python"));
    let linked = ["bin/python", "bin/python3"].map(|name| fs::read_link(folder.join(name)).ok());
    let programs = linked.into_iter().chain([home]).flatten();
    let is_own = |prefix: &&str| {
        Path::new(prefix).join("lib").is_dir()
            && prefix.len() > 1
            && prefix.starts_with('/')
            && !SYSTEM.iter().any(|system| is_within(prefix, system))
    };
    let prefix_of = |program: PathBuf| {
        let prefix = program.parent()?.parent()?.to_str();
        prefix.filter(is_own).map(String::from)
    };
    programs.filter_map(prefix_of).collect()
}

fn refusal(path: &str, why: impl std::fmt::Display) -> String {
    format!("cannot send {path:?}: {why}")
}
