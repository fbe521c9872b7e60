//! Makes the version that is published from the owner's files. specs/protocol/sites.md §1.

mod compress;

use crate::{
    Content, Error, Result,
    additions::{Additions, Kept},
    hashed,
    media::{self, Coding},
    rules::{self, Review},
    shelf::{Pin, Shelf},
    version::Version,
};
use pocketmesh_io::{blocking, now};
use pocketmesh_types::{
    BlobId, Output, limits,
    site::{self, Domain},
    tree::{self, File},
};
use std::{cmp::Reverse, io, sync::Arc, time::Duration};

/// A tab may stay open over a holiday. *Guess*.
const KEPT_DAYS: u64 = 7;
/// Kept files cost rent, and a site may be built many times a day.
const KEPT_BYTES_MAX: u64 = 256 << 20;
const PATHS_SHOWN: usize = 5;

/// What a new version is made of.
#[derive(Clone)]
pub struct Sources {
    /// It has the owner's files. Its additions do not count.
    pub draft: Arc<Version>,
    /// The version that readers have now.
    pub former: Option<Arc<Version>>,
    /// Whether its hashed files go at once.
    pub is_fresh: bool,
    pub domains: Vec<Domain>,
}

/// A version, and what its owner should know about it.
pub struct Prepared {
    pub version: Arc<Version>,
    pub notes: Vec<String>,
}

pub async fn run(shelf: &Arc<Shelf>, sources: Sources) -> Result<Prepared> {
    let mut work = Preparation {
        shelf: Arc::clone(shelf),
        pin: shelf.pin(),
        additions: Additions::default(),
        notes: Vec::new(),
    };
    // The sources pin their files, so a copy has to outlive the reading of the new version.
    let copy = sources.clone();
    let (content, work) = blocking(move || (work.content(copy), work)).await;
    Ok(Prepared {
        version: Version::read(shelf, content?).await?,
        notes: work.notes,
    })
}

struct Preparation {
    shelf: Arc<Shelf>,
    /// Holds the new blobs until their version does.
    pin: Pin,
    additions: Additions,
    notes: Vec<String>,
}

impl Preparation {
    fn content(&mut self, sources: Sources) -> Result<Content> {
        let Sources {
            draft,
            former,
            is_fresh,
            domains,
        } = sources;
        self.review(&draft)?;
        self.additions.domains = domains;
        if let Some(former) = &former {
            if !is_fresh {
                self.keep_hashed(&draft, former);
            }
            self.find_changing(&draft, former);
        }
        self.find_stale(&draft)?;
        self.compress(&draft, former.as_deref())?;
        Ok(Content {
            trees: self.trees(&draft)?,
            ..draft.content.clone()
        })
    }

    /// `site publish` has done the same, but a rollback or another client has not.
    fn review(&mut self, draft: &Version) -> Result<()> {
        let mut review = Review::new(draft.own_files().map(|(path, _)| path));
        for (path, file) in draft.own_files() {
            if Review::wants(path) && (1..=rules::REVIEWED_BYTES_MAX).contains(&file.len) {
                review.read(path, &self.shelf.store.get(file.id, file.len)?);
            }
        }
        review.refusal().map(Error::Invalid).map_or(Ok(()), Err)
    }

    fn keep_hashed(&mut self, draft: &Version, former: &Version) {
        let now = now();
        let until = now + Duration::from_hours(24 * KEPT_DAYS);
        let fresh = former.own_files();
        let mut candidates = Vec::from_iter(former.additions.kept.clone());
        candidates.extend(fresh.map(|(path, &content)| (path.clone(), Kept { content, until })));
        candidates.retain(|(path, kept)| {
            let is_removed = !draft.files.contains_key(path);
            is_removed && hashed::is(path) && kept.until > now && self.shelf.has(kept.content)
        });
        candidates.sort_by_key(|(_, kept)| Reverse(kept.until));
        let mut bytes = 0;
        candidates.retain(|(_, kept)| {
            bytes += kept.content.len;
            bytes <= KEPT_BYTES_MAX
        });
        let removed = candidates.iter().filter(|(_, kept)| kept.until == until);
        self.note(
            &format!("still served for {KEPT_DAYS} days, for open tabs"),
            removed.map(|(path, _)| path),
            "`site publish --fresh` removes such files at once",
        );
        self.additions.kept.extend(candidates);
    }

    fn find_changing(&mut self, draft: &Version, former: &Version) {
        let mut news = Vec::new();
        for (path, content) in draft.own_files().filter(|(path, _)| hashed::is(path)) {
            if former.additions.changing.contains(path) {
                self.additions.changing.insert(path.clone());
            } else if former.files.get(path).is_some_and(|old| old != content) {
                self.additions.changing.insert(path.clone());
                news.push(path);
            }
        }
        self.note(
            "changed under a name that looks hashed, so earlier readers keep the old file",
            news,
            "give such files new names",
        );
    }

    fn find_stale(&mut self, draft: &Version) -> Result<()> {
        let mut stale = Vec::new();
        for (path, &plain) in draft
            .own_files()
            .filter(|(path, _)| !rules::is_rule_file(path))
        {
            for coding in Coding::ALL {
                let path = coding.path_of(path);
                if let Some(&packed) = draft.files.get(&path)
                    && !compress::unpacks_to(&self.shelf.store, coding, packed, plain)?
                {
                    stale.push(path);
                }
            }
        }
        self.note(
            "not sent in place of the plain file, from which it differs",
            &stale,
            "rebuild such files, or delete them",
        );
        self.additions.stale.extend(stale);
        Ok(())
    }

    fn compress(&mut self, draft: &Version, former: Option<&Version>) -> Result<()> {
        for (path, &plain) in draft.own_files() {
            let own = Coding::Gzip.path_of(path);
            let has_own = draft.files.contains_key(&own) && !self.additions.stale.contains(&own);
            if has_own || rules::is_rule_file(path) || !media::is_compressible(path) {
                continue;
            }
            let known = former.and_then(|it| it.additions.gzipped.get(&plain.id));
            let packed = match known {
                Some(&packed) if self.shelf.has(packed) => packed,
                _ => match compress::gzip(&self.shelf.store, plain)? {
                    Some(bytes) => self.put(&bytes)?,
                    None => continue,
                },
            };
            self.additions.gzipped.insert(plain.id, packed);
        }
        Ok(())
    }

    /// The owner's files, of whose rule files only the rules remain.
    fn public_files(&mut self, draft: &Version) -> Result<Vec<File>> {
        let mut files = Vec::new();
        for (path, &file) in draft.own_files() {
            let content = match path.as_str() {
                rules::HEADERS | rules::REDIRECTS if (1..=rules::BYTES_MAX).contains(&file.len) => {
                    self.additions.unserved.insert(path.clone());
                    let bytes = self.shelf.store.get(file.id, file.len)?;
                    self.put(rules::public_form(path, &bytes).as_bytes())?
                }
                // Edges read neither a compressed form nor a file that is too long.
                _ if rules::is_rule_file(path) => continue,
                _ => file,
            };
            let path = path.clone();
            files.push(File { path, content });
        }
        Ok(files)
    }

    fn trees(&mut self, draft: &Version) -> Result<Vec<Output>> {
        let mut files = self.public_files(draft)?;
        let mut left_out = Vec::new();
        for file in self.additions.files(self.put(b"")?) {
            if files.len() < limits::SITE_FILES_MAX && tree::is_path(&file.path) {
                files.push(file);
            } else if Additions::is_optional(&file.path) {
                left_out.push(file.path);
            } else {
                return Err(Error::Invalid(format!(
                    "the site has no room for {}: publish fewer files, or shorter paths",
                    file.path
                )));
            }
        }
        self.note(
            "the site has no room for these additions",
            &left_out,
            "publish fewer files, or shorter paths",
        );
        let trees = site::trees(files).map_err(|error| Error::Invalid(error.to_string()))?;
        trees
            .iter()
            .map(|tree| self.put(tree.to_text().as_bytes()))
            .collect()
    }

    fn put(&self, bytes: &[u8]) -> Result<Output> {
        self.pin.add(BlobId::of(bytes));
        let id = self.shelf.store.put_durable(bytes);
        Ok(Output {
            id: id.map_err(io::Error::other)?,
            len: bytes.len() as u64,
        })
    }

    /// Adds a note, if there are any paths.
    fn note<'a>(&mut self, what: &str, paths: impl IntoIterator<Item = &'a String>, remedy: &str) {
        let mut paths = paths.into_iter().map(String::as_str);
        let shown = Vec::from_iter(paths.by_ref().take(PATHS_SHOWN)).join(", ");
        let more = match paths.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        if !shown.is_empty() {
            self.notes.push(format!("{what}: {shown}{more}; {remedy}"));
        }
    }
}
