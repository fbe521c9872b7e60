//! Decides every deletion of the owner's data, and logs what goes and why.
//! specs/protocol/housekeeping.md §6.
//!
//! [`Why`] lists all rules. Nothing goes because the daemon does not know it: see
//! [`set_aside`](super::set_aside). Checkpoints and starts only complete removals that are in the
//! journal, and the blob store evicts only what nothing pins.

mod ages;

pub use ages::Ages;

use pocketmesh_home::{
    Home, Storage,
    services::{self, Documents},
};
use pocketmesh_protocol::compute::jobs::Jobs;
use pocketmesh_store::journal;
use pocketmesh_types::{Instant, JobId};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::BTreeSet,
    fmt::{self, Display},
    fs, io,
    path::Path,
};

/// The most fetched jobs that are kept. Each turn of a chat is one, and each takes memory.
const FETCHED_JOBS_MAX: usize = 256;

/// Something that is kept for a time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Item {
    /// A finished job whose result nobody has fetched. The levels of its reduction go with it.
    Unfetched(JobId),
    /// The same, from the moment at which its result is fetched.
    Fetched(JobId),
    /// One of the [`Documents`] of a service, by its name.
    Document(String),
}

/// The rule by which something goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Why {
    Asked,
    Old,
    FetchedLongAgo,
    FetchedBeforeMany,
    FetchedAndCrowded,
    LongHistory,
}

impl Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Asked => "its owner has asked for that",
            Self::Old => "the daemon has run for `storage.keep_results` since it was written",
            Self::FetchedLongAgo => {
                "the daemon has run for `storage.keep_fetched` since it was fetched"
            }
            Self::FetchedBeforeMany => "it was fetched, and so were too many jobs after it",
            Self::FetchedAndCrowded => "it was fetched, and the quota is nearly used up",
            Self::LongHistory => "the history of payments has outgrown its share of the quota",
        })
    }
}

/// What a look at the data folder has found.
pub struct Stock<'a> {
    pub jobs: &'a Jobs,
    /// From [`documents`].
    pub documents: Vec<String>,
    /// Whether only the removal of a job can make room in the folder.
    pub lacks_room: bool,
}

/// The items that go now. Only their age can remove those that nobody has fetched.
pub fn due(ages: &mut Ages, now: Instant, stock: Stock<'_>, storage: &Storage) -> Vec<(Item, Why)> {
    let jobs = stock.jobs;
    ages.look(now, jobs.revision(), stock.documents, || {
        finished(jobs).collect()
    });
    // Unfetched jobs come first, and may be many. They are read only if one can be due.
    let first = if ages.oldest() >= storage.keep_results.0 {
        Item::Unfetched(JobId::default())
    } else {
        Item::Fetched(JobId::default())
    };
    let mut due = Vec::new();
    let mut fetched = Vec::new();
    for (item, age) in ages.starting_at(first) {
        match *item {
            Item::Fetched(_) if age >= storage.keep_fetched.0 => {
                due.push((item.clone(), Why::FetchedLongAgo));
            }
            Item::Fetched(job) => {
                // The wall clock only orders jobs that were fetched between the same two looks.
                let at = jobs.releases().get(&job).map(|release| release.at);
                fetched.push((Reverse(age), at, job));
            }
            _ if age >= storage.keep_results.0 => due.push((item.clone(), Why::Old)),
            _ => {}
        }
    }
    fetched.sort_unstable();
    let (count, why) = match fetched.len().saturating_sub(FETCHED_JOBS_MAX) {
        // One at a time, because only the next look shows what that has freed.
        0 if stock.lacks_room && due.is_empty() => (1, Why::FetchedAndCrowded),
        excess => (excess, Why::FetchedBeforeMany),
    };
    let earliest = fetched.into_iter().take(count);
    due.extend(earliest.map(|(.., job)| (Item::Fetched(job), why)));
    due
}

fn finished(jobs: &Jobs) -> impl Iterator<Item = Item> {
    let reductions = jobs.iter().filter_map(|job| jobs.reduction(&job.id()));
    let levels: BTreeSet<JobId> = reductions.flat_map(|it| it.levels()).copied().collect();
    (jobs.iter().filter(|job| job.is_over()).map(|job| job.id()))
        .filter(move |id| !levels.contains(id) && !jobs.is_reducing(id))
        .filter_map(move |id| match jobs.releases().get(&id) {
            None => Some(Item::Unfetched(id)),
            Some(release) => (!release.is_removed).then_some(Item::Fetched(id)),
        })
}

/// The names of the documents that services have written. Other files beside them never expire.
pub fn documents(home: &Home) -> Vec<String> {
    let mut all = Vec::new();
    for Documents { folder, is_own } in services::documents() {
        let files = fs::read_dir(folder.path(home.dir()))
            .into_iter()
            .flatten()
            .flatten();
        let names = files.filter_map(|file| file.file_name().into_string().ok());
        all.extend(names.filter(|name| is_own(name)));
    }
    all
}

/// Removes a document from the data folder `dir`.
pub fn remove_document(dir: &Path, name: &str, why: Why) -> io::Result<()> {
    services::documents()
        .filter(|documents| (documents.is_own)(name))
        .try_for_each(|documents| remove_file(&documents.folder.path(dir).join(name), why))
}

/// Removes the oldest segments of the journal, until the others have at most `bytes_max`.
pub fn trim_history(home: &Home, bytes_max: u64) -> io::Result<()> {
    let segments = journal::archive(home.dir())?;
    let mut bytes: u64 = segments.iter().map(|(_, len)| len).sum();
    for (path, len) in segments {
        if bytes <= bytes_max {
            break;
        }
        remove_file(&path, Why::LongHistory)?;
        bytes -= len;
    }
    Ok(())
}

/// Removes a file by one of the rules.
pub fn remove_file(path: &Path, why: Why) -> io::Result<()> {
    fs::remove_file(path)?;
    tracing::info!("removed {}, because {why}", path.display());
    Ok(())
}

/// Logs the removal of a job. Its files go when that is in the journal.
pub fn log_removal(job: &JobId, why: Why) {
    tracing::info!("removed job {job} with its results, because {why}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::pins::tests::{ended, job, peer};
    use pocketmesh_protocol::{End, Peer, compute::Record};
    use pocketmesh_store::{FolderLock, Index};
    use pocketmesh_types::{JobSpec, UnixTime, span::Span};
    use std::time::Duration;

    const MINUTE: Duration = Duration::from_secs(60);

    /// A daemon that keeps results for ten minutes, and fetched ones for two.
    struct Daemon {
        peer: Peer,
        ages: Ages,
        now: Instant,
        index: Index,
        _folder: tempfile::TempDir,
    }

    impl Daemon {
        fn new() -> Self {
            let folder = tempfile::tempdir().expect("a folder");
            let lock = FolderLock::acquire(folder.path()).expect("locked");
            let (index, _) = Index::open(&lock, 1 << 20).expect("an index");
            Self {
                peer: peer(),
                ages: Ages::open(index.tree(Ages::TREE).expect("a tree")),
                now: Instant::default(),
                index,
                _folder: folder,
            }
        }

        fn restart(&mut self) {
            self.ages.save();
            self.ages = Ages::open(self.index.tree(Ages::TREE).expect("a tree"));
            self.now = Instant::default();
        }

        /// Ends a job while the wall clock says `at`.
        fn finish(&mut self, number: u128, at: UnixTime) -> JobId {
            let nonce = number.to_le_bytes();
            let (id, records) = ended(JobSpec { nonce, ..job(0) }, End::Complete, at);
            for record in records {
                self.peer.restore(record);
            }
            id
        }

        fn fetch(&mut self, job: JobId, at: UnixTime) {
            let removed = false;
            self.peer.restore(Record::Released { job, at, removed });
        }

        fn look(&mut self, after: Duration, lacks_room: bool) -> Vec<(Item, Why)> {
            self.now = self.now + after;
            let stock = Stock {
                jobs: self.peer.jobs(),
                documents: Vec::new(),
                lacks_room,
            };
            let storage = Storage {
                keep_results: Span(10 * MINUTE),
                keep_fetched: Span(2 * MINUTE),
                ..Storage::default()
            };
            due(&mut self.ages, self.now, stock, &storage)
        }
    }

    #[test]
    fn only_running_time_counts_and_it_adds_up_over_restarts() {
        for at in [0, u64::MAX] {
            let mut daemon = Daemon::new();
            let job = daemon.finish(0, UnixTime(at));
            for _ in 0..10 {
                assert_eq!(daemon.look(60_000 * MINUTE, true), []);
                daemon.restart();
            }
            let due = daemon.look(MINUTE, false);
            assert_eq!(due, [(Item::Unfetched(job), Why::Old)]);
        }
    }

    #[test]
    fn fetched_jobs_go_in_the_order_of_fetching_even_if_the_clock_is_set_back() {
        let mut daemon = Daemon::new();
        let ids: Vec<JobId> = (0..600).map(|n| daemon.finish(n, UnixTime(0))).collect();
        let first = Item::Fetched(ids[0]);
        daemon.fetch(ids[0], UnixTime(u64::MAX));
        assert_eq!(daemon.look(MINUTE, false), []);
        for &job in &ids[1..FETCHED_JOBS_MAX] {
            daemon.fetch(job, UnixTime(0));
        }
        let due = daemon.look(MINUTE, true);
        assert_eq!(due, [(first.clone(), Why::FetchedAndCrowded)]);
        daemon.fetch(ids[FETCHED_JOBS_MAX], UnixTime(0));
        let due = daemon.look(Duration::ZERO, false);
        assert_eq!(due, [(first.clone(), Why::FetchedBeforeMany)]);
        assert_eq!(daemon.look(MINUTE, true), [(first, Why::FetchedLongAgo)]);
    }
}
