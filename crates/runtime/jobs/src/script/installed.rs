//! Finds the installed packages that a script imports, with their data and what they depend on.
//!
//! The user's Python only says where it looks for modules. The rest is read from the records that
//! installers leave, so no package's code runs here.

use crate::{
    input_files::{InputFile, InputFiles},
    script::modules::{Need, is_built_in, may_hold},
};
use pocketmesh_cli::outcome::Error;
use pocketmesh_types::tree;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// `sys` is built in, so this imports nothing from the current folder.
const PRINT_PATH: &str = "import sys; print(*filter(None, sys.path), sep='\\n')";
/// These fall back to Python where their compiled part is missing.
const OPTIONAL_SPEED_UPS: [&str; 5] = [
    "charset_normalizer",
    "markupsafe",
    "msgpack",
    "pyyaml",
    "simplejson",
];
/// Packages find their version and their plug-ins in these. Others contain paths of this device.
const SENT_RECORDS: [&str; 2] = ["METADATA", "entry_points.txt"];
/// No task can use files with these extensions.
const UNUSED: [&str; 2] = ["pyc", "so"];

/// What goes along for some imports.
#[derive(Default)]
pub struct Found {
    /// The packages, for people.
    pub names: Vec<String>,
    pub files: Vec<InputFile>,
    /// The imports that no package meets, and what the packages need of a runtime.
    pub needs: Vec<Need>,
}

/// One installed distribution.
struct Package {
    /// The folder that has its modules.
    site: PathBuf,
    /// Its folder `NAME-VERSION.dist-info`.
    records: PathBuf,
    /// Its files, relative to `site`.
    paths: Vec<String>,
}

/// All packages, by their [`key`].
struct Installed(BTreeMap<String, Package>);

/// Fails if an import that every run reaches needs compiled code.
pub fn find(imports: Vec<Need>, given: &InputFiles) -> Result<Found, Error> {
    let installed = Installed::read();
    let mut found = Found::default();
    let mut chosen = BTreeSet::new();
    for import in imports {
        match installed.needed_for(&import.name) {
            Ok(names) if !names.is_empty() => chosen.extend(names),
            Err(compiled) if import.is_certain => {
                return Err(Error::usage(format!(
                    "{} imports `{}`, and the package {compiled} has compiled code, which the \
                     sandbox cannot load: use your own devices with `pocketmesh run --native`",
                    import.place, import.name
                )));
            }
            _ => found.needs.push(import),
        }
    }
    for name in chosen {
        let package = &installed.0[name];
        if let Some(module) = package.built_in_module() {
            found.needs.push(Need {
                name: module.into(),
                place: format!("the package {name}"),
                is_certain: false,
            });
        } else if !package.modules().all(|module| may_hold(given, module)) {
            found.names.push(format!("the package {name}"));
            found.files.extend(package.files());
        }
    }
    Ok(found)
}

impl Installed {
    /// Without a Python, nothing is installed.
    fn read() -> Self {
        let mut python = Command::new("python3");
        let printed = python
            .args(["-c", PRINT_PATH])
            .stdin(Stdio::null())
            .output();
        let printed = printed.map(|ran| ran.stdout).unwrap_or_default();
        let mut packages = BTreeMap::new();
        for site in String::from_utf8_lossy(&printed).lines() {
            for entry in fs::read_dir(site).into_iter().flatten().flatten() {
                let folder = entry.file_name().display().to_string();
                let name = folder
                    .strip_suffix(".dist-info")
                    .and_then(|it| it.split('-').next());
                // Python takes the first on its path.
                if let Some(name) = name {
                    let read = || Package::read(site.as_ref(), entry.path());
                    packages.entry(key(name)).or_insert_with(read);
                }
            }
        }
        Self(packages)
    }

    /// The packages that provide a top-level module, and those that they depend on. The error names
    /// one with compiled code.
    fn needed_for(&self, module: &str) -> Result<BTreeSet<&str>, &str> {
        let provides =
            |(_, package): &(&String, &Package)| package.modules().any(|it| it == module);
        let mut waiting = Vec::from_iter(self.0.iter().filter(provides));
        let mut needed = BTreeSet::new();
        while let Some((name, package)) = waiting.pop() {
            if !needed.insert(name.as_str()) || package.built_in_module().is_some() {
                continue;
            }
            if !package.is_pure(name) {
                return Err(name);
            }
            for (name, is_conditional) in package.requirements() {
                // If a package works without that here, it does so in a task. A condition may ask
                // for another system than the sandbox.
                let other = self.0.get_key_value(&name);
                waiting
                    .extend(other.filter(|(_, other)| !is_conditional || other.is_usable(&name)));
            }
        }
        Ok(needed)
    }
}

impl Package {
    fn read(site: &Path, records: PathBuf) -> Self {
        let record = fs::read_to_string(records.join("RECORD")).unwrap_or_default();
        // A line is CSV: the path, its hash and its length.
        let paths = record
            .lines()
            .filter_map(|line| line.rsplitn(3, ',').nth(2));
        let paths = paths.map(|path| path.trim_matches('"'));
        Self {
            site: site.into(),
            records,
            // Commands lie outside, behind a `..`.
            paths: paths
                .filter(|path| tree::is_path(path))
                .map(Into::into)
                .collect(),
        }
    }

    /// Its top-level modules, some of them many times.
    fn modules(&self) -> impl Iterator<Item = &str> {
        let code = self.paths.iter();
        let code = code.filter(|path| path.ends_with(".py") || path.ends_with(".so"));
        code.filter_map(|path| path.split(['/', '.']).next())
    }

    /// One of its modules, if a runtime has them all, and so its own version of the package.
    fn built_in_module(&self) -> Option<&str> {
        // Wheels keep their libraries in `NAME.libs`, which counts as `NAME`.
        self.modules()
            .next()
            .filter(|_| self.modules().all(is_built_in))
    }

    fn is_pure(&self, name: &str) -> bool {
        OPTIONAL_SPEED_UPS.contains(&name) || !self.paths.iter().any(|path| path.ends_with(".so"))
    }

    fn is_usable(&self, name: &str) -> bool {
        self.is_pure(name) || self.built_in_module().is_some()
    }

    /// The packages that it needs without any extra, and whether each has a condition.
    fn requirements(&self) -> Vec<(String, bool)> {
        let metadata = fs::read_to_string(self.records.join("METADATA")).unwrap_or_default();
        let headers = metadata.lines().take_while(|line| !line.is_empty());
        let wanted = headers.filter_map(|line| line.strip_prefix("Requires-Dist:"));
        let wanted = wanted.map(|line| line.split_once(';').unwrap_or((line, "")));
        wanted
            .filter(|(_, condition)| !condition.contains("extra"))
            .filter_map(|(wanted, condition)| {
                let is_of_name = |next: char| next.is_alphanumeric() || "-_.".contains(next);
                let name = wanted.trim().split(|next| !is_of_name(next)).next()?;
                Some((key(name), !condition.is_empty()))
            })
            .collect()
    }

    /// What a task needs to import it.
    fn files(&self) -> impl Iterator<Item = InputFile> {
        let wanted = self.paths.iter().filter(|place| is_needed(place));
        wanted.filter_map(|place| {
            let path = self.site.join(place);
            let len = path.metadata().ok().filter(fs::Metadata::is_file)?.len();
            Some(InputFile {
                place: place.clone(),
                path,
                len: Some(len),
            })
        })
    }
}

/// The executor has the same rules, and crates/python/tests/test_installed.py compares the two.
fn is_needed(place: &str) -> bool {
    if let Some((_, name)) = place.split_once(".dist-info/") {
        return SENT_RECORDS.contains(&name);
    }
    let extension = place.rsplit('.').next().unwrap_or_default();
    !UNUSED.contains(&extension) && !place.split('/').any(|name| name == "tests")
}

/// The one spelling of a package's name.
fn key(name: &str) -> String {
    name.to_lowercase().replace(['-', '.'], "_")
}
