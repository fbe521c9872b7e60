//! What a publisher adds to its owner's files. specs/protocol/sites.md §1.
//!
//! Each addition is a file below [`FOLDER`] whose path says what it is. So additions are signed,
//! fetched, challenged and paid like all files, also by edges that do not know their meaning.

use pocketmesh_types::{BlobId, Output, UnixTime, site::Domain, tree::File};
use std::collections::{BTreeMap, BTreeSet};

pub const FOLDER: &str = ".pocketmesh/";
/// The most domains that a publisher can ask for. Each needs a certificate.
pub const DOMAINS_MAX: usize = 10;

#[derive(Default)]
pub struct Additions {
    /// Compressed forms by the hash of the plain file, so none can be stale.
    pub gzipped: BTreeMap<BlobId, Output>,
    /// Hashed files of earlier versions, which open tabs may still ask for.
    pub kept: BTreeMap<String, Kept>,
    /// The owner's compressed files that differ from the plain file beside them.
    pub stale: BTreeSet<String>,
    /// Files that have changed although their names look hashed.
    pub changing: BTreeSet<String>,
    /// The rule files. A stored version may name none, and its edges must then serve them.
    pub unserved: BTreeSet<String>,
    /// What the edges of the own fleet are asked to serve the site at. The first is its address.
    pub domains: Vec<Domain>,
}

#[derive(Clone, Copy)]
pub struct Kept {
    pub content: Output,
    pub until: UnixTime,
}

impl Additions {
    /// Skips what it does not understand, which a later release may have added.
    pub fn among(files: &BTreeMap<String, Output>) -> Self {
        let mut additions = Self::default();
        for (path, &content) in files {
            additions.read(path, content);
        }
        additions.domains.truncate(DOMAINS_MAX);
        additions
    }

    fn read(&mut self, path: &str, content: Output) -> Option<()> {
        match path.strip_prefix(FOLDER)?.split_once('/')? {
            ("gzip", plain) => {
                self.gzipped.insert(plain.parse().ok()?, content);
            }
            ("kept", rest) => {
                let (until, path) = rest.split_once('/')?;
                let until = UnixTime(until.parse().ok()?);
                self.kept.insert(path.into(), Kept { content, until });
            }
            ("stale", path) => {
                self.stale.insert(path.into());
            }
            ("changing", path) => {
                self.changing.insert(path.into());
            }
            ("unserved", path) => {
                self.unserved.insert(path.into());
            }
            ("domain", rest) => self.domains.push(rest.split_once('/')?.1.parse().ok()?),
            _ => {}
        }
        Some(())
    }

    /// Whether edges serve the owner's files and domains rightly without the addition at this path.
    pub fn is_optional(path: &str) -> bool {
        let rest = path.trim_prefix(FOLDER);
        rest.starts_with("gzip/") || rest.starts_with("kept/")
    }

    /// The most important first. Those whose path says everything have the content `empty`.
    pub fn files(&self, empty: Output) -> Vec<File> {
        let mut files = Vec::new();
        let mut add = |path: String, content| {
            let path = format!("{FOLDER}{path}");
            files.push(File { path, content });
        };
        for (rank, domain) in self.domains.iter().enumerate() {
            add(format!("domain/{rank:02}/{domain}"), empty);
        }
        for path in &self.unserved {
            add(format!("unserved/{path}"), empty);
        }
        for path in &self.stale {
            add(format!("stale/{path}"), empty);
        }
        for path in &self.changing {
            add(format!("changing/{path}"), empty);
        }
        for (path, kept) in &self.kept {
            add(format!("kept/{}/{path}", kept.until.0), kept.content);
        }
        for (plain, &content) in &self.gzipped {
            add(format!("gzip/{plain}"), content);
        }
        files
    }
}
