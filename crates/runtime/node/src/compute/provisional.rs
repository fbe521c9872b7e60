//! Carries the standard output of a running task to its requester. specs/protocol/leases.md §6.
//!
//! Nothing here is stored, signed or paid, and nothing is decided by it.

use parking_lot::Mutex;
use pocketmesh_io::spawn;
use pocketmesh_network::Handle;
use pocketmesh_protocol::compute::{job::view::JobView, jobs::Jobs};
use pocketmesh_sandbox::Tap;
use pocketmesh_types::{JobId, LeaseId, PeerId, limits};
use pocketmesh_wire::{Envelope, Key, message::Piece};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::watch;

/// The least time between two pieces of a worker. A requester reads twice as many messages of a
/// peer that has finished nothing, and bans one that keeps sending more:
/// specs/protocol/network.md §3.
const PIECE_EVERY: Duration = Duration::from_millis(10);

/// What a task has written so far. Clones share the bytes. The sandbox and the wire bound them.
#[derive(Debug, Clone, Default)]
pub struct Transcript(watch::Sender<Vec<u8>>);

impl Transcript {
    /// Adds what is new in a piece, unless it leaves a gap or contradicts the bytes so far. All
    /// honest executions write the same, so one can continue where another was lost.
    fn write(&self, offset: usize, bytes: &[u8]) {
        self.0.send_if_modified(|written| {
            let new = written
                .get(offset..)
                .and_then(|known| bytes.strip_prefix(known));
            new.map(|new| written.extend_from_slice(new)).is_some()
        });
    }

    /// Lets an execution on this device write.
    pub fn into_tap(self) -> Tap {
        Tap::new(move |offset, bytes| self.write(offset, bytes))
    }

    /// Reads from the first byte on.
    pub fn reader(&self) -> TranscriptReader {
        TranscriptReader {
            written: self.0.subscribe(),
            offset: 0,
        }
    }
}

/// A position in a [`Transcript`]. A slow reader delays nobody.
#[derive(Debug)]
pub struct TranscriptReader {
    written: watch::Receiver<Vec<u8>>,
    offset: usize,
}

impl TranscriptReader {
    /// Waits for the next piece. `None` once all is read, and the transcript was dropped.
    pub async fn next(&mut self) -> Option<Vec<u8>> {
        let written = self
            .written
            .wait_for(|written| written.len() > self.offset)
            .await
            .ok()?;
        let piece = written[self.offset..]
            .chunks(limits::INLINE_BYTES_MAX)
            .next()?;
        self.offset += piece.len();
        Some(piece.to_vec())
    }

    /// All pieces that were read, joined.
    pub fn into_read(self) -> Vec<u8> {
        self.written.borrow()[..self.offset].to_vec()
    }
}

/// The requester's side: the transcripts of our jobs that have not ended.
#[derive(Debug, Default)]
pub struct Transcripts(Mutex<BTreeMap<JobId, Transcript>>);

impl Transcripts {
    /// The transcript of a job. `None` if the job does not stream, or has ended.
    pub fn of(&self, job: JobView<'_>) -> Option<Transcript> {
        (job.spec().stream && !job.is_over())
            .then(|| self.0.lock().entry(job.id()).or_default().clone())
    }

    /// Takes a piece, if its sender has a seat in the task.
    pub fn on_piece(&self, jobs: &Jobs, from: PeerId, piece: &Piece) {
        if let Some(job) = jobs.of_lease(&piece.lease)
            && let Some(lease) = job.leases().get(&piece.lease)
            && lease.worker() == from
            && lease.assignments().contains(&0)
            && let Some(transcript) = self.of(job)
        {
            transcript.write(piece.offset as usize, &piece.bytes);
        }
    }

    /// A job has ended, and so does the wait of its readers.
    pub fn close(&self, job: &JobId) {
        self.0.lock().remove(job);
    }
}

/// The worker's side: sends what tasks write to their requesters.
pub struct PieceSender {
    network: Handle,
    key: Arc<Key>,
    /// All tasks take turns, so that their number does not change the rate.
    turn: tokio::sync::Mutex<()>,
}

impl PieceSender {
    /// Creates a sender, which does nothing until a task is tapped.
    pub fn new(network: Handle, key: Arc<Key>) -> Arc<Self> {
        Arc::new(Self {
            network,
            key,
            turn: tokio::sync::Mutex::default(),
        })
    }

    /// The tap for the task of a lease.
    pub fn tap(self: &Arc<Self>, requester: PeerId, lease: LeaseId) -> Tap {
        let transcript = Transcript::default();
        spawn(Arc::clone(self).send_all(transcript.reader(), requester, lease));
        transcript.into_tap()
    }

    async fn send_all(self: Arc<Self>, mut reader: TranscriptReader, to: PeerId, lease: LeaseId) {
        let task = reader.written.clone();
        let send = async {
            while let Some(bytes) = reader.next().await {
                let piece = Piece {
                    lease,
                    offset: (reader.offset - bytes.len()) as u32,
                    bytes: bytes.into(),
                };
                let envelope = Envelope::seal(&piece.into(), Vec::new(), &*self.key);
                let _turn = self.turn.lock().await;
                // Pieces behind a lost one are of no use.
                if self.network.send(to, envelope.encode()).is_err() {
                    return;
                }
                tokio::time::sleep(PIECE_EVERY).await;
            }
        };
        // The claim brings the rest. Short tasks must not leave a growing backlog of pieces.
        tokio::select! {
            biased;
            () = send => {}
            () = dropped(task) => {}
        }
    }
}

async fn dropped(mut transcript: watch::Receiver<Vec<u8>>) {
    while transcript.changed().await.is_ok() {}
}
