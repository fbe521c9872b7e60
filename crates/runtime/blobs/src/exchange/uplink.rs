//! Limits and counts the bytes that we send to other peers.
//!
//! There is one token bucket for all peers and one per peer. The streams of one peer take turns
//! before they queue for the common bucket, so a peer with many streams gets no more than a peer
//! with one. All state is in memory.
//!
//! When we name blobs to a peer, for example in a lease, we promise it their bytes. For anything
//! beyond that it is a *stranger*. Strangers share a rate and a daily budget, and each gets at most
//! half of the budget. So nobody can use up a data plan just by asking.

use super::STEP_BYTES;
use hashlink::LruCache;
use pocketmesh_io::Activity;
use pocketmesh_types::{
    self as types, BlobId, PeerId,
    fairness::{self, Buckets},
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// Peers that are remembered. Beyond this, the one to which we sent least is forgotten.
const PEERS_MAX: usize = 4096;
/// The burst that an idle bucket permits: enough to make up for a late wake-up, too little to
/// notice.
const BURST: Duration = Duration::from_millis(50);
const DAY_SECONDS: u64 = 86_400;
/// Parts whose taker is remembered: 32 GiB, or the files of the largest site.
const HANDED_OUT_MAX: usize = 1 << 17;
/// Blobs whose bytes are counted for their jobs: more than the inputs of a few full leases.
const WATCHED_MAX: usize = 1 << 14;

/// Limits on the upload rate, in bytes per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rates {
    /// For all peers together; `None` for no limit.
    pub total: Option<u64>,
    /// For each peer; `None` for no limit.
    pub per_peer: Option<u64>,
}

/// Limits on what all strangers get together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Strangers {
    /// Bytes per second.
    pub per_second: u64,
    /// Bytes per day. Unused bytes carry over to the next day, up to this limit.
    pub per_day: u64,
}

/// The shared upload capacity. Clones share it.
#[derive(Debug, Clone)]
pub struct Uplink(Arc<Inner>, Audience);

/// To whom a clone of an uplink sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Audience {
    Anybody,
    /// Peers that the caller has admitted. None is a stranger, and none uses up a promise.
    Admitted,
}

#[derive(Debug)]
struct Inner {
    rates: Rates,
    total: Option<Bucket>,
    strangers: Option<Budget>,
    recipients: Mutex<BTreeMap<PeerId, Arc<Recipient>>>,
    /// The peer that passes each part on to other fetchers.
    handed_out: Mutex<LruCache<(BlobId, u32), PeerId>>,
    activity: Activity,
    watched: Mutex<LruCache<BlobId, Activity>>,
}

/// Upload state of one peer.
#[derive(Debug)]
pub(super) struct Recipient {
    peer: PeerId,
    sent: AtomicU64,
    /// What moves on all streams of the peer.
    pub(super) activity: Activity,
    /// Bytes that we promised to the peer and have not sent yet.
    promised: AtomicU64,
    bucket: Option<Bucket>,
    /// Held by the one stream of this peer that may queue for the common bucket.
    turn: tokio::sync::Mutex<()>,
}

impl Recipient {
    /// Deducts `bytes` from what was promised, down to zero. Returns false if nothing was left.
    fn use_promise(&self, bytes: u64) -> bool {
        let less = |promised: u64| (promised > 0).then(|| promised.saturating_sub(bytes));
        self.promised
            .try_update(Ordering::Relaxed, Ordering::Relaxed, less)
            .is_ok()
    }
}

#[derive(Debug)]
struct Bucket {
    bytes_per_second: u64,
    /// When everything taken so far will have been sent at this rate.
    next_free: Mutex<Instant>,
}

impl Bucket {
    fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second: bytes_per_second.max(1),
            next_free: Mutex::new(Instant::now()),
        }
    }

    /// Takes `bytes` in order of arrival, and waits until they may be sent.
    async fn take(&self, bytes: u64) {
        tokio::time::sleep_until(self.schedule(bytes, Instant::now())).await;
    }

    /// Takes `bytes`, and returns when they may be sent.
    fn schedule(&self, bytes: u64, now: Instant) -> Instant {
        let mut next_free = lock(&self.next_free);
        let start = (*next_free).max(now.checked_sub(BURST).unwrap_or(now));
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(self.bytes_per_second);
        *next_free = start + Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        *next_free
    }
}

/// The budget of all strangers.
#[derive(Debug)]
struct Budget {
    rate: Bucket,
    started: Instant,
    day: fairness::Rate,
    left: Mutex<Left>,
}

/// What is left of the daily budget.
#[derive(Debug)]
struct Left {
    all: fairness::Bucket,
    each: Buckets<PeerId>,
}

impl Budget {
    fn new(strangers: Strangers) -> Self {
        let over_a_day = |bytes: u64| {
            let burst = u128::from(bytes);
            let per_second = u128::from(bytes.div_ceil(DAY_SECONDS));
            fairness::Rate { burst, per_second }
        };
        let day = over_a_day(strangers.per_day);
        let each = Buckets::new(over_a_day(strangers.per_day / 2), PEERS_MAX);
        let left = Mutex::new(Left {
            all: fairness::Bucket::full(day, types::Instant::default()),
            each,
        });
        Self {
            rate: Bucket::new(strangers.per_second),
            started: Instant::now(),
            day,
            left,
        }
    }

    fn now(&self) -> types::Instant {
        types::Instant::default() + self.started.elapsed()
    }

    /// Whether the budget has anything left for this peer.
    fn has_some_for(&self, peer: &PeerId, now: types::Instant) -> bool {
        let left = lock(&self.left);
        let level = left
            .all
            .level(self.day, now)
            .min(left.each.level(peer, now));
        level >= STEP_BYTES as u128
    }

    /// Deducts `bytes`, even if less is left: new requests are refused when the budget is used up,
    /// but a started answer is completed.
    fn spend(&self, peer: PeerId, bytes: u64, now: types::Instant) {
        let mut left = lock(&self.left);
        left.all.take(bytes.into(), self.day, now);
        left.each.take(peer, bytes.into(), now);
    }
}

impl Default for Uplink {
    fn default() -> Self {
        Self::new(Rates::default())
    }
}

impl Uplink {
    /// An uplink with these rates and without limits for strangers.
    pub fn new(rates: Rates) -> Self {
        Self::with(rates, None)
    }

    /// An uplink that also limits what strangers get.
    pub fn with_strangers(rates: Rates, strangers: Strangers) -> Self {
        Self::with(rates, Some(Budget::new(strangers)))
    }

    fn with(rates: Rates, strangers: Option<Budget>) -> Self {
        let total = rates.total.map(Bucket::new);
        let inner = Inner {
            rates,
            total,
            strangers,
            recipients: Mutex::default(),
            handed_out: Mutex::new(LruCache::new(HANDED_OUT_MAX)),
            activity: Activity::default(),
            watched: Mutex::new(LruCache::new(WATCHED_MAX)),
        };
        Self(Arc::new(inner), Audience::Anybody)
    }

    /// The same uplink for peers that the caller admits by rules of its own. The rates apply to
    /// them, but not the limits for strangers.
    #[must_use]
    pub fn for_admitted(&self) -> Self {
        Self(Arc::clone(&self.0), Audience::Admitted)
    }

    /// Promises a peer the `bytes` of blobs that we have named to it. The limits for strangers do
    /// not apply to them.
    pub fn promise(&self, peer: PeerId, bytes: u64) {
        let more = |promised: u64| Some(promised.saturating_add(bytes));
        // The closure always returns a value, so this cannot fail.
        let _ =
            self.recipient(peer)
                .promised
                .try_update(Ordering::Relaxed, Ordering::Relaxed, more);
    }

    /// Bytes promised to a peer and not sent yet.
    pub fn promised_to(&self, peer: &PeerId) -> u64 {
        lock(&self.0.recipients)
            .get(peer)
            .map_or(0, |recipient| recipient.promised.load(Ordering::Relaxed))
    }

    /// Whether a peer may be sent anything now.
    pub fn serves(&self, peer: &PeerId) -> bool {
        self.0.strangers.as_ref().is_none_or(|budget| {
            self.promised_to(peer) > 0 || budget.has_some_for(peer, budget.now())
        })
    }

    /// Bytes of blobs and hashes sent to a peer since this uplink was created.
    pub fn sent_to(&self, peer: &PeerId) -> u64 {
        lock(&self.0.recipients)
            .get(peer)
            .map_or(0, |recipient| recipient.sent.load(Ordering::Relaxed))
    }

    /// The same for all remembered peers.
    pub fn sent(&self) -> BTreeMap<PeerId, u64> {
        lock(&self.0.recipients)
            .iter()
            .map(|(peer, recipient)| (*peer, recipient.sent.load(Ordering::Relaxed)))
            .collect()
    }

    /// The data that leaves, for all peers together.
    pub fn activity(&self) -> &Activity {
        &self.0.activity
    }

    /// From now on, counts what leaves of `blob` into `activity` too.
    pub fn watch(&self, blob: BlobId, activity: &Activity) {
        lock(&self.0.watched).insert(blob, activity.clone());
    }

    pub(super) fn activity_of(&self, blob: BlobId) -> Activity {
        lock(&self.0.watched)
            .get(&blob)
            .cloned()
            .unwrap_or_default()
    }

    /// Refers no further fetcher to a peer that has left.
    pub fn forget_taker(&self, peer: PeerId) {
        if self.sent_to(&peer) > 0 {
            lock(&self.0.handed_out).retain(|_, taker| *taker != peer);
        }
    }

    /// The peer that is to pass a part on. That is `asker`, if it is the first or if it `insists`.
    pub(super) fn taker(&self, blob: BlobId, part: u32, asker: PeerId, insists: bool) -> PeerId {
        let mut handed_out = lock(&self.0.handed_out);
        let earlier = handed_out.get(&(blob, part)).filter(|_| !insists);
        let taker = earlier.copied().unwrap_or(asker);
        handed_out.insert((blob, part), taker);
        taker
    }

    pub(super) fn recipient(&self, peer: PeerId) -> Arc<Recipient> {
        let mut recipients = lock(&self.0.recipients);
        if recipients.len() >= PEERS_MAX && !recipients.contains_key(&peer) {
            let idle = recipients
                .iter()
                .filter(|(_, recipient)| Arc::strong_count(recipient) == 1);
            let used = |recipient: &Recipient| {
                (
                    recipient.promised.load(Ordering::Relaxed),
                    recipient.sent.load(Ordering::Relaxed),
                )
            };
            let least = idle
                .min_by_key(|(_, recipient)| used(recipient))
                .map(|(peer, _)| *peer);
            least.and_then(|peer| recipients.remove(&peer));
        }
        let bucket = self.0.rates.per_peer.map(Bucket::new);
        let sent = AtomicU64::new(0);
        let promised = AtomicU64::new(0);
        let recipient = || {
            Arc::new(Recipient {
                peer,
                sent,
                activity: Activity::default(),
                promised,
                bucket,
                turn: tokio::sync::Mutex::default(),
            })
        };
        Arc::clone(recipients.entry(peer).or_insert_with(recipient))
    }

    /// Waits until bytes of another protocol may be sent to a peer that is no stranger.
    pub async fn take_for(&self, peer: PeerId, bytes: usize) {
        self.for_admitted().take(&self.recipient(peer), bytes).await;
    }

    /// Waits until `bytes` may be sent to this peer, and counts them.
    pub(super) async fn take(&self, recipient: &Recipient, bytes: usize) {
        let bytes = bytes as u64;
        // The limits for strangers apply only to bytes that we did not promise.
        let strangers = self
            .0
            .strangers
            .as_ref()
            .filter(|_| self.1 == Audience::Anybody && !recipient.use_promise(bytes));
        if strangers.is_some() || self.0.total.is_some() || recipient.bucket.is_some() {
            // Only one stream of each peer queues for the common bucket, so more streams do not
            // mean a larger share.
            let _turn = recipient.turn.lock().await;
            if let Some(budget) = strangers {
                budget.spend(recipient.peer, bytes, budget.now());
                budget.rate.take(bytes).await;
            }
            if let Some(bucket) = &recipient.bucket {
                bucket.take(bytes).await;
            }
            if let Some(bucket) = &self.0.total {
                bucket.take(bytes).await;
            }
        }
        recipient.sent.fetch_add(bytes, Ordering::Relaxed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // After a panic the data is still valid: a number or a complete map.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    #[test]
    fn a_bucket_keeps_its_rate_and_permits_a_small_burst() {
        let bucket = Bucket::new(1000);
        let start = Instant::now();
        let last = (0..100)
            .map(|_| bucket.schedule(100, start))
            .last()
            .unwrap();
        let span = last.duration_since(start);
        assert!(
            span >= Duration::from_secs(10) - BURST && span < Duration::from_secs(11),
            "{span:?}"
        );
        let much_later = last + Duration::from_secs(3600);
        assert_eq!(
            bucket.schedule(100, much_later),
            much_later + Duration::from_millis(100) - BURST
        );
    }

    #[tokio::test]
    async fn a_peer_with_many_streams_gets_no_larger_share() {
        let uplink = Uplink::new(Rates {
            total: Some(100_000),
            per_peer: None,
        });
        let greedy = |_| {
            let uplink = uplink.clone();
            tokio::spawn(async move {
                let recipient = uplink.recipient(peer(1));
                loop {
                    uplink.take(&recipient, 500).await;
                }
            })
        };
        let streams: Vec<_> = (0..20).map(greedy).collect();
        let recipient = uplink.recipient(peer(2));
        for _ in 0..50 {
            uplink.take(&recipient, 500).await;
        }
        streams.iter().for_each(tokio::task::JoinHandle::abort);
        // Twenty streams against one. If every stream had its own turn, the first peer would get
        // twenty times as much.
        let one = uplink.sent_to(&peer(1));
        let other = uplink.sent_to(&peer(2));
        assert!(
            one <= 4 * other,
            "{one} bytes over twenty streams, {other} over one"
        );
    }

    #[tokio::test]
    async fn sent_bytes_are_counted_per_peer() {
        let uplink = Uplink::new(Rates {
            total: None,
            per_peer: Some(1 << 30),
        });
        for (number, bytes) in [(1, 1000), (2, 10), (1, 500)] {
            uplink.take(&uplink.recipient(peer(number)), bytes).await;
        }
        assert_eq!(
            uplink.sent(),
            BTreeMap::from([(peer(1), 1500), (peer(2), 10)])
        );
        assert_eq!(uplink.sent_to(&peer(3)), 0);
    }

    #[test]
    fn a_stranger_gets_at_most_half_of_the_daily_budget() {
        const MIB: u64 = 1 << 20;
        let budget = Budget::new(Strangers {
            per_second: MIB,
            per_day: 40 * MIB,
        });
        let greedy = peer(1);
        let other = peer(2);
        let third = peer(3);
        let now = types::Instant::default();
        let take_all = |peer: PeerId, now| {
            let steps = (0..).take_while(|_| {
                let is_served = budget.has_some_for(&peer, now);
                if is_served {
                    budget.spend(peer, STEP_BYTES as u64, now);
                }
                is_served
            });
            steps.count() as u64 * STEP_BYTES as u64 / MIB
        };
        let today = [greedy, other, third].map(|peer| take_all(peer, now));
        assert_eq!(today, [20, 20, 0]);
        let next_day = now + Duration::from_secs(DAY_SECONDS);
        let tomorrow = [greedy, third].map(|peer| take_all(peer, next_day));
        assert_eq!(tomorrow, [20, 20]);
    }

    #[tokio::test]
    async fn promised_bytes_do_not_count_as_a_strangers() {
        let nothing = Strangers {
            per_second: 1 << 30,
            per_day: 0,
        };
        let uplink = Uplink::with_strangers(Rates::default(), nothing);
        let worker = peer(1);
        let stranger = peer(2);
        uplink.promise(worker, 1_500);
        for owed in [1_500, 500, 0] {
            assert_eq!(
                (uplink.serves(&worker), uplink.promised_to(&worker)),
                (owed > 0, owed)
            );
            uplink.take(&uplink.recipient(worker), 1_000).await;
        }
        assert!(!uplink.serves(&stranger) && Uplink::default().serves(&stranger));
    }

    #[test]
    fn remembered_peers_are_bounded() {
        let uplink = Uplink::default();
        let many = |number: usize| {
            PeerId(std::array::from_fn(|at| {
                number.to_le_bytes().get(at).copied().unwrap_or(0)
            }))
        };
        (0..PEERS_MAX + 50).for_each(|number| drop(uplink.recipient(many(number))));
        assert_eq!(uplink.sent().len(), PEERS_MAX);
    }
}
