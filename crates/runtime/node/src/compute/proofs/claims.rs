//! Keeps sealed claims, as they were received, for as long as they may be refuted. A refuted claim
//! becomes part of a fraud proof.
//!
//! They are on disk, so that a result delivered before a restart can still be proved wrong after
//! it. The protocol decides which claims are kept
//! ([`KeepClaim`](pocketmesh_protocol::compute::Effect::KeepClaim)). Until then, only the claim
//! that is being handled is available.

use pocketmesh_protocol::compute::jobs::Jobs;
use pocketmesh_store::index::Tree;
use pocketmesh_types::{ClaimId, Hash, JobId, PeerId};
use pocketmesh_wire::{Envelope, Message, Verified};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// The name of the tree in the index.
pub const TREE: &str = "claims";
/// The space for the claims of all jobs, in bytes. A claim that does not fit can still be refuted,
/// but not proved to others. At some 300 bytes per result, this is enough for the held results of
/// two jobs.
const CLAIMS_BYTES_MAX: usize = 256 << 20;
/// A longer claim goes into a file, because sled does not free the space of large values.
const IN_INDEX_BYTES_MAX: usize = 4 << 10;
/// A file of this length takes no further claims. *Measured* on ext4: with a file for each claim,
/// creating them took a sixth of the requester's time in a long job.
const SEGMENT_BYTES: usize = 256 << 10;
/// In a file, each claim follows its id and its length, as four bytes in little-endian order.
const HEADER_BYTES: usize = 32 + 4;

type Name = (JobId, ClaimId);

/// The claims that are kept.
#[derive(Debug)]
pub struct Claims {
    tree: Tree,
    /// The folder of the long claims.
    folder: PathBuf,
    kept: BTreeMap<Name, Place>,
    /// Each is named after its first claim.
    segments: BTreeMap<Name, Segment>,
    /// The length of all segments, and of the claims in the index.
    bytes: usize,
    current: Option<Current>,
}

#[derive(Debug)]
enum Place {
    Index { len: usize },
    Segment { name: Name, range: Range<usize> },
}

/// A file with claims of one worker in one job. These become stale at about the same time.
#[derive(Debug)]
struct Segment {
    /// Whose claims are appended. `None` after a restart, when the file may end in a torn claim.
    worker: Option<PeerId>,
    len: usize,
}

/// The claim that is being handled.
#[derive(Debug)]
struct Current {
    id: ClaimId,
    worker: PeerId,
    /// As it was received.
    sealed: Vec<u8>,
}

impl Claims {
    /// Opens the claims in this tree and in this folder, which need not exist.
    pub fn open(tree: Tree, folder: PathBuf) -> Self {
        let (mut kept, mut segments, mut bytes) = (BTreeMap::new(), BTreeMap::new(), 0);
        for (key, value) in tree.scan_prefix(b"").filter_map(Result::ok) {
            if let Some(name) = name(&key) {
                kept.insert(name, Place::Index { len: value.len() });
                bytes += value.len();
            }
        }
        for file in fs::read_dir(&folder).into_iter().flatten().flatten() {
            let Some(name) = file.file_name().to_str().and_then(name_of_file) else {
                continue;
            };
            let len = file.metadata().map_or(0, |file| file.len() as usize);
            for (claim, range) in claims_in(&file.path(), len) {
                kept.insert((name.0, claim), Place::Segment { name, range });
            }
            segments.insert(name, Segment { worker: None, len });
            bytes += len;
        }
        Self {
            tree,
            folder,
            kept,
            segments,
            bytes,
            current: None,
        }
    }

    /// Remembers a message while it is handled, if it is a claim.
    pub fn begin(&mut self, message: &Verified<Message>, sealed: Vec<u8>) {
        let is_claim = matches!(message.content, Message::Claim(_));
        self.current = is_claim.then_some(Current {
            id: ClaimId(message.id),
            worker: message.signer,
            sealed,
        });
    }

    /// Forgets the message, which was handled.
    pub fn end(&mut self) {
        self.current = None;
    }

    /// Keeps the claim that is being handled, if there is room for it.
    pub fn keep(&mut self, job: JobId, claim: ClaimId) {
        let name = (job, claim);
        if self.kept.contains_key(&name) {
            return;
        }
        let Some((current, envelope)) = self.current.as_ref().zip(self.get(job, claim)) else {
            return;
        };
        // Only the proof is lost: the protocol can still refute the claim.
        if self.bytes + HEADER_BYTES + envelope.len() > CLAIMS_BYTES_MAX {
            return;
        }
        let written = match envelope.len() {
            ..=IN_INDEX_BYTES_MAX => self.put(name, &envelope),
            _ => self.append(name, current.worker, &envelope),
        };
        match written {
            Ok(place) => _ = self.kept.insert(name, place),
            Err(error) => tracing::warn!(%error, "failed to keep a claim"),
        }
    }

    fn put(&mut self, name: Name, envelope: &[u8]) -> io::Result<Place> {
        let len = envelope.len();
        self.tree
            .put(&key(&name), envelope)
            .map_err(io::Error::other)?;
        self.bytes += len;
        Ok(Place::Index { len })
    }

    /// The file is not synced. A power cut may damage it, and then it proves nothing.
    fn append(&mut self, (job, claim): Name, worker: PeerId, envelope: &[u8]) -> io::Result<Place> {
        let worker = Some(worker);
        let growing = self.segments.iter().find(|(name, segment)| {
            name.0 == job && segment.worker == worker && segment.len < SEGMENT_BYTES
        });
        let name = growing.map_or((job, claim), |(name, _)| *name);
        fs::create_dir_all(&self.folder)?;
        let mut options = fs::File::options();
        let file = options.write(true).create(true).open(self.file(&name))?;
        let new = Segment { worker, len: 0 };
        let segment = self.segments.entry(name).or_insert(new);
        let len = u32::try_from(envelope.len()).map_err(io::Error::other)?;
        let record = [&claim.as_bytes()[..], &len.to_le_bytes(), envelope].concat();
        let end = segment.len as u64;
        // After a restart, the remains of a failed write could pass for a header.
        file.write_all_at(&record, end)
            .inspect_err(|_| _ = file.set_len(end))?;
        segment.len += record.len();
        self.bytes += record.len();
        let range = segment.len - envelope.len()..segment.len;
        Ok(Place::Segment { name, range })
    }

    /// The envelope of a claim, without attachments.
    pub fn get(&self, job: JobId, claim: ClaimId) -> Option<Vec<u8>> {
        if let Some(current) = self.current.as_ref().filter(|current| current.id == claim) {
            let envelope = Envelope::decode(&current.sealed).ok()?;
            return Some(envelope.without_attachments().encode());
        }
        match self.kept.get(&(job, claim))? {
            Place::Index { .. } => self.tree.get(&key(&(job, claim))).ok().flatten(),
            Place::Segment { name, range } => {
                let content = fs::read(self.file(name)).ok()?;
                let bytes = content.get(range.clone())?;
                Envelope::decode(bytes).is_ok().then(|| bytes.to_vec())
            }
        }
    }

    /// Removes the claims that can no longer be refuted: all their results are final or void, or
    /// their job has ended.
    pub fn sweep(&mut self, jobs: &Jobs) {
        let mut stale: Vec<Name> = self.kept.keys().copied().collect();
        let ids: BTreeSet<JobId> = stale.iter().map(|(job, _)| *job).collect();
        for id in ids {
            let open = jobs
                .get(&id)
                .map(|view| view.claims_open())
                .unwrap_or_default();
            stale.retain(|(job, claim)| *job != id || !open.contains(claim));
        }
        self.remove(&stale);
    }

    /// Removes these claims, and the segments that have no others.
    fn remove(&mut self, stale: &[Name]) {
        let failed = |error: io::Error| tracing::debug!(%error, "failed to remove a claim");
        for name in stale {
            if let Some(Place::Index { len }) = self.kept.remove(name) {
                self.bytes -= len;
                let removed = self.tree.remove(&key(name));
                removed.map_err(io::Error::other).unwrap_or_else(failed);
            }
        }
        let mut unused: BTreeSet<Name> = self.segments.keys().copied().collect();
        for place in self.kept.values() {
            if let Place::Segment { name, .. } = place {
                unused.remove(name);
            }
        }
        for name in unused {
            self.bytes -= self.segments.remove(&name).map_or(0, |segment| segment.len);
            fs::remove_file(self.file(&name)).unwrap_or_else(failed);
        }
    }

    fn file(&self, (job, claim): &Name) -> PathBuf {
        self.folder.join(format!("{job}-{claim}"))
    }
}

/// The claims in a segment of `len` bytes and where they lie, up to the first one that is cut
/// short. Reads only their headers.
fn claims_in(segment: &Path, len: usize) -> impl Iterator<Item = (ClaimId, Range<usize>)> {
    let file = fs::File::open(segment).ok();
    let mut end = 0;
    std::iter::from_fn(move || {
        let mut header = [0; HEADER_BYTES];
        file.as_ref()?.read_exact_at(&mut header, end as u64).ok()?;
        let start = end + HEADER_BYTES;
        end = start.checked_add(u32::from_le_bytes(*header.last_chunk()?) as usize)?;
        // A power cut may leave zeros.
        (start < end && end <= len).then_some((ClaimId(Hash(*header.first_chunk()?)), start..end))
    })
}

fn name_of_file(text: &str) -> Option<Name> {
    let (job, claim) = text.split_once('-')?;
    Some((JobId(job.parse().ok()?), ClaimId(claim.parse().ok()?)))
}

fn key((job, claim): &Name) -> [u8; 64] {
    let mut key = [0; 64];
    key[..32].copy_from_slice(job.as_bytes());
    key[32..].copy_from_slice(claim.as_bytes());
    key
}

fn name(key: &[u8]) -> Option<Name> {
    let job = key.get(..32)?.try_into().ok()?;
    let claim = key.get(32..)?.try_into().ok()?;
    Some((JobId(Hash(job)), ClaimId(Hash(claim))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_store::{FolderLock, Index};
    use pocketmesh_types::{Exit, Fuel, LeaseId, Outcome, Output, ProfileId};
    use pocketmesh_wire::{Key, Signer, message::Claim, message::Claimed};

    struct Folder(tempfile::TempDir, Index);

    impl Folder {
        fn new() -> Self {
            let folder = tempfile::tempdir().expect("a folder");
            let lock = FolderLock::acquire(folder.path()).expect("a lock");
            let (index, _) = Index::open(&lock, 1 << 20).expect("an index");
            Self(folder, index)
        }

        fn open(&self) -> Claims {
            Claims::open(
                self.1.tree(TREE).expect("a tree"),
                self.0.path().join("claims"),
            )
        }

        fn files(&self) -> usize {
            fs::read_dir(self.0.path().join("claims")).map_or(0, Iterator::count)
        }
    }

    /// Handles a claim with this number of results and an attachment. Returns its id, and the bytes
    /// that are kept.
    fn receive(claims: &mut Claims, rows: u32) -> (ClaimId, Vec<u8>) {
        receive_from(claims, 1, rows)
    }

    /// Handles and keeps a claim.
    fn keep_from(claims: &mut Claims, worker: u8, rows: u32) -> (Name, Vec<u8>) {
        let (claim, bytes) = receive_from(claims, worker, rows);
        claims.keep(JobId::default(), claim);
        claims.end();
        ((JobId::default(), claim), bytes)
    }

    fn receive_from(claims: &mut Claims, worker: u8, rows: u32) -> (ClaimId, Vec<u8>) {
        let empty = Output::of(b"");
        let exit = Exit::Code(0);
        let fuel = Fuel(1);
        let outcome = Outcome {
            exit,
            fuel,
            stdout: empty,
            stderr: empty,
            files: empty,
            files_bytes: 0,
        };
        let results = (0..rows)
            .map(|task| Claimed {
                task,
                input: None,
                outcome,
                salt: None,
            })
            .collect();
        let job = JobId::default();
        let lease = LeaseId::default();
        let profile = ProfileId::default();
        let key = Key::from_seed(&[worker; 32]);
        let message = Claim {
            job,
            lease,
            profile,
            results,
        }
        .into();
        let sealed = Envelope::seal(&message, vec![vec![7; 4_000].into()], &key);
        let verified = sealed
            .clone()
            .open_direct(key.peer(), &pocketmesh_wire::Strict)
            .expect("a claim");
        claims.begin(&verified, sealed.encode());
        (ClaimId(verified.id), sealed.without_attachments().encode())
    }

    #[test]
    fn short_and_long_claims_survive_a_restart_and_are_removed_with_their_job() {
        let folder = Folder::new();
        let job = JobId::default();
        let mut claims = folder.open();
        let kept = [1, 400].map(|rows| {
            let (claim, bytes) = receive(&mut claims, rows);
            claims.keep(job, claim);
            claims.end();
            assert_eq!(claims.get(job, claim).as_ref(), Some(&bytes), "{rows} rows");
            (claim, bytes)
        });
        assert_eq!(folder.files(), 1, "the long one");
        drop(claims);
        let mut again = folder.open();
        assert_eq!(
            again.bytes,
            kept.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() + HEADER_BYTES
        );
        kept.iter()
            .for_each(|(claim, bytes)| assert_eq!(again.get(job, *claim).as_ref(), Some(bytes)));
        again.sweep(&Jobs::default());
        kept.iter()
            .for_each(|(claim, _)| assert_eq!(again.get(job, *claim), None));
        assert_eq!((again.bytes, folder.files()), (0, 0));
    }

    #[test]
    fn the_claims_of_a_worker_share_files_that_go_with_their_last_claim() {
        let folder = Folder::new();
        let mut claims = folder.open();
        let (slow, _) = keep_from(&mut claims, 2, 400);
        let mut fast = Vec::new();
        for rows in 100.. {
            fast.push(keep_from(&mut claims, 1, rows));
            if folder.files() == 3 {
                break;
            }
            assert!(claims.bytes < 2 * SEGMENT_BYTES);
        }
        assert!(fast.len() > 4);
        for ((job, claim), bytes) in &fast {
            assert_eq!(claims.get(*job, *claim).as_ref(), Some(bytes));
        }
        let names: Vec<Name> = fast.iter().map(|(name, _)| *name).collect();
        claims.remove(&names[..1]);
        assert_eq!(folder.files(), 3);
        claims.remove(&names);
        assert_eq!(folder.files(), 1, "a slow worker keeps only its own file");
        claims.remove(&[slow]);
        assert_eq!((claims.bytes, folder.files()), (0, 0));
    }

    #[test]
    fn a_torn_claim_costs_neither_earlier_nor_later_ones() {
        for left in [1, HEADER_BYTES - 1, HEADER_BYTES, HEADER_BYTES + 100] {
            let folder = Folder::new();
            let mut claims = folder.open();
            let [earlier, torn] = [100, 101].map(|rows| keep_from(&mut claims, 1, rows));
            let path = claims.file(&earlier.0);
            let content = fs::read(&path).expect("a segment");
            fs::write(&path, &content[..HEADER_BYTES + earlier.1.len() + left]).expect("written");
            let later = keep_from(&mut folder.open(), 1, 102);
            let again = folder.open();
            let found = [&earlier, &torn, &later].map(|((job, claim), _)| again.get(*job, *claim));
            assert_eq!(found, [Some(earlier.1), None, Some(later.1)], "{left}");
        }
    }

    #[test]
    fn zeros_are_no_claims() {
        let folder = Folder::new();
        let mut claims = folder.open();
        let (name, _) = keep_from(&mut claims, 1, 100);
        fs::write(claims.file(&name), [0; 1000]).expect("written");
        assert!(folder.open().kept.is_empty());
    }

    #[test]
    fn a_claim_is_current_while_it_is_handled_and_leaves_nothing_unless_it_is_kept() {
        let folder = Folder::new();
        let job = JobId::default();
        let mut claims = folder.open();
        let (claim, bytes) = receive(&mut claims, 400);
        assert_eq!(claims.get(job, claim), Some(bytes));
        claims.end();
        assert_eq!(claims.get(job, claim), None);
        assert_eq!(claims.bytes, 0);
        assert_eq!(folder.files(), 0);
        claims.keep(job, claim);
        assert_eq!(claims.bytes, 0, "only the current claim can be kept");
        assert_eq!(folder.files(), 0, "only the current claim can be kept");
    }

    #[test]
    fn a_claim_without_room_is_not_kept_and_a_damaged_one_is_not_returned() {
        let folder = Folder::new();
        let job = JobId::default();
        let mut claims = folder.open();
        let (claim, bytes) = receive(&mut claims, 400);
        claims.bytes = CLAIMS_BYTES_MAX - HEADER_BYTES - bytes.len() + 1;
        claims.keep(job, claim);
        assert_eq!(folder.files(), 0);
        claims.bytes -= 1;
        claims.keep(job, claim);
        claims.end();
        assert_eq!(claims.get(job, claim), Some(bytes));
        fs::write(claims.file(&(job, claim)), b"cut short").expect("written");
        assert_eq!(claims.get(job, claim), None);
    }
}
