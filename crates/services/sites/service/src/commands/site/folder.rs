//! Which files of a folder become public, and the pages for a folder that has none.

use super::filter::{Choice, Filter};
use pocketmesh_cli::{format::terminal::one_line, outcome::Error};
use pocketmesh_home::Home;
use pocketmesh_sites::rules::{NETLIFY, is_rule_file};
use pocketmesh_types::{limits, site::SitePatterns, size::Size, tree};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};
use walkdir::{DirEntry, WalkDir};

pub const INDEX: &str = "index.html";
/// How a list of files begins, which tells it from a page of the owner.
pub const LISTING_START: &str =
    "<!doctype html>\n<meta name=\"viewport\" content=\"width=device-width\">\n<title>/";
/// Besides all that begins with a dot, these often hold secrets or are of no use to readers.
const PRIVATE_NAMES: [&str; 10] = [
    NETLIFY,
    "icon\r",
    "node_modules",
    "__pycache__",
    "thumbs.db",
    "desktop.ini",
    "id_rsa",
    "id_dsa",
    "id_ecdsa",
    "id_ed25519",
];
const PRIVATE_ENDINGS: [&str; 9] = [
    ".env", ".pem", ".key", ".p12", ".pfx", ".kdbx", ".swp", ".bak", "~",
];

#[derive(Clone)]
pub enum Source {
    File { place: PathBuf, len: u64 },
    Made(String),
}

impl Source {
    pub fn len(&self) -> u64 {
        match self {
            Self::File { len, .. } => *len,
            Self::Made(text) => text.len() as u64,
        }
    }
}

#[derive(Default)]
pub struct Folder {
    pub files: BTreeMap<String, Source>,
    /// Without those that the owner has excluded.
    pub left_out: Vec<String>,
    /// Those that have chosen the files.
    pub patterns: SitePatterns,
}

fn is_private(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    (name.starts_with('.') && name != ".well-known")
        || PRIVATE_NAMES.contains(&&*name)
        || PRIVATE_ENDINGS.iter().any(|it| name.ends_with(it))
}

/// A link is as private as its target, and all outside of the folder is.
fn is_public(entry: &DirEntry, root: &Path) -> bool {
    let leads_to_public = |target: PathBuf| {
        target
            .strip_prefix(root)
            .is_ok_and(|it| !it.iter().any(|name| is_private(&name.to_string_lossy())))
    };
    let name = entry.file_name().to_string_lossy();
    // Edges follow only the rules at the top, and would serve others like any text.
    let has_unused_rules = entry.depth() > 1 && entry.file_type().is_file() && is_rule_file(&name);
    !is_private(&name)
        && !has_unused_rules
        && (!entry.path_is_symlink() || entry.path().canonicalize().is_ok_and(leads_to_public))
}

/// Whether an entry has the bytes of an excluded one: through a link, or as its compressed form.
fn shows_excluded(entry: &DirEntry, root: &Path, filter: &Filter) -> bool {
    let is_hidden = |place: &Path| {
        let real = place.canonicalize().unwrap_or_default();
        let path = real.strip_prefix(root);
        path.is_ok_and(|path| filter.hides(path, entry.file_type().is_dir()))
    };
    let place = entry.path();
    let ending = place.extension().and_then(|ending| ending.to_str());
    let is_compressed = matches!(ending, Some("br" | "gz" | "zst"));
    is_hidden(place) || (is_compressed && is_hidden(&place.with_extension("")))
}

/// No pattern lets the keys of a peer out.
fn is_peers_data(place: &Path) -> bool {
    place
        .canonicalize()
        .is_ok_and(|it| it.ancestors().any(Home::is_data_folder))
}

/// It fails if anything cannot be read: an update without that file would delete it.
pub fn read(dir: &Path, saved: &SitePatterns, given: &SitePatterns) -> Result<Folder, Error> {
    let root = dir
        .canonicalize()
        .map_err(|error| Error::unreadable("the folder", dir, &error))?;
    if !root.is_dir() || is_peers_data(&root) {
        let what = if root.is_dir() {
            "a peer's data"
        } else {
            "a file"
        };
        return Err(Error::usage(format!(
            "{} is {what}: name a folder with what you want to publish",
            dir.display()
        )));
    }
    let relative = |place: &Path| place.trim_prefix(&root).to_owned();
    let mut filter = Filter::new(saved, given, &root)?;
    let mut folder = Folder::default();
    let mut entries = WalkDir::new(&root)
        .min_depth(1)
        .follow_links(true)
        .sort_by_file_name()
        .into_iter();
    while let Some(entry) = entries.next() {
        let (about, entry) = match entry.and_then(|it| Ok((it.metadata()?, it))) {
            Ok(found) => found,
            // A link that leads nowhere, or in a circle.
            Err(ref error) if let Some(link) = error.path().filter(|it| it.is_symlink()) => {
                let path = relative(link);
                if filter.choose(&path, false) != Choice::Excluded {
                    folder.left_out.push(one_line(&path.to_string_lossy()));
                }
                continue;
            }
            Err(error) => return Err(Error::usage(format!("{error}: check its permissions"))),
        };
        let path = relative(entry.path());
        let choice = filter.choose(&path, about.is_dir());
        if choice == Choice::Excluded {
            if about.is_dir() {
                entries.skip_current_dir();
            }
            continue;
        }
        let is_forbidden =
            (about.is_dir() || entry.path_is_symlink()) && is_peers_data(entry.path());
        let is_wanted = choice == Choice::Included
            || (is_public(&entry, &root) && !shows_excluded(&entry, &root, &filter));
        if is_forbidden || !is_wanted || !(about.is_dir() || about.is_file()) {
            folder.left_out.push(one_line(&path.to_string_lossy()));
            if about.is_dir() {
                entries.skip_current_dir();
            }
        } else if about.is_file() {
            folder.add(
                &path,
                Source::File {
                    place: entry.into_path(),
                    len: about.len(),
                },
            )?;
        }
    }
    filter.check_all_matched(dir)?;
    folder.patterns = filter.all;
    if folder.files.is_empty() {
        return Err(Error::usage(format!(
            "{} has no file to publish: build the site first",
            dir.display()
        )));
    }
    Ok(folder)
}

impl Folder {
    fn add(&mut self, path: &Path, source: Source) -> Result<(), Error> {
        let problem = match path.to_str().filter(|it| tree::is_path(it)) {
            None => "a path has up to 2,048 bytes of UTF-8, \
             without `\\` and control characters: rename it"
                .into(),
            _ if source.len() > limits::SHARED_FILE_BYTES_MAX => format!(
                "a file has at most {}: split it",
                Size(limits::SHARED_FILE_BYTES_MAX)
            ),
            _ if self.files.len() >= limits::SITE_FILES_MAX => format!(
                "a site has at most {} files: make several",
                limits::SITE_FILES_MAX
            ),
            Some(path) => {
                self.files.entry(path.into()).or_insert(source);
                return Ok(());
            }
        };
        Err(Error::usage(format!("cannot publish {path:?}: {problem}")))
    }

    /// Gives each folder without an index a list of what it holds. These are signed like any file.
    pub fn add_listings(&mut self) -> Result<(), Error> {
        let mut folders = BTreeMap::<String, BTreeMap<String, u64>>::new();
        for (path, source) in self.files.iter().filter(|(path, _)| !is_rule_file(path)) {
            let mut top = String::new();
            for name in path.split_inclusive('/') {
                *folders
                    .entry(top.clone())
                    .or_default()
                    .entry(name.into())
                    .or_default() += source.len();
                top += name;
            }
        }
        for (top, names) in folders {
            let rows = String::from_iter(names.iter().map(|(name, &len)| {
                let link = pocketmesh_io::http::escape(name).replace("%2F", "/");
                format!(
                    "<li><a href=\"{link}\">{}</a> {}\n",
                    as_text(name),
                    Size(len)
                )
            }));
            let title = as_text(&top);
            let page =
                format!("{LISTING_START}{title}</title>\n<h1>/{title}</h1>\n<ul>\n{rows}</ul>\n");
            self.add((top + INDEX).as_ref(), Source::Made(page))?;
        }
        Ok(())
    }
}

fn as_text(name: &str) -> String {
    name.replace('&', "&amp;").replace('<', "&lt;")
}
