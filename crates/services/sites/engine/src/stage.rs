//! The version of a site that readers get, and the switch to the next. specs/protocol/sites.md §3.

use crate::{Head, version::Version};
use parking_lot::RwLock;
use pocketmesh_types::{BlobId, PeerId};
use pocketmesh_wire::Signed;
use quick_cache::sync::Cache;
use std::{
    sync::{Arc, Weak, atomic::AtomicU64},
    time::{Duration, Instant},
};

/// The time for a page to load its scripts, styles and images.
const PAGE_LOAD: Duration = Duration::from_secs(60);
const READERS_MAX: usize = 4096;

/// A keyed hash of an address and a browser's name. The key ends with the server.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Reader(pub u64);

/// The head and the versions of one site that a server answers from.
pub struct Stage {
    state: RwLock<State>,
    /// The version of each reader's last page.
    pages: Cache<Reader, Weak<Version>>,
    /// Requests since the daemon's start. They earn no credit.
    pub hits: AtomicU64,
    pub sent: AtomicU64,
}

#[derive(Default)]
struct State {
    head: Option<Signed<Head>>,
    version: Option<Arc<Version>>,
    /// The previous version, and when it was replaced.
    former: Option<(Arc<Version>, Instant)>,
}

impl Default for Stage {
    fn default() -> Self {
        Self {
            state: RwLock::default(),
            pages: Cache::new(READERS_MAX),
            hits: 0.into(),
            sent: 0.into(),
        }
    }
}

impl Stage {
    pub fn head(&self) -> Option<Signed<Head>> {
        self.state.read().head.clone()
    }

    /// The publisher of the head in force.
    pub fn publisher(&self) -> Option<PeerId> {
        self.state
            .read()
            .head
            .as_ref()
            .map(|head| head.body.publisher)
    }

    pub fn version(&self) -> Option<Arc<Version>> {
        self.state.read().version.clone()
    }

    /// The present version, and the one that pages may still load from.
    pub fn versions(&self) -> impl Iterator<Item = Arc<Version>> + use<> {
        let state = self.state.read();
        state
            .version
            .clone()
            .into_iter()
            .chain(state.former.clone().map(|(former, _)| former))
    }

    /// Whether a version that readers can get contains this blob.
    pub fn names(&self, blob: BlobId) -> bool {
        self.versions().any(|version| version.names(blob))
    }

    /// Puts a head in force. `version` is `None` if there is nothing to serve.
    pub fn switch(&self, head: Signed<Head>, version: Option<Arc<Version>>) {
        let mut state = self.state.write();
        state.head = Some(head);
        match (state.version.take(), &version) {
            (Some(old), Some(new)) if !Arc::ptr_eq(&old, new) => {
                state.former = Some((old, Instant::now()))
            }
            (_, None) => state.former = None,
            _ => {}
        }
        state.version = version;
    }

    /// Lets the former version go, once no page can be loading from it.
    pub fn tidy(&self) {
        self.state
            .write()
            .former
            .take_if(|(_, since)| since.elapsed() > PAGE_LOAD);
    }

    /// A page is always of the present version. All else is of the version of the reader's last page,
    /// so that a switch does not give an old page new scripts.
    pub fn version_for(&self, reader: Reader, is_page: bool) -> Option<Arc<Version>> {
        let state = self.state.read();
        let present = state.version.clone()?;
        if is_page {
            self.pages.insert(reader, Arc::downgrade(&present));
        } else if let Some((former, since)) = &state.former
            && since.elapsed() < PAGE_LOAD
            && self
                .pages
                .get(&reader)
                .is_some_and(|it| it.as_ptr() == Arc::as_ptr(former))
        {
            return Some(Arc::clone(former));
        }
        Some(present)
    }
}
