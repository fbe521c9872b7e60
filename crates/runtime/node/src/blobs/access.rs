//! Decides who may download which blob from this peer, and which share of the uplink pays for it.
//!
//! 1. Only the requester of a task may download its outputs. To all others the blob does not exist.
//! 2. A peer that we told of a blob has a reserved share of the uplink ([`Uplink::promise`]).
//! 3. Peers that fetch a blob at the same time as we do (its co-fetchers) may together download it
//!    from us twice. The blob came to us from one of them or from their requester. So a list of
//!    co-fetchers never makes us send more than twice what we received.
//! 4. Every other peer is a stranger. Strangers share a small part of the uplink.
//! 5. While the owner's rules pause this device, co-fetchers and strangers get nothing more.
//! 6. Until the owner has chosen a mesh, the only strangers that are served are the owner's fleet
//!    and the devices that the owner trusts.

use hashlink::LruCache;
use pocketmesh_blobs::Uplink;
use pocketmesh_types::{BlobId, Checkpoint, Hash, Outcome, Output, PeerId, TaskInput};
use pocketmesh_wire::{Message, message::NativeLease};
use std::{collections::BTreeSet, sync::Arc};

/// Outputs whose requester is remembered, more than a worker has open under all its leases. The
/// oldest are forgotten first.
const RESULTS_MAX: usize = 1 << 16;
/// Blobs whose co-fetchers are remembered, enough for the files of some trees.
const SHARED_MAX: usize = 1 << 14;
/// The co-fetchers' share is promised to them in portions of this size: a few requests ahead, with
/// hashes.
const PORTION_BYTES: u64 = 2 << 20;

/// The rules of this module, with what they have to remember.
#[derive(Debug)]
pub struct AccessControl {
    results: LruCache<BlobId, PeerId>,
    shared: LruCache<BlobId, Shared>,
    serves_strangers: bool,
    /// If set, no other peer is served without a promise.
    recipients: Option<BTreeSet<PeerId>>,
}

#[derive(Debug)]
struct Shared {
    co_fetchers: Arc<[PeerId]>,
    /// Bytes that the co-fetchers may still download from us.
    left: u64,
}

impl Default for AccessControl {
    fn default() -> Self {
        Self {
            results: LruCache::new(RESULTS_MAX),
            shared: LruCache::new(SHARED_MAX),
            serves_strangers: true,
            recipients: None,
        }
    }
}

impl AccessControl {
    /// Restricts an output of a task to its requester. An output that co-fetchers share already is
    /// no secret.
    pub fn restrict(&mut self, output: &Output, requester: PeerId) {
        if output.len > 0 && self.shared.peek(&output.id).is_none() {
            self.results.insert(output.id, requester);
        }
    }

    /// Notes the peers that fetch a blob at the same time as we do.
    pub fn share(&mut self, blob: BlobId, len: u64, co_fetchers: &Arc<[PeerId]>) {
        if !co_fetchers.is_empty() && self.shared.peek(&blob).is_none() {
            self.shared.insert(
                blob,
                Shared {
                    co_fetchers: Arc::clone(co_fetchers),
                    left: 2 * len,
                },
            );
        }
    }

    /// Sets whether peers without a promise get anything, and whether `only` some of them do.
    pub fn serve_strangers(&mut self, are_served: bool, only: Option<BTreeSet<PeerId>>) {
        self.serves_strangers = are_served;
        self.recipients = only;
    }

    /// Whether `peer` may download a blob now. `is_ours` says whether this peer also holds the blob
    /// for itself.
    pub fn admits(
        &mut self,
        peer: PeerId,
        blob: BlobId,
        is_ours: impl Fn() -> bool,
        uplink: &Uplink,
    ) -> bool {
        // Rule 1: an output is for its requester alone, unless this peer needs the blob itself.
        if self
            .results
            .peek(&blob)
            .is_some_and(|&requester| requester != peer)
            && !is_ours()
        {
            return false;
        }
        // Rule 5: our own jobs and finished results still need their blobs.
        if !self.serves_strangers {
            return uplink.promised_to(&peer) > 0;
        }
        // Rule 3: co-fetchers get their share in portions, before the previous one is used up.
        if let Some(shared) = self.shared.peek_mut(&blob)
            && shared.left > 0
            && uplink.promised_to(&peer) < PORTION_BYTES / 2
            && shared.co_fetchers.contains(&peer)
        {
            let bytes = shared.left.min(PORTION_BYTES);
            shared.left -= bytes;
            uplink.promise(peer, bytes);
        }
        // Rule 6: to know a hash is not enough.
        if self
            .recipients
            .as_ref()
            .is_some_and(|only| !only.contains(&peer))
        {
            return uplink.promised_to(&peer) > 0;
        }
        // Rules 2 and 4: the upload counts against the peer's reserved share, or else that of
        // strangers.
        uplink.serves(&peer)
    }
}

/// The owner under which a worker pins the blobs that its requesters have yet to fetch.
pub fn for_requesters() -> Hash {
    Hash::of(b"pocketmesh blobs that wait for their requesters")
}

/// The total length of the blobs that a message names to its receiver. For a job's input files, the
/// message has only the length of their list, so they count as the most that they may have.
pub fn bytes_announced(message: &Message) -> u64 {
    let of_input = |input: &TaskInput| {
        if matches!(input, TaskInput::Blob(..)) {
            input.len()
        } else {
            0
        }
    };
    let of_checkpoint = |it: &Checkpoint| it.files.len.saturating_add(it.bytes);
    let of_outcome = |outcome: &Outcome| {
        let Outcome {
            stdout,
            stderr,
            files,
            files_bytes,
            ..
        } = outcome;
        [stdout.len, stderr.len, files.len, *files_bytes]
            .into_iter()
            .fold(0, u64::saturating_add)
    };
    match message {
        Message::Lease(lease) | Message::NativeLease(NativeLease(lease))
            if lease.job.files.len > 0 =>
        {
            lease
                .job
                .programs_len()
                .saturating_add(lease.job.limits.memory)
        }
        Message::Lease(lease) => lease.job.programs_len(),
        Message::Assign(assign) => assign
            .tasks
            .iter()
            .flat_map(|it| {
                [
                    of_input(&it.input),
                    it.checkpoint.as_deref().map_or(0, of_checkpoint),
                ]
            })
            .fold(0, u64::saturating_add),
        Message::NativeReport(report) => report
            .tasks
            .iter()
            .filter_map(|held| held.checkpoint.as_ref().map(of_checkpoint))
            .fold(0, u64::saturating_add),
        Message::Void(void) => of_input(&void.input),
        Message::Claim(claim) => claim
            .results
            .iter()
            .map(|row| of_outcome(&row.outcome))
            .fold(0, u64::saturating_add),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_blobs::{Rates, Strangers};

    const REQUESTER: PeerId = PeerId([1; 32]);
    const CO_FETCHER: PeerId = PeerId([2; 32]);
    const STRANGER: PeerId = PeerId([3; 32]);

    #[test]
    fn an_output_is_for_its_requester_alone_unless_we_hold_it_for_ourselves() {
        let mut access = AccessControl::default();
        let uplink = Uplink::default();
        let result = BlobId::of(b"a result");
        access.restrict(&Output::of(b"a result"), REQUESTER);
        let mut admits = |peer, is_ours| access.admits(peer, result, || is_ours, &uplink);
        assert_eq!(
            [
                admits(REQUESTER, false),
                admits(STRANGER, false),
                admits(STRANGER, true)
            ],
            [true, false, true]
        );
        assert!(access.admits(STRANGER, BlobId::of(b"a program"), || false, &uplink));
    }

    #[test]
    fn co_fetchers_may_download_a_shared_blob_twice_and_nothing_else() {
        let uplink = Uplink::with_strangers(
            Rates::default(),
            Strangers {
                per_second: 1,
                per_day: 0,
            },
        );
        let mut access = AccessControl::default();
        let program = BlobId::of(b"a program");
        let other = BlobId::of(b"another");
        access.share(program, 100_000, &[CO_FETCHER].into());
        assert!(!access.admits(STRANGER, program, || true, &uplink));
        assert!(!access.admits(CO_FETCHER, other, || true, &uplink));
        assert!(access.admits(CO_FETCHER, program, || true, &uplink));
        assert!(uplink.promised_to(&CO_FETCHER) == 200_000);
        // The whole share of the co-fetchers is promised to the first one, and nothing is left.
        assert_eq!(access.shared.peek(&program).unwrap().left, 0);
        access.share(program, 100_000, &[CO_FETCHER, STRANGER].into());
        assert!(
            !access.admits(STRANGER, program, || true, &uplink),
            "a second list of co-fetchers adds nothing"
        );
    }
}
