//! Queues the fetches that peers cause, and shares the running ones fairly among the causes. A peer
//! that names blobs which nobody serves delays only its own fetches.
//!
//! The cause of a fetch is the peer that named the blob: a requester for programs and inputs, a
//! claimer for outputs. Peers with a common public prefix are one cause. Each cause has a queue of
//! its own, and the queues take turns.
//!
//! If several causes want the same item, each of them fetches it from the holders that it named.
//! The first fetch that succeeds serves all. The item counts as missing only after the fetches of
//! all its causes have failed.

use super::holders::Holders;
use crate::shortage::Shortage;
use pocketmesh_protocol::Item;
use pocketmesh_types::{PeerId, Prefix, fairness::FairQueue};
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::AbortHandle;

/// Fetches that run at once, for one cause and in total. A cause without a running fetch always
/// gets one, so causes with silent providers cannot block others. *Guess*: enough to fill a home
/// line, few enough to limit open files.
const RUNNING_PER_CAUSE_MAX: usize = 4;
const RUNNING_MAX: usize = 16;
/// Fetches that wait, for one cause and in total; each takes some 150 bytes. A worker has at most
/// 1,536 open results under a lease (specs/protocol/jobs.md §4), so an honest one never reaches
/// this bound.
const WAITING_PER_CAUSE_MAX: usize = 4_096;
const WAITING_MAX: usize = 1 << 16;

/// The peer, or the group of peers, on whose account a fetch runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// All peers with this public prefix.
    Prefix(Prefix),
    /// A peer without a public prefix.
    Peer(PeerId),
}

/// A fetch that waits for its turn.
#[derive(Debug, Clone)]
pub struct FetchRequest {
    pub item: Item,
    pub len: u64,
    pub files_max: u64,
    pub from: Holders,
}

/// The fetches of all causes, waiting and running. See the [module](self).
pub struct FetchQueue {
    waiting: FairQueue<Cause, FetchRequest>,
    /// The running fetches, each with the handle that stops it.
    running: BTreeMap<Cause, BTreeMap<Item, AbortHandle>>,
    /// The fetches that wait for the end of a shortage.
    without_room: Vec<PutAside>,
    /// For each item, the causes whose fetches have not ended.
    wanted: BTreeMap<Item, BTreeSet<Cause>>,
}

/// A fetch that continues when its shortage may be over.
struct PutAside {
    cause: Cause,
    request: FetchRequest,
    shortage: Shortage,
    /// Whether it was put aside before.
    is_repeated: bool,
}

impl Default for FetchQueue {
    fn default() -> Self {
        let waiting = FairQueue::new(WAITING_PER_CAUSE_MAX, WAITING_MAX);
        Self {
            waiting,
            running: BTreeMap::new(),
            without_room: Vec::new(),
            wanted: BTreeMap::new(),
        }
    }
}

impl FetchQueue {
    /// Queues a fetch, unless its cause wants the same item already. If the queue is full, the
    /// fetch fails at once, with the same return value as [`end`](Self::end).
    pub fn add(&mut self, cause: Cause, request: FetchRequest) -> Option<bool> {
        let item = request.item;
        if !self.wanted.entry(item).or_default().insert(cause)
            || self.waiting.push(cause, request).is_ok()
        {
            return None;
        }
        self.end(cause, item, false)
    }

    /// Takes the next fetch that may run. The caller has to start it and to call
    /// [`started`](Self::started).
    pub fn next(&mut self) -> Option<(Cause, FetchRequest)> {
        let Self {
            waiting,
            running,
            wanted,
            ..
        } = self;
        let all: usize = running.values().map(BTreeMap::len).sum();
        let may_run = |cause: &Cause| match running.get(cause).map_or(0, BTreeMap::len) {
            // A cause without a running fetch always gets one, so silent providers of other causes
            // cannot block it.
            0 => true,
            own => own < RUNNING_PER_CAUSE_MAX && all < RUNNING_MAX,
        };
        loop {
            let (cause, request) = waiting.next_where(may_run)?;
            // Meanwhile another cause's fetch may have brought the item, the item may have become
            // unnecessary, or a second request for it may be running.
            let is_wanted = wanted
                .get(&request.item)
                .is_some_and(|causes| causes.contains(&cause));
            if is_wanted
                && !running
                    .get(&cause)
                    .is_some_and(|running| running.contains_key(&request.item))
            {
                return Some((cause, request));
            }
        }
    }

    /// Notes that a fetch is running.
    pub fn started(&mut self, cause: Cause, item: Item, stop: AbortHandle) {
        self.running.entry(cause).or_default().insert(item, stop);
    }

    /// Notes the end of a fetch. Returns whether the item was found, once that is certain: with the
    /// first success, or with the last failure.
    pub fn end(&mut self, cause: Cause, item: Item, found: bool) -> Option<bool> {
        self.stopped(cause, item);
        let causes = self.wanted.get_mut(&item)?;
        if !causes.remove(&cause) || !(found || causes.is_empty()) {
            return None;
        }
        self.forgo(item);
        Some(found)
    }

    /// Puts a running fetch aside. Other fetches take its place: one of them may be all that
    /// another job needs to end, which makes room.
    pub fn put_aside(&mut self, cause: Cause, mut request: FetchRequest, shortage: Shortage) {
        self.stopped(cause, request.item);
        let is_repeated = std::mem::replace(&mut request.from.has_waited, true);
        self.without_room.push(PutAside {
            cause,
            request,
            shortage,
            is_repeated,
        });
    }

    /// Queues as many of these fetches again as fit into `room`, the oldest first.
    pub fn use_room(&mut self, mut room: u64) {
        for aside in std::mem::take(&mut self.without_room) {
            if !self.is_needed(&aside) {
                continue;
            }
            let bytes = aside.shortage.bytes();
            let queued = if bytes <= room {
                self.waiting.push(aside.cause, aside.request)
            } else {
                Err(aside.request)
            };
            match queued {
                Ok(()) => room -= bytes,
                Err(request) => self.without_room.push(PutAside { request, ..aside }),
            }
        }
    }

    /// What the fetch of an output waits for, if one does.
    pub fn shortage(&self) -> Option<Shortage> {
        self.shortage_where(|aside| aside.request.from.waits_for_room)
    }

    /// What has failed any other fetch twice.
    pub fn shortage_for_others(&self) -> Option<Shortage> {
        self.shortage_where(|aside| !aside.request.from.waits_for_room && aside.is_repeated)
    }

    fn shortage_where(&self, is_meant: impl Fn(&PutAside) -> bool) -> Option<Shortage> {
        let mut all = self.without_room.iter();
        let found = all.find(|aside| is_meant(aside) && self.is_needed(aside))?;
        Some(found.shortage.clone())
    }

    /// Whether the item of this fetch is still missing, and needed.
    fn is_needed(&self, aside: &PutAside) -> bool {
        let causes = self.wanted.get(&aside.request.item);
        causes.is_some_and(|causes| causes.contains(&aside.cause))
    }

    /// Drops the waiting fetches whose only provider does not answer. Returns the items that are
    /// missing because of this.
    pub fn give_up(&mut self, cause: Cause, provider: PeerId) -> Vec<Item> {
        let (lost, others): (Vec<_>, Vec<_>) = self
            .waiting
            .cancel(&cause)
            .into_iter()
            .partition(|request| request.from.from == [provider]);
        for request in others {
            // There was room for it before.
            let _ = self.waiting.push(cause, request);
        }
        let lost = lost.into_iter().map(|request| request.item);
        lost.filter(|&item| self.end(cause, item, false).is_some())
            .collect()
    }

    /// Stops all fetches of items that are no longer needed.
    pub fn retain(&mut self, needed: &BTreeSet<Item>) {
        let gone: Vec<Item> = self
            .wanted
            .keys()
            .filter(|item| !needed.contains(item))
            .copied()
            .collect();
        gone.into_iter().for_each(|item| self.forgo(item));
    }

    /// Whether an item is being fetched or waits to be fetched.
    pub fn wants(&self, item: &Item) -> bool {
        self.wanted.contains_key(item)
    }

    fn forgo(&mut self, item: Item) {
        for cause in self.wanted.remove(&item).unwrap_or_default() {
            if let Some(stop) = self.stopped(cause, item) {
                stop.abort();
            }
        }
    }

    fn stopped(&mut self, cause: Cause, item: Item) -> Option<AbortHandle> {
        let running = self.running.get_mut(&cause)?;
        let stop = running.remove(&item);
        if running.is_empty() {
            self.running.remove(&cause);
        }
        stop
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::BlobId;

    const GREEDY: PeerId = PeerId([1; 32]);
    const OTHER: PeerId = PeerId([2; 32]);

    fn item(number: u32) -> Item {
        Item::Blob(BlobId::of(&number.to_le_bytes()))
    }

    fn request(number: u32, from: &[PeerId]) -> FetchRequest {
        FetchRequest {
            item: item(number),
            len: 5_000,
            files_max: 0,
            from: from.to_vec().into(),
        }
    }

    /// Starts every fetch that may run, as tasks that never end, and returns them.
    fn start(queue: &mut FetchQueue) -> Vec<(Cause, Item)> {
        let mut started = Vec::new();
        while let Some((cause, request)) = queue.next() {
            let task = tokio::spawn(std::future::pending::<()>());
            queue.started(cause, request.item, task.abort_handle());
            started.push((cause, request.item));
        }
        started
    }

    #[tokio::test]
    async fn silent_causes_with_thousands_of_items_do_not_delay_another_cause() {
        let mut queue = FetchQueue::default();
        let greedy: Vec<Cause> = (0..15)
            .map(|number| Cause::Peer(PeerId([number + 10; 32])))
            .collect();
        for &cause in &greedy {
            (0..4_096)
                .for_each(|number| assert_eq!(queue.add(cause, request(number, &[GREEDY])), None));
            assert_eq!(
                queue.add(cause, request(5_000, &[GREEDY])),
                Some(false),
                "its queue is full"
            );
        }
        let running = start(&mut queue);
        assert!(
            running.len() <= RUNNING_MAX + greedy.len(),
            "{}",
            running.len()
        );
        // No fetch has ended, and yet the next cause gets its turn.
        let late = Cause::Peer(OTHER);
        assert_eq!(queue.add(late, request(9_999, &[OTHER])), None);
        assert_eq!(start(&mut queue), [(late, item(9_999))]);
        assert_eq!(queue.end(late, item(9_999), true), Some(true));
    }

    #[tokio::test]
    async fn an_item_is_found_with_the_first_success_and_missing_with_the_last_failure() {
        let one = Cause::Peer(GREEDY);
        let other = Cause::Prefix(Prefix::V4([1, 2, 3]));
        let mut queue = FetchQueue::default();
        for found in [true, false] {
            assert_eq!(
                [
                    queue.add(one, request(1, &[GREEDY])),
                    queue.add(other, request(1, &[OTHER]))
                ],
                [None, None]
            );
            assert_eq!(
                queue.add(other, request(1, &[OTHER])),
                None,
                "one fetch for each cause"
            );
            assert_eq!(start(&mut queue).len(), 2);
            assert_eq!(
                queue.end(one, item(1), false),
                None,
                "the other cause names another provider"
            );
            assert_eq!(queue.end(other, item(1), found), Some(found));
            assert!(!queue.wants(&item(1)) && queue.running.is_empty());
        }
    }

    #[tokio::test]
    async fn a_silent_provider_loses_the_fetches_that_wait_for_it_alone() {
        let cause = Cause::Peer(GREEDY);
        let mut queue = FetchQueue::default();
        (0..100).for_each(|number| assert_eq!(queue.add(cause, request(number, &[GREEDY])), None));
        queue.add(cause, request(100, &[GREEDY, OTHER]));
        let running = start(&mut queue);
        assert_eq!(running.len(), RUNNING_PER_CAUSE_MAX);
        assert_eq!(queue.end(cause, running[0].1, false), Some(false));
        assert_eq!(queue.give_up(cause, GREEDY).len(), 100 - running.len());
        assert_eq!(start(&mut queue), [(cause, item(100))]);
    }

    #[tokio::test]
    async fn fetches_without_room_delay_no_others_and_continue_when_there_is_room() {
        let cause = Cause::Peer(GREEDY);
        let mut queue = FetchQueue::default();
        (0..6).for_each(|number| assert_eq!(queue.add(cause, request(number, &[GREEDY])), None));
        assert_eq!(start(&mut queue).len(), RUNNING_PER_CAUSE_MAX);
        for number in 0..4 {
            let mut output = request(number, &[GREEDY]);
            output.from.waits_for_room = true;
            queue.put_aside(cause, output, Shortage::Room(100));
        }
        assert_eq!(start(&mut queue), [(cause, item(4)), (cause, item(5))]);
        assert_eq!(queue.shortage(), Some(Shortage::Room(100)));
        queue.use_room(99);
        assert!(start(&mut queue).is_empty());
        queue.use_room(250);
        assert_eq!(start(&mut queue), [(cause, item(0)), (cause, item(1))]);
        queue.retain(&BTreeSet::new());
        assert_eq!(queue.shortage(), None);
        queue.use_room(1_000);
        assert!(start(&mut queue).is_empty());
    }

    #[tokio::test]
    async fn fetches_that_are_no_longer_needed_are_stopped_and_make_room() {
        let cause = Cause::Peer(GREEDY);
        let mut queue = FetchQueue::default();
        (0..10).for_each(|number| assert_eq!(queue.add(cause, request(number, &[GREEDY])), None));
        assert_eq!(start(&mut queue).len(), RUNNING_PER_CAUSE_MAX);
        queue.retain(&BTreeSet::from([item(9)]));
        assert_eq!(start(&mut queue), [(cause, item(9))]);
    }
}
