//! Exchanges blobs with other peers: carries out the protocol's fetches over the network's streams,
//! and serves blobs to others.

pub mod access;
mod announcements;
pub mod builtins;
mod fault;
pub mod flows;
mod holders;
#[cfg(test)]
mod hostile_tests;
pub mod notes;
mod queue;
#[cfg(test)]
mod room_tests;
mod slots;
mod streams;
pub mod trees;

pub use announcements::ANNOUNCED_BYTES_MIN;
pub use holders::Holders;
pub use streams::PROTOCOL;

use crate::shortage::Shortage;
use access::AccessControl;
use announcements::Announcements;
use fault::ItemFault;
use flows::Flows;
use futures::{
    AsyncWriteExt, future,
    stream::{self, StreamExt, TryStreamExt},
};
use parking_lot::Mutex;
use pocketmesh_api::Builtin;
use pocketmesh_blobs::{
    FetchError, Fetched, Options, Progress, Providers, Sharing, Store, Uplink, Wanted,
    ask_for_small, fetch, own_order, serve, store::Hold,
};
use pocketmesh_host::admission::{Admitted, Gate};
use pocketmesh_io::{STALL_TIMEOUT, spawn, spawn_blocking};
use pocketmesh_local::{code_files::CodeFiles, machine_code::Download};
use pocketmesh_network::{Event, Handle, Window};
use pocketmesh_protocol::{Input, Item, measures};
use pocketmesh_types::{BlobId, Folder, Outcome, Output, PeerId, Prefix, limits};
use queue::{Cause, FetchQueue, FetchRequest};
use slots::Slots;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    sync::Arc,
    time::Duration,
};
use streams::Streams;
use tokio::{
    sync::{Semaphore, mpsc},
    time::{sleep, timeout},
};
use tracing::{Instrument, debug_span};

/// Fetches that run at once for the owner's own commands; further ones wait. [`queue`] bounds the
/// fetches that peers cause.
const OWN_FETCHES_MAX: usize = 16;
/// Silent peers that are remembered. They are asked after the other providers of a blob.
const SILENT_MAX: usize = 1024;
/// Files of one tree that are fetched at once, so that one tree does not take all fetches.
const FILES_AT_ONCE: usize = 4;
/// The same for a job's shared files, of which some only wait for another worker.
const SHARED_FILES_AT_ONCE: usize = 8;
/// How long the fetch of a job waits for a peer that is not connected. Its work can go to others.
const ABSENCE: Window = Window::new(Duration::from_secs(20), 24);
/// A daemon that has just started has found its first neighbours after this time. *Guess*.
const FIRST_NEIGHBOURS: Duration = Duration::from_secs(2);
/// Ended fetches that wait for the event loop. When this many wait, further fetches wait to end.
const FETCHED_MAX: usize = 4096;
/// The end of a fetch.
pub struct FetchEnded {
    pub item: Item,
    /// Whether the whole item is now stored.
    pub found: bool,
    /// Whether it failed for lack of room, or after a shortage on this device had delayed it.
    pub lacks_room: bool,
    /// Keeps an item that was found in the store.
    pub hold: Option<Arc<Hold>>,
}

impl FetchEnded {
    fn missing(item: Item) -> Self {
        Self {
            item,
            found: false,
            lacks_room: false,
            hold: None,
        }
    }
}

/// The exchange of blobs with other peers.
///
/// [`fetch`](Self::fetch) queues what the protocol needs, and
/// [`fetch_for_owner`](Self::fetch_for_owner) what the owner asks for. [`accept`](Self::accept)
/// answers a peer that opened a stream. Clones share all state.
///
/// An exchange never trusts a peer's word on a length: a blob whose length differs from the
/// announced one counts as not found.
#[derive(Clone)]
pub struct Exchange {
    store: Store,
    network: Handle,
    streams: Streams,
    uplink: Uplink,
    fetched: mpsc::Sender<FetchEnded>,
    queue: Arc<Mutex<FetchQueue>>,
    own_fetches: Arc<Semaphore>,
    prefixes: Arc<Mutex<BTreeMap<PeerId, Prefix>>>,
    silent: Arc<Mutex<BTreeSet<PeerId>>>,
    access: Arc<Mutex<AccessControl>>,
    slots: Slots,
    code_files: CodeFiles,
    /// The longest transfer from each peer since the last report: its bytes and its time.
    transfers: Arc<Mutex<BTreeMap<PeerId, (u64, Duration)>>>,
    pub(crate) announcements: Arc<Announcements>,
    pub(crate) flows: Arc<Flows>,
}

impl Exchange {
    /// Creates an exchange of the blobs in `store` over `network`. It sends no more than `uplink`
    /// permits.
    pub fn new(
        store: Store,
        network: Handle,
        gate: Gate,
        uplink: Uplink,
        code_files: CodeFiles,
    ) -> (Self, mpsc::Receiver<FetchEnded>) {
        let (fetched, receiver) = mpsc::channel(FETCHED_MAX);
        let announcements = Announcements::new(store.clone(), network.clone());
        let exchange = Self {
            flows: Arc::new(Flows::new(store.clone(), uplink.clone())),
            store,
            streams: Streams::new(network.clone(), gate),
            network,
            uplink,
            fetched,
            queue: Arc::default(),
            own_fetches: Arc::new(Semaphore::new(OWN_FETCHES_MAX)),
            prefixes: Arc::default(),
            silent: Arc::default(),
            access: Arc::default(),
            slots: Slots::default(),
            code_files,
            transfers: Arc::default(),
            announcements: Arc::new(announcements),
        };
        (exchange, receiver)
    }

    /// Serves a stream in the background, or drops it if too many are open.
    pub fn accept(&self, mut stream: Admitted) {
        let peer = stream.peer();
        // A stale announcement can mislead only peers that ask for blobs. So this is the time to
        // withdraw it.
        self.announcements.sweep();
        let is_stranger = self.uplink.promised_to(&peer) == 0;
        let Some(slot) = self.slots.take(peer, is_stranger) else {
            tracing::debug!(%peer, "refused a blob stream: too many are being served");
            return;
        };
        let this = self.clone();
        spawn(async move {
            let admits = |blob| this.on_request(peer, blob);
            let serving = serve(
                &mut stream,
                peer,
                &this.store,
                &this.uplink,
                admits,
                STALL_TIMEOUT,
            );
            match serving.await {
                // The end of the last answer may still be on its way.
                Ok(_) => drop(timeout(STALL_TIMEOUT, stream.close()).await),
                Err(error) => tracing::debug!(%peer, %error, "a blob stream ended early"),
            }
            drop(slot);
        });
    }

    async fn on_request(&self, peer: PeerId, blob: BlobId) -> bool {
        let is_admitted = self.admits(peer, blob);
        if is_admitted {
            self.code_files.supply(blob, &self.store).await;
        }
        is_admitted
    }

    /// The limits on what this device sends.
    pub fn uplink(&self) -> &Uplink {
        &self.uplink
    }

    /// Opens a stream of another protocol. If that fails, the next attempt may find a connection.
    pub async fn open(&self, peer: PeerId, protocol: &'static str) -> std::io::Result<Admitted> {
        self.streams.open_with(peer, protocol).await
    }

    /// Returns the bytes sent to each peer since the daemon started, hashes included.
    pub fn sent(&self) -> BTreeMap<PeerId, u64> {
        self.uplink.sent()
    }

    /// Fetches `item` from the peers in `from`, the first of which is the cause of the fetch. One
    /// fetch serves all who need the item. A tree whose files have more than `files_max` bytes in
    /// total is not fetched.
    ///
    /// The end of the fetch arrives through the channel that [`new`](Self::new) returned.
    pub fn fetch(&self, item: Item, len: u64, files_max: u64, mut from: Holders) {
        self.sort_silent_last(&mut from.from);
        from.hold = Some(Arc::new(Hold::new(&self.store)));
        let cause = self.cause_of(from.from.first().copied().unwrap_or(self.network.peer_id()));
        let refused = self.queue.lock().add(
            cause,
            FetchRequest {
                item,
                len,
                files_max,
                from,
            },
        );
        if refused.is_some() {
            tracing::debug!(?cause, "refused a fetch: too many are queued for its cause");
            let fetched = self.fetched.clone();
            spawn(async move { fetched.send(FetchEnded::missing(item)).await });
        }
        self.start_queued();
    }

    /// How to share what all workers of a job need. A member of our fleet on the local network has
    /// no uplink to spare.
    pub fn sharing(&self, requester: PeerId, is_member: bool) -> Option<Sharing> {
        let is_remote = self.prefixes.lock().contains_key(&requester);
        (is_remote || !is_member).then(|| Sharing::new(self.network.peer_id(), requester))
    }

    /// Stops all fetches of items that are no longer needed.
    pub fn retain(&self, needed: &BTreeSet<Item>) {
        self.queue.lock().retain(needed);
        self.start_queued();
    }

    /// Continues the fetches whose shortage may be over.
    pub fn use_room(&self) {
        let room = self.store.room();
        self.queue.lock().use_room(room);
        self.start_queued();
    }

    /// What the fetch of an output waits for, if one does.
    pub fn shortage(&self) -> Option<Shortage> {
        self.queue.lock().shortage()
    }

    /// What has failed any other fetch twice.
    pub fn shortage_for_others(&self) -> Option<Shortage> {
        self.queue.lock().shortage_for_others()
    }

    fn start_queued(&self) {
        let mut queue = self.queue.lock();
        while let Some((cause, request)) = queue.next() {
            let item = request.item;
            // The current span may be that of another job, whose fetch has just ended.
            let job = request.from.job;
            let span = debug_span!(parent: None, "job", id = job.map(|job| display(job.short())));
            // The task cannot end before `started` has noted it, because its end takes the same
            // lock.
            let task = spawn(self.clone().run(cause, request).instrument(span));
            queue.started(cause, item, task.abort_handle());
        }
    }

    async fn run(self, cause: Cause, request: FetchRequest) {
        let FetchRequest {
            item,
            len,
            files_max,
            mut from,
        } = request;
        self.sort_silent_last(&mut from.from);
        let fetched = match item {
            Item::Blob(id) => {
                self.fetch_blob(Output { id, len }, &from.for_bytes(len))
                    .await
            }
            Item::Tree(id) => self.fetch_tree(Output { id, len }, files_max, &from).await,
        };
        // The data of another peer's job may never fit into our quota, so that peer is told.
        if let Err(ItemFault::Shortage(shortage)) = &fetched
            && (from.waits_for_room || matches!(shortage, Shortage::Device(_)))
        {
            let request = FetchRequest {
                item,
                len,
                files_max,
                from,
            };
            self.queue
                .lock()
                .put_aside(cause, request, shortage.clone());
            return self.start_queued();
        }
        let is_short = from.has_waited || matches!(fetched, Err(ItemFault::Shortage(_)));
        let found = fetched.inspect_err(|fault| fault.log(&from)).is_ok();
        let end = self.queue.lock().end(cause, item, found);
        let mut ended = Vec::from_iter(end.map(|found| FetchEnded {
            item,
            found,
            lacks_room: is_short && !found,
            hold: from.hold.take().filter(|_| found),
        }));
        if let [only] = from.from.as_slice()
            && !found
            && self.silent.lock().contains(only)
        {
            let lost = self.queue.lock().give_up(cause, *only);
            ended.extend(lost.into_iter().map(FetchEnded::missing));
        }
        self.start_queued();
        for fetched in ended {
            // The receiver is gone only when the daemon stops.
            let _ = self.fetched.send(fetched).await;
        }
    }

    fn cause_of(&self, peer: PeerId) -> Cause {
        self.prefixes
            .lock()
            .get(&peer)
            .map_or(Cause::Peer(peer), |&prefix| Cause::Prefix(prefix))
    }

    /// Moves peers that recently did not answer to the end.
    fn sort_silent_last(&self, peers: &mut [PeerId]) {
        let silent = self.silent.lock();
        peers.sort_by_key(|peer| silent.contains(peer));
    }

    fn set_silent(&self, peer: PeerId, is_silent: bool) {
        let mut silent = self.silent.lock();
        if !is_silent {
            silent.remove(&peer);
        } else if silent.insert(peer) && silent.len() > SILENT_MAX {
            silent.pop_first();
        }
    }

    /// Fetches the blob, unless it is stored. If a stored blob has another length, the message that
    /// named it was wrong, and no fetch can succeed.
    async fn fetch_blob(&self, blob: Output, from: &Holders) -> Result<(), ItemFault> {
        from.keep(blob.id);
        // A warm executor does not read its files again, so they would look unused.
        match self.store.reuse(blob.id) {
            Some(len) if len == blob.len => Ok(()),
            Some(_) => Err(ItemFault::Missing),
            None => self.fetch_from_holders(blob, from).await,
        }
    }

    async fn fetch_tree(
        &self,
        list: Output,
        files_max: u64,
        from: &Holders,
    ) -> Result<(), ItemFault> {
        let list_max = if from.may_be_folder {
            limits::FOLDER_LIST_BYTES_MAX
        } else {
            limits::TREE_BYTES_MAX
        };
        if list.len > list_max {
            return Err(ItemFault::LongList(list));
        }
        let was_here = self.store.contains(list.id);
        self.fetch_blob(list, &from.for_bytes(list.len)).await?;
        let tree = match self.read_tree(list, files_max, from.may_be_folder).await {
            Ok(tree) => tree,
            Err(fault) => {
                if !was_here && !matches!(fault, ItemFault::Shortage(_)) {
                    from.hold.iter().for_each(|hold| hold.retain(|_| false));
                    self.drop_list(list.id);
                }
                return Err(fault);
            }
        };
        from.flow.grow(tree.bytes());
        let co_fetchers: Arc<[PeerId]> = from.co_fetchers.as_slice().into();
        for content in tree.contents() {
            self.access
                .lock()
                .share(content.id, content.len, &co_fetchers);
        }
        // Each fetch is created only when its turn comes: it takes kilobytes, and a tree may have
        // thousands of files.
        let contents = own_order(tree.contents());
        let from = &from.for_bytes(tree.bytes());
        self.ask_for_small(&contents, from).await;
        let at_once = if from.sharing.is_some() {
            SHARED_FILES_AT_ONCE
        } else {
            FILES_AT_ONCE
        };
        let fetches = stream::iter(contents).map(|content| self.fetch_file(content, from));
        fetches
            .buffer_unordered(at_once)
            .try_for_each(|()| future::ready(Ok(())))
            .await
    }

    /// Gets small files from the first holder in batches, which saves a round trip for each.
    async fn ask_for_small(&self, contents: &[Output], from: &Holders) {
        let me = self.network.peer_id();
        let source = from.from.iter().copied().find(|&peer| peer != me);
        let Some(source) = source.filter(|peer| !self.silent.lock().contains(peer)) else {
            return;
        };
        for content in contents {
            from.keep(content.id);
        }
        let sharing = from.sharing.clone();
        let activity = from.flow.activity.clone();
        let blobs = contents.to_vec();
        ask_for_small(&self.store, &self.streams, blobs, source, sharing, activity).await;
    }

    /// Reads the tree of a stored list, and checks that its files fit into `files_max` bytes.
    async fn read_tree(
        &self,
        list: Output,
        files_max: u64,
        may_be_folder: bool,
    ) -> Result<Folder, ItemFault> {
        let store = self.store.clone();
        let tree = spawn_blocking(move || {
            if may_be_folder {
                trees::read_folder(&store, list)
            } else {
                trees::read(&store, list).map(Folder::from)
            }
        })
        .await;
        let tree = tree.map_err(|_| ItemFault::Missing)??;
        let bytes = tree.bytes();
        if bytes > files_max {
            Err(ItemFault::TooLarge {
                list: list.id,
                bytes,
                files_max,
            })
        } else {
            Ok(tree)
        }
    }

    /// Removes a refused list, unless another fetch needs the same bytes for something else.
    fn drop_list(&self, list: BlobId) {
        if self.queue.lock().wants(&Item::Blob(list)) {
            return;
        }
        match self.store.remove_unpinned(list) {
            Ok(true) => self.announcements.withdraw(list),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(%list, %error, "failed to remove a refused list of files")
            }
        }
    }

    async fn fetch_file(&self, content: Output, from: &Holders) -> Result<(), ItemFault> {
        if content.len > 0 {
            self.fetch_blob(content, from).await
        } else if content.id == BlobId::of(b"") {
            // An empty file needs no fetch.
            from.keep(content.id);
            self.store.put(b"").map(drop).map_err(ItemFault::from)
        } else {
            Err(ItemFault::Missing)
        }
    }

    /// Sets whether strangers get blobs, and whether `only` some of them do. Peers to which we have
    /// promised some always do.
    pub fn serve_strangers(&self, are_served: bool, only: Option<BTreeSet<PeerId>>) {
        self.access.lock().serve_strangers(are_served, only);
    }

    /// Whether a peer has a stream open on which it can ask for blobs.
    pub fn is_serving(&self) -> bool {
        !self.slots.are_all_free()
    }

    /// Whether a command of the owner waits for a blob.
    pub fn fetches_for_owner(&self) -> bool {
        self.own_fetches.available_permits() < OWN_FETCHES_MAX
    }

    /// Lets the workers to which a requester names this peer find it behind its router.
    pub fn expect_fetchers(&self) {
        let streams = self.streams.clone();
        spawn(async move { streams.announce().await });
    }

    /// Whether a peer may download a blob now.
    pub fn admits(&self, peer: PeerId, blob: BlobId) -> bool {
        // A pin for a requester opens no blob to strangers. Our own workers may need the same bytes.
        let is_withheld = || {
            self.uplink.promised_to(&peer) == 0
                && self
                    .store
                    .pinned_by(access::for_requesters())
                    .contains(&blob)
        };
        let is_ours = || self.store.is_pinned(blob) && !is_withheld();
        self.access.lock().admits(peer, blob, is_ours, &self.uplink)
    }

    /// Reserves uplink for a peer that was told of blobs with this many bytes and will ask for
    /// them.
    pub fn promise(&self, peer: PeerId, bytes: u64) {
        if bytes > 0 {
            // Twice as many, because bytes that are lost on the way are sent again.
            self.uplink.promise(peer, bytes.saturating_mul(2));
        }
    }

    /// Restricts the outputs of a task that was run for `requester` to that peer.
    pub fn restrict(&self, outcome: &Outcome, requester: PeerId) {
        // Short streams travel in the claim and are not stored, so nobody can ask for them.
        [outcome.stdout, outcome.stderr]
            .iter()
            .filter(|stream| stream.len > limits::INLINE_BYTES_MAX as u64)
            .for_each(|output| self.access.lock().restrict(output, requester));
        self.restrict_tree(outcome.files, requester);
    }

    /// The same for a list and its files.
    pub fn restrict_tree(&self, files: Output, requester: PeerId) {
        if files.len > 0 {
            let access = Arc::clone(&self.access);
            access.lock().restrict(&files, requester);
            let store = self.store.clone();
            spawn_blocking(move || {
                // If the list cannot be read, nobody can be served its files.
                for content in trees::contents(&store, files) {
                    access.lock().restrict(&content, requester);
                }
            });
        }
    }

    /// Follows which peers are connected, and from which prefix.
    pub fn on_network(&self, event: &Event) {
        match event {
            Event::Connected {
                peer,
                prefix: Some(prefix),
                ..
            } => {
                self.prefixes.lock().insert(*peer, *prefix);
            }
            Event::Disconnected { peer } => {
                self.streams.forget(peer);
                self.uplink.forget_taker(*peer);
                self.prefixes.lock().remove(peer);
            }
            _ => {}
        }
    }

    /// Tells the protocol how many bytes each peer has got.
    pub fn report(&self) -> impl Iterator<Item = Input> {
        let sent = self.sent().into_iter();
        let transfers = std::mem::take(&mut *self.transfers.lock()).into_iter();
        let transfers = transfers
            .map(|(from, (bytes, took))| measures::Input::Transferred { from, bytes, took }.into());
        sent.map(|(peer, bytes)| Input::Sent { peer, bytes })
            .chain(transfers)
    }

    /// Fetches a blob for the owner, from these peers and from others that announce it.
    pub(crate) async fn fetch_for_owner(
        &self,
        wanted: Wanted,
        sources: Holders,
        progress: Arc<Progress>,
    ) -> Result<Fetched, FetchError> {
        let _permit = self.own_fetches.acquire().await;
        self.fetch_from(wanted, sources, Options::default(), progress)
            .await
    }

    pub(crate) fn download_from_neighbours(&self) -> Download {
        let exchange = self.clone();
        Arc::new(move |blob, progress| {
            Box::pin(exchange.clone().fetch_from_neighbours(blob, progress))
        })
    }

    /// Fetches a blob that any connected peer may have, and opens it. Nothing is announced.
    async fn fetch_from_neighbours(self, blob: Output, progress: Arc<Progress>) -> Option<File> {
        if self.network.peers().await.ok()?.is_empty() {
            sleep(FIRST_NEIGHBOURS).await;
        }
        let mut neighbours = self.network.peers().await.ok()?;
        neighbours.sort_by_key(|it| it.round_trip.unwrap_or(Duration::MAX));
        let holders = Holders {
            from: neighbours.into_iter().map(|it| it.peer).collect(),
            is_private: true,
            ..Holders::default()
        };
        let options = Options {
            absence: self.network.time(ABSENCE),
            ..Options::default()
        };
        let wanted = Wanted::new(blob.id, Some(blob.len), blob.len);
        self.fetch_from(wanted, holders, options, progress)
            .await
            .ok()?;
        let (file, _) = self.store.open_file(blob.id).ok()?;
        Some(file)
    }

    async fn fetch_from(
        &self,
        wanted: Wanted,
        sources: Holders,
        options: Options,
        progress: Arc<Progress>,
    ) -> Result<Fetched, FetchError> {
        let me = self.network.peer_id();
        let Holders {
            from,
            co_fetchers,
            is_private,
            sharing,
            ..
        } = sources;
        let mut known: Vec<PeerId> = from.into_iter().filter(|peer| *peer != me).collect();
        // A small blob has arrived before a search would end.
        let small = wanted.len.is_some_and(|len| len < ANNOUNCED_BYTES_MIN) && !known.is_empty();
        let more = if small || is_private {
            None
        } else {
            pocketmesh_host::search::search(&self.network, wanted.id).await
        };
        if sharing.is_some() {
            self.streams.announce().await;
        }
        if !small {
            known.extend(co_fetchers);
        }
        let id = wanted.id;
        let providers = Providers {
            known,
            more,
            sharing,
        };
        let began = std::time::Instant::now();
        let fetched = fetch(
            &self.store,
            &self.streams,
            wanted,
            providers,
            options,
            progress,
        )
        .await?;
        for (&peer, &bytes) in &fetched.from {
            let mut transfers = self.transfers.lock();
            let longest = transfers.entry(peer).or_default();
            *longest = (bytes, began.elapsed()).max(*longest);
        }
        let len = fetched.len;
        if !is_private {
            self.announcements.add_if_large(Output { id, len });
        }
        Ok(fetched)
    }

    async fn fetch_from_holders(&self, blob: Output, from: &Holders) -> Result<(), ItemFault> {
        self.access
            .lock()
            .share(blob.id, blob.len, &from.co_fetchers.as_slice().into());
        if let Some(builtin) = builtins::find(blob) {
            return supply_builtin(builtin, self.store.clone()).await;
        }
        // Only the quota bounds a file that a native task returns.
        let len_max = limits::SHARED_FILE_BYTES_MAX.max(u64::from(from.may_be_folder) * blob.len);
        let wanted = Wanted::new(blob.id, Some(blob.len), len_max);
        let absence = self.network.time(ABSENCE);
        let options = Options {
            reach: absence,
            absence,
            ..Options::default()
        };
        let progress = Arc::new(Progress::with_activity(from.flow.activity.clone()));
        match self
            .fetch_from(wanted, from.clone(), options, progress)
            .await
        {
            Ok(fetched) => {
                let gave = |peer: &PeerId| fetched.from.contains_key(peer);
                fetched
                    .from
                    .keys()
                    .for_each(|&peer| self.set_silent(peer, false));
                // The first peer was asked first, and yet another one delivered. So the first one
                // is silent.
                if let [first, _, ..] = from.from.as_slice()
                    && !fetched.from.is_empty()
                    && !gave(first)
                {
                    self.set_silent(*first, true);
                }
                Ok(())
            }
            Err(error) => {
                if let FetchError::NotHere { faults, .. } = &error {
                    faults
                        .iter()
                        .for_each(|(&peer, fault)| self.set_silent(peer, fault.is_silence()));
                }
                Err(match error {
                    FetchError::Store(error) => error.into(),
                    _ => ItemFault::Missing,
                })
            }
        }
    }
}

/// Unpacks a built-in program in place of a fetch.
async fn supply_builtin(builtin: Builtin, store: Store) -> Result<(), ItemFault> {
    let unpacked = spawn_blocking(move || builtins::unpack(builtin, &store)).await;
    Ok(unpacked.map_err(|_| ItemFault::Missing)??)
}
