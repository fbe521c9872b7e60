//! Writes stored files. Each gets its name only when its bytes are checked and on disk.
//! specs/protocol/backups.md §6.
//!
//! Files are fetched in the order of their bytes, with one request for those that begin in one
//! pack. So each pack is read once, however small its files are.

mod journal;
mod names;
mod owners;
mod part;
mod stamp;
mod target;

use crate::{
    Error, FileError, Report, Result, contents,
    download::Downloads,
    listing::Found,
    paths::{self, Kind},
};
use futures::{StreamExt, TryStreamExt, stream};
use names::in_the_way;
use part::Part;
use pocketmesh_io::blocking;
use pocketmesh_storage_api::storage::StoredFile;
use stamp::{Difference, Stamper};
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, HashMap, HashSet},
    fs::{self, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
    slice,
};
use target::Target;

const REQUESTS_AT_ONCE: usize = 4;
/// The paths of one request. With every character escaped, they still fit.
const REQUEST_BYTES_MAX: usize = 512 << 10;
/// What a request has for each file besides its path, in the same measure.
const ROW_BYTES: usize = 20;
/// A longer file is copied from its twin. The daemon repeats shorter ones from memory.
const TWIN_BYTES_MIN: u64 = 1 << 20;

/// All files are fetched in one task, so no other is renamed between two of its `await`s.
pub struct Fetcher<'a> {
    downloads: &'a Downloads<'a>,
    found: &'a Found,
    target: Target<'a>,
    /// Whether to replace files that have other contents.
    force: bool,
    stamper: Stamper,
    done: Cell<u64>,
    report: RefCell<Report>,
    failed: RefCell<HashSet<String>>,
    replaced: RefCell<HashSet<String>>,
}

impl<'a> Fetcher<'a> {
    pub fn new(
        downloads: &'a Downloads<'a>,
        found: &'a Found,
        target: &'a Path,
        force: bool,
    ) -> Self {
        Self {
            downloads,
            found,
            target: Target::new(found, target, force),
            force,
            stamper: Stamper::new(&found.files),
            done: Cell::new(0),
            report: RefCell::default(),
            failed: RefCell::default(),
            replaced: RefCell::default(),
        }
    }

    /// The bytes that are written, or were there.
    pub fn done(&self) -> u64 {
        self.done.get()
    }

    /// The report names each file that is missing from the target afterwards, or not as it was.
    pub async fn run(&self) -> Result<Report> {
        let had_files = self.target.has_files();
        let mut folders = Vec::new();
        // If the target cannot be written, each file says so.
        if let Err(Error::DiskFull) = self.target.begin().map_err(Error::from) {
            return Err(Error::DiskFull);
        }
        for file in &self.found.files {
            if let Some(why) = &file.problem {
                self.fail(file, format!("the backup could not read it ({why})"));
            } else if Kind::of(file) == Kind::Folder {
                let place = self.attempt(file, self.target.open_folder(file))?;
                folders.extend(place.map(|place| (file, place)));
            }
        }
        let unread = self.failed.borrow().len();
        let fetched = self.fetch_all().await;
        tracing::debug!(files = self.report.borrow().files, "fetched the files");
        if fetched.is_ok() {
            // A file that is left over harms nothing.
            let _ = self.target.end(self.failed.borrow().len() == unread);
        }
        for (folder, place) in folders.into_iter().rev() {
            self.attempt(
                folder,
                self.target.close_folder(folder, &place, &self.stamper),
            )?;
        }
        fetched?;
        if had_files {
            self.report_others();
        }
        let mut report = self.report.take();
        self.stamper.report(&mut report);
        Ok(report)
    }

    /// Names the files of the target that do not fit the fetched ones.
    fn report_others(&self) {
        let Found { view, files, .. } = self.found;
        let is_past = view.at.is_some()
            || view.snapshot.is_some()
            || files.iter().any(|it| it.is_only_backed_up);
        let is_fetched = |path: &&str| {
            let is_there = self.found.has(path) && !self.failed.borrow().contains(*path);
            is_there && (is_past || self.replaced.borrow().contains(*path))
        };
        let mut report = self.report.borrow_mut();
        let mut others = Vec::new();
        for (place, path) in self.target.others() {
            let place = place.display();
            match paths::database_of(&path).filter(is_fetched) {
                Some(database) => report.problems.push(format!(
                    "{database}: {place} is its log of another time; move that away before you open it"
                )),
                None => others.extend(is_past.then(|| place.to_string())),
            }
        }
        let Some(others) = paths::some(others.iter().map(String::as_str)) else {
            return;
        };
        let sentence = format!(
            "the target also has {others} that the backup lacked then; for exactly that state, \
             fetch into a new folder"
        );
        // A folder that is set back only in part is a mixture, as with a git repository's references.
        if self.replaced.borrow().is_empty() {
            report.warnings.push(sentence);
        } else {
            report.problems.push(sentence);
        }
    }

    async fn fetch_all(&self) -> Result<()> {
        let readable = self.found.files.iter().filter(|it| it.problem.is_none());
        let mut first_names = HashMap::new();
        let mut further_names = Vec::new();
        let mut files = Vec::new();
        for file in readable.filter(|it| paths::is_file(&it.path)) {
            let link = file.attributes.as_ref().and_then(|it| it.link.as_ref());
            // Files of different snapshots may have been links at one time, and differ now.
            let inode = link.map(|link| (link, &file.etag, file.mode, file.modified));
            match inode.map(|it| *first_names.entry(it).or_insert(file)) {
                Some(first) if first.path != file.path => further_names.push((file, first)),
                _ => files.push(file),
            }
        }
        self.fetch_files(files).await?;
        let mut copies = BTreeMap::new();
        for (file, first) in further_names {
            // A log gets its name only when its database has the fetched state.
            let is_open = |it: &str| copies.contains_key(it) || self.failed.borrow().contains(it);
            let waits = paths::database_of(&file.path).is_some_and(is_open);
            if waits || !self.link(file, first).unwrap_or(false) {
                copies.insert(&*file.path, file);
            }
        }
        self.fetch_files(copies.into_values().collect()).await
    }

    /// Gives a fetched file a further name. Returns whether it has that now.
    fn link(&self, file: &StoredFile, first: &StoredFile) -> io::Result<bool> {
        if self.failed.borrow().contains(&first.path) {
            return Ok(false);
        }
        let (original, about) = self.target.place(first)?;
        let (place, there) = self.target.place(file)?;
        let inode = |it: &Option<Metadata>| it.as_ref().map(|it| (it.dev(), it.ino()));
        let is_linked = there.is_some() && inode(&there) == inode(&about);
        let linked = match there {
            _ if is_linked => Ok(()),
            None => fs::hard_link(original, place),
            Some(there) if self.force && there.is_file() => {
                Part::find(file, place, true)?.link_to(&original)
            }
            Some(_) => Err(io::ErrorKind::AlreadyExists.into()),
        };
        linked.inspect_err(|_| self.stamper.note(Difference::HardLink, file))?;
        self.done.update(|done| done + file.len);
        let mut report = self.report.borrow_mut();
        report.files += u64::from(!is_linked);
        report.unchanged += u64::from(is_linked);
        Ok(true)
    }

    async fn fetch_files(&self, mut files: Vec<&'a StoredFile>) -> Result<()> {
        files.sort_by_key(|&it| (it.is_lost, it.position, &it.etag));
        let mut bytes = 0;
        let batches = files.chunk_by(|one, next| {
            bytes += ROW_BYTES + one.path.len();
            let [pack, next_pack] = [one, next].map(|it| it.position.map(|(pack, _)| pack));
            let goes_on = pack == next_pack && bytes < REQUEST_BYTES_MAX && !next.is_lost;
            bytes *= usize::from(goes_on);
            goes_on
        });
        let fetching = stream::iter(batches).map(|batch| self.fetch(batch));
        let last = fetching
            .buffer_unordered(REQUESTS_AT_ONCE)
            .try_concat()
            .await?;
        self.finish(last)
    }

    /// Returns those that must get their names last: links, so that nothing is written through
    /// one, and logs, which depend on their databases.
    async fn fetch(&self, batch: &[&'a StoredFile]) -> Result<Vec<Part<'a>>> {
        let mut wanted = Vec::<Part>::new();
        let mut twins = Vec::new();
        for &file in batch {
            let part = self.attempt(file, self.begin(file).await)?.flatten();
            let is_twin = wanted.last().is_some_and(|it| it.file.etag == file.etag);
            if is_twin && file.len >= TWIN_BYTES_MIN {
                twins.extend(part);
            } else {
                wanted.extend(part);
            }
        }
        let downloaded = self.download_all(wanted).await?;
        let mut whole = self.check_all(downloaded).await?;
        let mut copies = Vec::new();
        for mut twin in twins {
            let filled = match whole.iter().find(|it| it.has_bytes_of(&twin)) {
                Some(first) => twin.copy(first, &self.done).await,
                None => self.download(slice::from_mut(&mut twin)).await,
            };
            copies.extend(self.attempt(twin.file, filled)?.map(|()| twin));
        }
        whole.extend(self.check_all(copies).await?);
        part::sync(&whole).await?;
        let (last, files) = whole.into_iter().partition(|it| {
            Kind::of(it.file) == Kind::Link || paths::database_of(&it.file.path).is_some()
        });
        self.finish(files).map(|()| last)
    }

    /// Returns the parts that are whole. One that fails does not keep the later ones from coming.
    async fn download_all(&self, mut parts: Vec<Part<'a>>) -> Result<Vec<Part<'a>>> {
        if parts.len() > 1 {
            match self.download(&mut parts).await {
                Err(Error::File(_)) => {}
                other => return other.map(|()| parts),
            }
        }
        let mut whole = Vec::new();
        for mut part in parts {
            let filled = self.download(slice::from_mut(&mut part)).await;
            whole.extend(self.attempt(part.file, filled)?.map(|()| part));
        }
        Ok(whole)
    }

    /// Returns the parts that have the right bytes, if need be after a second download.
    async fn check_all(&self, parts: Vec<Part<'a>>) -> Result<Vec<Part<'a>>> {
        let verdicts = part::check(&parts).await;
        let mut right = Vec::new();
        for (mut part, is_right) in parts.into_iter().zip(verdicts) {
            if is_right {
                right.push(part);
            } else {
                let repaired = self.download_again(&mut part).await;
                right.extend(self.attempt(part.file, repaired)?.map(|()| part));
            }
        }
        Ok(right)
    }

    async fn download_again(&self, part: &mut Part<'_>) -> Result<()> {
        tracing::debug!(
            path = part.file.path,
            "a partial file was damaged: fetching all of it"
        );
        part.empty(&self.done)?;
        self.download(slice::from_mut(part)).await?;
        if part::check(slice::from_ref(part)).await != [true] {
            return part.refuse(FileError::Corrupted);
        }
        Ok(())
    }

    async fn download(&self, parts: &mut [Part<'_>]) -> Result<()> {
        let wanted = parts.iter().map(|part| (part.file, part.len()));
        let mut download = self.downloads.start(&self.found.view, wanted);
        for part in parts {
            part.fill(&mut download, &self.done).await?;
        }
        Ok(())
    }

    /// `None` if the file is there already.
    async fn begin(&self, file: &'a StoredFile) -> Result<Option<Part<'a>>> {
        let (place, there) = self.target.place(file)?;
        if let Some(there) = &there {
            if !(there.is_file() || there.is_symlink()) {
                return Err(in_the_way(&place).into());
            }
            if self.is_same(file, &place, there).await? {
                if self.force {
                    self.stamper.stamp(&place, file)?;
                }
                self.report.borrow_mut().unchanged += 1;
                return Ok(None);
            }
            if !self.force {
                return Err(FileError::Differs(place).into());
            }
        }
        let part = Part::find(file, place, there.is_some())?;
        self.done.update(|done| done + part.len());
        Ok(Some(part))
    }

    /// Compares contents: a damaged file keeps its length and time.
    async fn is_same(&self, file: &StoredFile, place: &Path, there: &Metadata) -> Result<bool> {
        if there.len() != file.len || there.is_symlink() != (Kind::of(file) == Kind::Link) {
            return Ok(false);
        }
        let place = place.to_owned();
        if !contents::is_checkable(file) && !self.force {
            let mut part = Part::find(file, place, true)?;
            self.download(slice::from_mut(&mut part)).await?;
            return Ok(part.compare().await?);
        }
        let etag = file.etag.clone();
        // With `--force`, a file that cannot be read is replaced.
        let is_same = blocking(move || contents::has_etag(&place, &etag).unwrap_or(false)).await;
        if is_same {
            self.done.update(|done| done + file.len);
        }
        Ok(is_same)
    }

    fn finish(&self, parts: Vec<Part<'_>>) -> Result<()> {
        for part in parts {
            let path = &part.file.path;
            let finished = match paths::database_of(path) {
                Some(database)
                    if self.failed.borrow().contains(database) && part.lies_beside(database) =>
                {
                    part.refuse(FileError::ForeignLog)
                }
                _ => part.finish(&self.stamper),
            };
            if let Some(bytes) = self.attempt(part.file, finished)? {
                self.replaced
                    .borrow_mut()
                    .extend(part.replaces.then(|| path.clone()));
                let mut report = self.report.borrow_mut();
                report.files += 1;
                report.links += u64::from(Kind::of(part.file) == Kind::Link);
                report.bytes += bytes;
            }
        }
        Ok(())
    }

    /// Notes an error that concerns only this file, and passes any other on.
    fn attempt<T>(
        &self,
        file: &StoredFile,
        done: Result<T, impl Into<Error>>,
    ) -> Result<Option<T>> {
        match done.map_err(Into::into) {
            Err(Error::File(why)) => {
                self.fail(file, why.to_string());
                Ok(None)
            }
            other => other.map(Some),
        }
    }

    fn fail(&self, file: &StoredFile, why: String) {
        self.failed.borrow_mut().insert(file.path.clone());
        let problems = &mut self.report.borrow_mut().problems;
        problems.push(format!("{}: {why}", file.path));
    }
}
