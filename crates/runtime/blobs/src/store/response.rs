//! Answers requests of other peers: verified groups, or which parts are here.

use super::{GetError, Store, catalogue::has_tree, writer::Writer};
use crate::{
    buffers::Buffer,
    tree::{self, Builder},
};
use pocketmesh_types::{BlobId, Output, PeerId};
use std::{
    fs::File,
    io::{self, Read, Write},
    ops::Range,
    path::PathBuf,
};

/// What a peer requests of a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// No data, only which parts are here.
    Parts,
    /// `count` groups, beginning with `first`.
    Groups { first: u32, count: u32 },
    /// The groups of the last part. They prove the length of the blob.
    Last,
}

/// The answer to a request.
#[derive(Debug)]
pub enum Response {
    /// The requested groups with their hashes, and the length of the blob.
    Given {
        len: u64,
        encoded: Buffer,
    },
    /// Not all requested groups are here, or none were requested. One bit per part that is
    /// complete.
    Held {
        len: u64,
        parts: Vec<u8>,
    },
    /// The blob is longer than the peer accepts. The number is its length.
    TooLong(u64),
    /// Another fetcher has got the part, and passes it on.
    Elsewhere {
        len: u64,
        peer: PeerId,
    },
    NotHere,
}

impl Response {
    /// Says that all parts of a blob are here.
    pub fn whole(len: u64) -> Self {
        let count = tree::parts_of(len);
        let mut parts = vec![0xff; count.div_ceil(8) as usize];
        if let (Some(last), 1..) = (parts.last_mut(), count % 8) {
            *last = (1 << (count % 8)) - 1;
        }
        Self::Held { len, parts }
    }
}

impl Selection {
    /// The range of groups in a blob of `len` bytes, or `None` if there are none.
    pub fn groups(self, len: u64) -> Option<Range<u32>> {
        let all = tree::groups_of(len);
        match self {
            Self::Parts => None,
            Self::Groups { first, count } if first < all && count > 0 => {
                Some(first..first.saturating_add(count).min(all))
            }
            Self::Groups { .. } => None,
            Self::Last => Some(tree::groups_of_part(len, tree::parts_of(len) - 1)),
        }
    }
}

impl Store {
    /// One part of a blob. It is verified now, however lately the whole blob was.
    pub fn part(&self, blob: Output, part: u32) -> Result<Buffer, GetError> {
        if has_tree(blob.len)
            && self.len(blob.id) == Some(blob.len)
            && let Ok(file) = self.0.files.open_blob(blob.id)
            && let Ok(outboard) = self.0.files.open_tree(blob.id)
            && let Some(bytes) =
                tree::read_part(blob.id, blob.len, part, &file, outboard, self.buffers())
        {
            self.record_use(blob.id);
            return Ok(bytes);
        }
        // This way reads all other parts, and deals with damage.
        let groups = tree::groups_of_part(blob.len, part);
        let selection = Selection::Groups {
            first: groups.start,
            count: tree::PART_GROUPS,
        };
        match self.respond(blob.id, blob.len, selection)? {
            Response::Given { len, encoded } if len == blob.len => {
                Ok(tree::data_of(len, &groups, &encoded).into())
            }
            _ => Err(GetError::Missing(blob.id)),
        }
    }

    /// Answers a request for a blob of at most `max_bytes`. Blocks, and allocates no more than the
    /// answer.
    pub(crate) fn respond(
        &self,
        id: BlobId,
        max_bytes: u64,
        selection: Selection,
    ) -> io::Result<Response> {
        let excerpt = self.find_excerpt(id);
        let Some(len) = self.len(id).or(excerpt.as_ref().map(|excerpt| excerpt.len)) else {
            return self.respond_from_partial(id, max_bytes, selection);
        };
        if len > max_bytes {
            return Ok(Response::TooLong(len));
        }
        let Some(groups) = selection.groups(len) else {
            return Ok(Response::whole(len));
        };
        let given = if let Some(excerpt) = excerpt {
            self.encode_excerpt(id, &excerpt, &groups)
        } else if has_tree(len) {
            self.encode(id, len, &groups)
        } else {
            self.encode_small(id, len, &groups)
        };
        match given {
            Ok(encoded) => Ok(Response::Given { len, encoded }),
            Err(GetError::Io(error)) => Err(error),
            Err(_) => Ok(Response::NotHere),
        }
    }

    /// Like [`respond`](Self::respond), for a peer that will wait for what is missing. It gets a
    /// list of parts exactly if the rest is on its way.
    pub(crate) fn respond_to_waiting(
        &self,
        id: BlobId,
        max_bytes: u64,
        selection: Selection,
    ) -> io::Result<Response> {
        // In the other order, a blob that arrives just now would be neither here nor expected.
        let expected = self.expected_len(id).filter(|&len| len <= max_bytes);
        Ok(match (self.respond(id, max_bytes, selection)?, expected) {
            (Response::NotHere, Some(len)) => Response::Held {
                len,
                parts: vec![0; tree::parts_of(len).div_ceil(8) as usize],
            },
            (Response::Held { .. }, None) if !self.contains(id) => Response::NotHere,
            (response, _) => response,
        })
    }

    fn respond_from_partial(
        &self,
        id: BlobId,
        max_bytes: u64,
        selection: Selection,
    ) -> io::Result<Response> {
        let Some(partial) = self.existing_partial(id) else {
            return Ok(Response::NotHere);
        };
        let len = partial.len();
        if len > max_bytes {
            return Ok(Response::TooLong(len));
        }
        if let Some(groups) = selection.groups(len)
            && let Some(encoded) = partial.encode(&groups, self.buffers())?
        {
            return Ok(Response::Given { len, encoded });
        }
        Ok(Response::Held {
            len,
            parts: partial.held_parts()?,
        })
    }

    /// Encodes groups of a blob of one part, whose tree is computed from its data.
    fn encode_small(&self, id: BlobId, len: u64, groups: &Range<u32>) -> Result<Buffer, GetError> {
        self.record_use(id);
        let (file, len) = self.open_named(id, len)?;
        let encoded = tree::encode_small(id, len, groups, &file, self.buffers())?;
        let encoded = encoded.ok_or_else(|| self.quarantine(id))?;
        self.catalogue().mark_checked(id, self.0.files.modified(id));
        Ok(encoded)
    }

    /// Encodes groups of a blob whose tree is stored.
    fn encode(&self, id: BlobId, len: u64, groups: &Range<u32>) -> Result<Buffer, GetError> {
        self.record_use(id);
        let (file, len) = self.open_named(id, len)?;
        let mut encoded = self.buffers().take(tree::encoded_bytes(len, groups));
        if let Ok(outboard) = self.0.files.open_tree(id)
            && tree::encode(id, len, groups, &file, outboard, &mut encoded).is_ok()
        {
            return Ok(encoded);
        }
        // The tree is missing, or it does not match the data. Reading the whole blob tells which of
        // them is damaged, and writes a new tree.
        self.verify(id)?;
        let outboard = self.0.files.open_tree(id)?;
        match tree::encode(id, len, groups, &file, outboard, &mut encoded) {
            Ok(()) => Ok(encoded),
            Err(_) => Err(self.quarantine(id)),
        }
    }

    /// Computes the hash of a blob's file, and writes a new tree if the disk has room for it.
    pub(super) fn hash_file(&self, id: BlobId, mut file: File, len: u64) -> io::Result<BlobId> {
        let mut builder = Builder::new();
        let mut chunk = vec![0; super::CHUNK_BYTES];
        let mut tree = has_tree(len).then(|| IncomingTree::new(self));
        loop {
            let count = file.read(&mut chunk)?;
            builder.update(&chunk[..count]);
            let found = (count == 0).then(|| builder.finish());
            if let Some(tree) = &mut tree {
                tree.append(&builder.take_pairs());
            }
            if let Some(found) = found {
                if let Some(tree) = tree.filter(|_| found == id) {
                    tree.admit(id)?;
                }
                return Ok(found);
            }
        }
    }
}

/// A tree that is being written. If the disk has no room for it we continue without: that says
/// nothing about the blob.
struct IncomingTree<'a> {
    store: &'a Store,
    file: Option<(PathBuf, File)>,
}

impl<'a> IncomingTree<'a> {
    fn new(store: &'a Store) -> Self {
        let created = store.0.files.create_incoming();
        Self {
            store,
            file: created.inspect_err(warn_without_tree).ok(),
        }
    }

    fn append(&mut self, pairs: &[u8]) {
        if let Some((path, file)) = &mut self.file
            && let Err(error) = file.write_all(pairs)
        {
            warn_without_tree(&error);
            Writer::remove_incoming(path);
            self.file = None;
        }
    }

    fn admit(mut self, id: BlobId) -> io::Result<()> {
        self.file
            .take()
            .map_or(Ok(()), |(path, _)| self.store.0.files.admit_tree(&path, id))
    }
}

impl Drop for IncomingTree<'_> {
    fn drop(&mut self) {
        if let Some((path, _)) = &self.file {
            Writer::remove_incoming(path);
        }
    }
}

fn warn_without_tree(error: &io::Error) {
    tracing::warn!(%error, "failed to write the tree of a blob");
}
