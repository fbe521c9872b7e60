//! Restores the state of the previous run: reads the journal into a peer, and brings the results
//! and the pins up to date.

mod results;

use crate::{
    compute::{
        Kept, job_blobs,
        job_notes::NotesTable,
        pins,
        proofs::{Claims, ProofStore, claims},
        results::Results,
    },
    disk::{Files, retention::Ages, set_aside},
    journal::{
        Appender, Entry, HighWaterMark,
        checkpoint::Content,
        condense::{Condenser, Forgotten},
        replay::{self, Decoded},
    },
};
use pocketmesh_blobs::Store;
use pocketmesh_home::{Home, KeyError};
use pocketmesh_ledger::journal::{HeaderError, ReadError};
use pocketmesh_protocol::{self as protocol, Config, Peer, compute::Record};
use pocketmesh_store::{FolderLock, Index, index, journal};
use pocketmesh_types::{Bytes, JobId, RangeSet};
use pocketmesh_wire::Key;
use results::Restorer;
use std::{io, sync::Arc};

/// The state that was restored from disk.
pub struct Recovered {
    /// The peer, with its jobs and its accounts.
    pub peer: Peer,
    pub jobs: Kept,
    pub files: Files,
    /// The journal's events. `None` if the journal is damaged.
    pub events: Option<journal::Events>,
    /// Why payments are stopped, if they are.
    pub damage: Option<String>,
    /// Why results of the journal could not be written to their files.
    pub unwritten: Option<io::Error>,
}

/// The state into which the journal's records are replayed.
struct Replay<'a> {
    peer: Peer,
    job_notes: NotesTable,
    restorer: Restorer<'a>,
    store: &'a Store,
    proof_store: ProofStore,
    /// The blobs in the records of submissions.
    blobs: Vec<(JobId, Vec<Bytes>)>,
    records: u64,
    /// The content of the checkpoint at the journal's beginning, while it is being read.
    checkpoint: Option<Content>,
    /// Why results could not be restored.
    unwritten: Option<io::Error>,
    damage: Option<String>,
}

/// What to do about a journal that is an old copy.
const OLD_COPY_ADVICE: &str =
    "if there is no newer one, remove the folder `index`: payments then continue from this one";

/// Why the state of a data folder cannot be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Journal(#[from] pocketmesh_store::journal::OpenError),
    #[error("failed to use the index: {0}")]
    Index(#[from] index::UseError),
}

/// Reads the journal.
///
/// The daemon also starts with a damaged journal. It then knows no jobs, accepts none, works for
/// nobody and makes no payments. But it still serves its blobs, and tells its owner what is wrong.
pub fn recover(
    home: &Home,
    lock: &FolderLock,
    index: Index,
    config: Config,
    store: &Store,
) -> Result<Recovered, RecoverError> {
    let results = Results::new(home.results());
    let mut claims = Claims::open(index.tree(claims::TREE)?, home.claims());
    let ages = Ages::open(index.tree(Ages::TREE)?);
    let marks = index.tree(HighWaterMark::TREE)?;
    let proof_store = ProofStore::new(Home::proofs_of(home.dir()));
    let mut replay = Replay::new(config.clone(), &results, store, proof_store.clone());
    let forgotten = Forgotten::default();
    let key = Key::from_seed(home.seed()?.bytes());
    let opened = replay.open(home, lock, key, forgotten.clone());
    let Replay {
        mut peer,
        mut job_notes,
        mut damage,
        unwritten,
        restorer,
        ..
    } = replay;
    let (journal, events, high_water_mark) = match opened {
        Ok(opened) => {
            warn_of_truncation(opened.recovered.truncated_bytes);
            let (high_water_mark, behind) = HighWaterMark::check(marks, &opened.recovered)?;
            damage = damage.or_else(|| Some(format!("{}; {OLD_COPY_ADVICE}", behind?)));
            claims.sweep(peer.jobs());
            restorer.finish(peer.jobs(), damage.is_none());
            (
                Appender::new(opened.journal),
                Some(opened.events),
                high_water_mark,
            )
        }
        Err(error) if is_damage(&error) => {
            peer = Peer::new(config);
            job_notes = NotesTable::default();
            pins::hold_all_blobs(store);
            damage = Some(error.to_string());
            (Appender::broken(), None, HighWaterMark::disabled(marks))
        }
        Err(error) => return Err(error.into()),
    };
    if let Some(reason) = &damage {
        tracing::error!("PAYMENTS ARE STOPPED: {reason}");
    }
    if let Some(seed) = home.fleet_key()? {
        peer.own_fleet(Key::from_seed(seed.bytes()));
    }
    Ok(Recovered {
        peer,
        jobs: Kept {
            notes: job_notes,
            results,
            claims,
            proof_store,
        },
        files: Files {
            journal,
            high_water_mark,
            forgotten,
            ages,
            index: Arc::new(index),
        },
        events,
        damage,
        unwritten,
    })
}

/// Whether the journal is damaged. One of another release or another peer is not.
fn is_damage(error: &journal::OpenError) -> bool {
    matches!(
        error,
        journal::OpenError::Unreadable {
            source: ReadError::Damage(_)
                | ReadError::Header(HeaderError::NotAJournal | HeaderError::Damaged),
            ..
        }
    )
}

fn warn_of_truncation(bytes: u64) {
    if bytes > 0 {
        tracing::warn!(
            bytes,
            "removed an incomplete batch from the journal's end; nothing relied on it"
        );
    }
}

impl<'a> Replay<'a> {
    fn new(
        config: Config,
        results: &'a Results,
        store: &'a Store,
        proof_store: ProofStore,
    ) -> Self {
        Self {
            peer: Peer::new(config),
            job_notes: NotesTable::default(),
            restorer: Restorer::new(results, store),
            store,
            proof_store,
            blobs: Vec::new(),
            records: 0,
            checkpoint: None,
            unwritten: None,
            damage: None,
        }
    }

    /// Opens the journal, and replays it unless it is damaged.
    fn open(
        &mut self,
        home: &Home,
        lock: &FolderLock,
        key: Key,
        forgotten: Forgotten,
    ) -> Result<journal::Opened, journal::OpenError> {
        let me = self.peer.settlement().accounts().me();
        let context = pocketmesh_home::journal_context(home.first_network(), &me);
        let path = home.journal();
        let inspected = if path.exists() {
            // A replay writes results again. One that stopped at damage would leave fewer than it
            // has found.
            let scanned = journal::scan(home.dir(), context, |_, payload| {
                if let Some(job) = Entry::removed_job(payload) {
                    self.restorer.expect_removal(job);
                }
                Ok(())
            });
            scanned.map(drop)
        } else {
            set_aside::notice_lost_journal(home, self.store)
                .map_err(|source| journal::OpenError::Io { path, source })
        };
        let condenser = Condenser {
            key,
            forgotten,
            is_only_copy: self.restorer.is_only_copy(),
        };
        let opened =
            inspected.and_then(|()| replay::open(lock, context, condenser, |it| self.take(it)));
        self.restorer.hold_unknown(self.peer.jobs());
        self.restorer.pin_inputs(self.peer.jobs());
        self.restore_blobs();
        opened
    }

    /// Call this after the last record: only then is it known which jobs continue.
    fn restore_blobs(&mut self) {
        let jobs = self.peer.jobs();
        for (id, blobs) in &self.blobs {
            if let Some(job) = jobs.get(id)
                && (!job.is_over() || jobs.is_reducing(id))
                && let Err(error) = job_blobs::restore(self.store, blobs)
            {
                tracing::warn!(%error, "failed to restore the input of a job");
            }
        }
    }

    fn take(&mut self, decoded: Decoded) {
        let Decoded {
            sequence,
            entry,
            payload,
        } = decoded;
        if let Entry::Checkpoint(end) = &entry {
            let content = self.checkpoint.take().unwrap_or_default();
            if !end.is_of(&self.peer.settlement().accounts().me(), content) {
                let advice = "restore the journal from a backup";
                self.damage = Some(format!(
                    "the checkpoint in record {sequence} is not signed by this peer; {advice}"
                ));
            }
            return;
        }
        if sequence > 0 && self.records == 0 {
            self.checkpoint = Some(Content::default());
        }
        self.records += 1;
        if let Some(content) = &mut self.checkpoint {
            content.add(&payload);
        }
        self.take_entry(sequence, entry);
    }

    /// Restores what the daemon itself keeps about a record of computing.
    fn take_record(&mut self, record: &mut Record) {
        if let Record::Refuted {
            job, task, worker, ..
        } = &*record
        {
            let place = self.proof_store.place(job, *task, worker);
            self.job_notes.of_mut(*job).refute(*worker, *task, place);
        }
        if let Record::Submitted {
            origins,
            job,
            inputs,
            blobs,
            reduce,
            ..
        } = &*record
        {
            let id = JobId(pocketmesh_wire::envelope::id(&job.clone().into()));
            self.job_notes.of_mut(id).inputs = *inputs;
            self.job_notes.of_mut(id).origins = *origins;
            job_blobs::keep(self.store, &id, blobs);
            self.blobs.push((id, blobs.clone()));
            if !self.restorer.is_removed(&id) {
                // Other jobs need no inputs once they have ended, which only a later record tells.
                if reduce.is_some() || job.native.as_ref().is_some_and(|native| native.rows) {
                    pins::pin_inputs(self.store, job, &id);
                }
                pins::pin_names(self.store, job, inputs.names(), &id);
                self.store.pin(origins.id, id.0);
                if let Some(reduce) = reduce {
                    self.store.pin(reduce.program, pins::inputs_of(&id));
                }
            }
        }
        self.restorer.doubt(record, self.peer.jobs());
        if let Err(error) = keep(record, &mut self.restorer) {
            // Later errors may only follow from the first one.
            self.unwritten.get_or_insert(error);
        }
    }

    fn take_entry(&mut self, sequence: u64, entry: Entry) {
        entry.add_to(&mut self.job_notes.stories);
        match entry {
            Entry::Protocol(mut record) => {
                if let protocol::Record::Compute(record) = &mut *record {
                    self.take_record(record);
                }
                self.peer.restore(*record);
            }
            // After the first bad record, no other credit record is trusted.
            Entry::Credit { record, .. } if self.damage.is_none() => {
                match self.peer.restore_credit(&record) {
                    Ok(()) => {}
                    Err(why) => {
                        let advice = "`pocketmesh ledger audit` says more; restore the journal \
                                      from a backup";
                        self.damage = Some(format!(
                            "record {sequence} of the journal is bad: {why}; {advice}"
                        ));
                    }
                }
            }
            Entry::Credit { .. }
            | Entry::Noted { .. }
            | Entry::Story { .. }
            | Entry::Checkpoint(_) => {}
        }
    }
}

/// Restores the results of a record, and their pins. Removes results whose outputs are lost, so
/// that their tasks run again.
fn keep(record: &mut Record, restorer: &mut Restorer<'_>) -> io::Result<()> {
    match record {
        Record::Reduced { job, outcome } => {
            if let Ok(outcome) = outcome {
                restorer.on_merged(job, outcome);
            }
        }
        Record::Final { job, tasks } | Record::Delivered { job, tasks, .. } => {
            restorer.on_results(job, tasks)?;
        }
        Record::Compacted {
            job, finals, bytes, ..
        } => {
            let stated = RangeSet::from_ranges(finals);
            restorer.on_compacted(job, &stated)?;
            *finals = restorer.surviving(job, &stated, *bytes).ranges().collect();
        }
        Record::Released { job, removed, .. } => restorer.on_released(job, *removed)?,
        Record::Submitted { .. }
        | Record::Granted { .. }
        | Record::Checkpointed { .. }
        | Record::Drawn { .. }
        | Record::Agreed { .. }
        | Record::WindowFinal { .. }
        | Record::Refuted { .. }
        | Record::BrokeOff { .. }
        | Record::Reopened { .. }
        | Record::Acquitted { .. }
        | Record::Convicted { .. }
        | Record::Contested { .. }
        | Record::Steered { .. }
        | Record::Expired { .. }
        | Record::Reputation { .. }
        | Record::Closed { .. } => {}
    }
    Ok(())
}
