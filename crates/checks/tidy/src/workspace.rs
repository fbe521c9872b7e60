//! Reads the repository into the model that the rules judge. No other module of this crate reads
//! the disk.

use std::collections::BTreeSet;
use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::{DependencyKind, MetadataCommand};

use crate::arrows::{Dependency, Package, Use};
use crate::features::{self, Features};
use crate::manifests::Manifest;
use crate::outline::{Outline, ParseError};
use crate::ratchet::{self, Ratchet, RatchetError};

/// The folders with our Rust code.
const CODE: [&str; 3] = ["crates", "bin", "simulations"];

/// The repository, as the rules see it.
#[derive(Clone, Debug)]
pub struct Workspace {
    pub root: PathBuf,
    /// The crates of the workspace.
    pub packages: Vec<Package>,
    pub manifests: Vec<Manifest>,
    /// The manifest of the workspace.
    pub root_manifest: Manifest,
    /// The `clippy.toml` of the workspace.
    pub bans: Manifest,
    /// The `clippy.toml` files of single crates.
    pub bans_of_crates: Vec<Manifest>,
    /// All our Rust files.
    pub outlines: Vec<Outline>,
    pub ratchet: Ratchet,
    /// The tracked files and folders at the top level.
    pub top_level: BTreeSet<String>,
    /// The pages in `specs/`, relative to the root.
    pub pages: Vec<String>,
}

/// The Cargo that runs this process, or else the one on the path.
pub fn cargo() -> Command {
    Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// The repository cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("{path}: {source}", path = path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("`cargo metadata` failed: {0}")]
    Metadata(#[from] cargo_metadata::Error),
    #[error("{path}: {source}", path = path.display())]
    Toml {
        path: PathBuf,
        source: toml::de::Error,
    },
    #[error(transparent)]
    Rust(#[from] ParseError),
    #[error(transparent)]
    Ratchet(#[from] RatchetError),
    #[error("`cargo tree` failed: {0}")]
    Tree(String),
}

impl Workspace {
    /// Reads the repository that contains this crate.
    ///
    /// # Errors
    /// Fails if a file is missing or cannot be parsed.
    pub fn read() -> Result<Self, ReadError> {
        let metadata = MetadataCommand::new()
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .no_deps()
            .exec()?;
        let root = metadata.workspace_root.clone().into_std_path_buf();
        let packages: Vec<_> = metadata
            .packages
            .iter()
            .map(|package| package_of(&root, package))
            .collect();
        let bans = |package: &Package| package.manifest.replace("Cargo.toml", "clippy.toml");
        let bans_of_crates = packages
            .iter()
            .map(bans)
            .filter(|path| root.join(path).exists());
        let bans_of_crates = bans_of_crates
            .map(|path| manifest(&root, &path))
            .collect::<Result<_, _>>()?;
        let manifests = packages
            .iter()
            .map(|package| manifest(&root, &package.manifest))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            manifests,
            packages,
            bans: manifest(&root, "clippy.toml")?,
            bans_of_crates,
            root_manifest: manifest(&root, "Cargo.toml")?,
            outlines: outlines(&root)?,
            ratchet: Ratchet::parse(&read(&root.join(ratchet::PATH))?)?,
            top_level: top_level(&root)?,
            pages: pages(&root)?,
            root,
        })
    }

    /// The text of the file at `path`, relative to the root.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn text(&self, path: &str) -> Result<String, ReadError> {
        read(&self.root.join(path))
    }

    /// The packages that plain commands compile, with their features: first for the build alone,
    /// and then with the tests included.
    ///
    /// # Errors
    /// Fails if Cargo cannot resolve the workspace.
    pub fn features(&self) -> Result<(Features, Features), ReadError> {
        Ok((self.tree("normal,build")?, self.tree("normal,build,dev")?))
    }

    fn tree(&self, edges: &str) -> Result<Features, ReadError> {
        let mut command = cargo();
        command.args([
            "tree",
            "--locked",
            "--prefix",
            "none",
            "--format",
            features::FORMAT,
            "--edges",
            edges,
        ]);
        let output = command.current_dir(&self.root).output();
        let output = output.map_err(|source| ReadError::Io {
            path: PathBuf::from("cargo"),
            source,
        })?;
        if !output.status.success() {
            return Err(ReadError::Tree(
                String::from_utf8_lossy(&output.stderr).into_owned(),
            ));
        }
        Ok(features::parse(&String::from_utf8_lossy(&output.stdout)))
    }
}

fn package_of(root: &Path, package: &cargo_metadata::Package) -> Package {
    let dependency = |dependency: &cargo_metadata::Dependency| Dependency {
        name: dependency.name.clone(),
        used_in: if dependency.kind == DependencyKind::Development {
            Use::Tests
        } else {
            Use::Build
        },
    };
    Package {
        name: package.name.to_string(),
        manifest: relative(root, package.manifest_path.as_std_path()),
        dependencies: package.dependencies.iter().map(dependency).collect(),
    }
}

fn manifest(root: &Path, path: &str) -> Result<Manifest, ReadError> {
    let file = root.join(path);
    let table = toml::from_str(&read(&file)?);
    Ok(Manifest {
        path: path.to_owned(),
        table: table.map_err(|source| ReadError::Toml { path: file, source })?,
    })
}

fn outlines(root: &Path) -> Result<Vec<Outline>, ReadError> {
    let mut files = Vec::new();
    for folder in CODE
        .map(|folder| root.join(folder))
        .into_iter()
        .filter(|folder| folder.is_dir())
    {
        collect_rust(&folder, &mut files)?;
    }
    files
        .iter()
        .map(|file| Ok(Outline::of(&relative(root, file), &read(file)?)?))
        .collect()
}

/// All `.rs` files under `folder`, sorted by name, except build output and hidden folders.
fn collect_rust(folder: &Path, into: &mut Vec<PathBuf>) -> Result<(), ReadError> {
    for path in entries(folder)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name == "target" || name.starts_with('.') {
            continue;
        }
        if path.is_dir() {
            collect_rust(&path, into)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            into.push(path);
        }
    }
    Ok(())
}

/// The entries that git tracks, so that notes and results of the person at work do not count.
/// Without git, everything that is there.
fn top_level(root: &Path) -> Result<BTreeSet<String>, ReadError> {
    let tracked = Command::new("git")
        .args(["ls-files", "-z"])
        .current_dir(root)
        .output();
    if let Some(output) = tracked.ok().filter(|output| output.status.success()) {
        let files = String::from_utf8_lossy(&output.stdout).into_owned();
        return Ok(files
            .split_terminator('\0')
            .filter_map(|file| file.split('/').next())
            .map(str::to_owned)
            .collect());
    }
    let present = entries(root)?.into_iter().map(|path| relative(root, &path));
    Ok(present.filter(|name| name != "target").collect())
}

fn pages(root: &Path) -> Result<Vec<String>, ReadError> {
    let pages = entries(&root.join("specs/protocol"))?;
    let is_page = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "md");
    Ok(pages
        .iter()
        .filter(|path| is_page(path))
        .map(|path| relative(root, path))
        .collect())
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>, ReadError> {
    let failed = |source| ReadError::Io {
        path: folder.to_owned(),
        source,
    };
    let entries = fs::read_dir(folder).map_err(failed)?;
    let mut paths = entries
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()
        .map_err(failed)?;
    paths.sort();
    Ok(paths)
}

fn read(path: &Path) -> Result<String, ReadError> {
    fs::read_to_string(path).map_err(|source| ReadError::Io {
        path: path.to_owned(),
        source,
    })
}

fn relative(root: &Path, path: &Path) -> String {
    let below = path.trim_prefix(root);
    below
        .components()
        .map(|part| part.as_os_str().to_string_lossy())
        .collect::<Vec<_>>()
        .join("/")
}
