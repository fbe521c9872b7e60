//! Keeps sealed claims, as they were received, for as long as they may be refuted. A refuted claim
//! becomes part of a fraud proof.
//!
//! They are on disk, so that a result delivered before a restart can still be proved wrong after
//! it. The protocol decides which claims are kept
//! ([`Effect::KeepClaim`](pocketmesh_protocol::Effect::KeepClaim)). Until then, only the claim that
//! is being handled is available.

use pocketmesh_protocol::jobs::Jobs;
use pocketmesh_store::index::Tree;
use pocketmesh_types::{ClaimId, Hash, JobId};
use pocketmesh_wire::{Envelope, Message, Verified};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::PathBuf,
};

/// The name of the tree in the index.
pub const TREE: &str = "claims";
/// The space for the claims of all jobs, in bytes. A claim that does not fit can still be refuted,
/// but not proved to others. At some 300 bytes per result, this is enough for the held results of
/// two jobs.
const CLAIMS_BYTES_MAX: usize = 256 << 20;
/// A longer claim gets a file of its own, because sled does not free the space of large values.
const IN_INDEX_BYTES_MAX: usize = 4 << 10;

type Name = (JobId, ClaimId);

/// The claims that are kept.
#[derive(Debug)]
pub struct Claims {
    tree: Tree,
    /// The folder of the long claims.
    folder: PathBuf,
    kept: BTreeMap<Name, usize>,
    bytes: usize,
    /// The claim that is being handled, as it was received.
    current: Option<(ClaimId, Vec<u8>)>,
}

impl Claims {
    /// Opens the claims in this tree and in this folder, which need not exist.
    pub fn open(tree: Tree, folder: PathBuf) -> Self {
        let mut kept: BTreeMap<Name, usize> = BTreeMap::new();
        let short = tree.scan_prefix(b"").filter_map(Result::ok);
        kept.extend(short.filter_map(|(key, value)| Some((name(&key)?, value.len()))));
        let files = fs::read_dir(&folder)
            .into_iter()
            .flatten()
            .filter_map(Result::ok);
        kept.extend(
            files.filter_map(|file| {
                Some((name_of_file(file.file_name().to_str()?)?, len_of(&file)))
            }),
        );
        let bytes = kept.values().sum();
        Self {
            tree,
            folder,
            kept,
            bytes,
            current: None,
        }
    }

    /// Remembers a message while it is handled, if it is a claim.
    pub fn begin(&mut self, message: &Verified<Message>, sealed: Vec<u8>) {
        let is_claim = matches!(message.content, Message::Claim(_));
        self.current = is_claim.then_some((ClaimId(message.id), sealed));
    }

    /// Forgets the message, which was handled.
    pub fn end(&mut self) {
        self.current = None;
    }

    /// Keeps a claim, if there is room for it.
    pub fn keep(&mut self, job: JobId, claim: ClaimId) {
        let name = (job, claim);
        let Some(envelope) = self
            .get(job, claim)
            .filter(|_| !self.kept.contains_key(&name))
        else {
            return;
        };
        // Only the proof is lost: the protocol can still refute the claim.
        if self.bytes + envelope.len() > CLAIMS_BYTES_MAX {
            return;
        }
        match self.write(&name, &envelope) {
            Ok(()) => {
                self.bytes += envelope.len();
                self.kept.insert(name, envelope.len());
            }
            Err(error) => tracing::warn!(%error, "failed to keep a claim"),
        }
    }

    fn write(&self, name: &Name, envelope: &[u8]) -> io::Result<()> {
        if envelope.len() <= IN_INDEX_BYTES_MAX {
            return self
                .tree
                .put(&key(name), envelope)
                .map_err(io::Error::other);
        }
        fs::create_dir_all(&self.folder)?;
        let path = self.file(name);
        // The file is not synced. A power cut may damage it, and then it proves nothing.
        fs::write(&path, envelope).inspect_err(|_| drop(fs::remove_file(&path)))
    }

    /// The envelope of a claim, without attachments.
    pub fn get(&self, job: JobId, claim: ClaimId) -> Option<Vec<u8>> {
        if let Some((_, sealed)) = self.current.as_ref().filter(|(id, _)| *id == claim) {
            return Some(
                Envelope::decode(sealed)
                    .ok()?
                    .without_attachments()
                    .encode(),
            );
        }
        let name = (job, claim);
        match *self.kept.get(&name)? {
            ..=IN_INDEX_BYTES_MAX => self.tree.get(&key(&name)).ok().flatten(),
            _ => fs::read(self.file(&name))
                .ok()
                .filter(|bytes| Envelope::decode(bytes).is_ok()),
        }
    }

    fn drop(&mut self, name: &Name) {
        let Some(len) = self.kept.remove(name) else {
            return;
        };
        self.bytes -= len;
        let dropped = match len {
            ..=IN_INDEX_BYTES_MAX => self.tree.remove(&key(name)).map_err(io::Error::other),
            _ => fs::remove_file(self.file(name)),
        };
        if let Err(error) = dropped {
            tracing::debug!(%error, "failed to remove a claim");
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
        stale.iter().for_each(|name| self.drop(name));
    }

    fn file(&self, (job, claim): &Name) -> PathBuf {
        self.folder.join(format!("{job}-{claim}"))
    }
}

fn len_of(file: &fs::DirEntry) -> usize {
    let len = file.metadata().map_or(0, |about| {
        usize::try_from(about.len()).unwrap_or(usize::MAX)
    });
    // A truncated file still counts as a file, and must not be looked for in the index.
    len.max(IN_INDEX_BYTES_MAX + 1)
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
        let key = Key::from_seed(&[1; 32]);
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
            kept.iter().map(|(_, bytes)| bytes.len()).sum::<usize>()
        );
        kept.iter()
            .for_each(|(claim, bytes)| assert_eq!(again.get(job, *claim).as_ref(), Some(bytes)));
        again.sweep(&Jobs::default());
        kept.iter()
            .for_each(|(claim, _)| assert_eq!(again.get(job, *claim), None));
        assert_eq!((again.bytes, folder.files()), (0, 0));
    }

    #[test]
    fn a_claim_is_current_while_it_is_handled_and_leaves_nothing_unless_it_is_kept() {
        let folder = Folder::new();
        let job = JobId::default();
        let mut claims = folder.open();
        let (claim, bytes) = receive(&mut claims, 400);
        assert_eq!(claims.get(job, claim), Some(bytes));
        claims.end();
        assert_eq!(
            (claims.get(job, claim), claims.bytes, folder.files()),
            (None, 0, 0)
        );
        claims.keep(job, claim);
        assert_eq!(
            (claims.bytes, folder.files()),
            (0, 0),
            "only the current claim can be kept"
        );
    }

    #[test]
    fn a_claim_without_room_is_not_kept_and_a_damaged_one_is_not_returned() {
        let folder = Folder::new();
        let job = JobId::default();
        let mut claims = folder.open();
        let (claim, bytes) = receive(&mut claims, 400);
        claims.bytes = CLAIMS_BYTES_MAX - bytes.len() + 1;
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
