//! Asks neighbours for introductions and for the size of the mesh, answers their questions, and
//! passes searches on. specs/protocol/discovery.md §3, and specs/protocol/network.md §4.

use super::{Driver, relay_limits::Notice};
use crate::{
    address_book::SignedListing,
    introduction::{self, HOPS_MAX, Question, ROUTES_MAX, Route, Search, Wanted},
    line::Window,
    mesh_size::{MeshSize, Report},
    providers::Provider,
};
use futures::{
    AsyncReadExt, AsyncWriteExt, StreamExt,
    future::join_all,
    stream::{self, BoxStream},
};
use libp2p::Stream;
use pocketmesh_types::{
    PeerId, Prefix,
    fairness::{Buckets, Rate},
};
use std::{
    collections::{BTreeSet, VecDeque},
    future::ready,
    hash::{BuildHasher, RandomState},
    sync::atomic::Ordering,
    time::{Duration, Instant},
};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{sleep, timeout},
};

/// Time for a question or its answer, for each hop.
const HOP: Window = Window::new(Duration::from_secs(3), 3);
/// Questions of one neighbour. Guess: the bidders for one offer search for its author.
const QUESTION_RATE: Rate = Rate {
    burst: 64,
    per_second: 2,
};
/// Neighbours whose rate is tracked.
const ASKERS_MAX: usize = 1024;
/// With this many questions in progress, those of neighbours are dropped.
const QUESTIONS_MAX: usize = 512;
/// Searches remembered, so that their copies are not passed on.
const SEEN_MAX: usize = 256;
/// The neighbours to which one search is sent.
const FANOUT_MAX: usize = 12;
/// Time for an answer about the size of the mesh, for which a person waits.
const SIZE_ANSWER: Window = Window::new(Duration::from_secs(1), 3);
/// Neighbours that are asked for it: as many as a device dials. In a larger mesh, they are a sample.
const SURVEYED_MAX: usize = 32;

type Routes = BoxStream<'static, Route>;

/// What has come of a stream of introductions, or of a notice.
pub(super) enum Heard {
    Question(PeerId, Question, Box<Stream>),
    /// A relay has named some of its clients.
    Homes(Vec<Route>),
    /// A search for this peer has ended.
    Route(PeerId, Option<Route>),
    /// This relay has reached a limit.
    Limit(PeerId, Notice),
    /// This neighbour has passed listings on.
    Listings(PeerId, Vec<SignedListing>),
    /// Where a relay sees a peer.
    Origin {
        relay: PeerId,
        peer: PeerId,
        prefix: Option<Prefix>,
    },
}

/// The questions in progress, ours and those of neighbours.
pub(super) struct Questions {
    pub(super) tasks: JoinSet<Option<Heard>>,
    seen: VecDeque<Search>,
    rates: Buckets<PeerId>,
    started: Instant,
}

impl Questions {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            tasks: JoinSet::new(),
            seen: VecDeque::new(),
            rates: Buckets::new(QUESTION_RATE, ASKERS_MAX),
            started: now,
        }
    }

    pub(super) fn admits(&mut self, peer: PeerId) -> bool {
        let now = pocketmesh_types::Instant::default() + self.started.elapsed();
        self.tasks.len() < QUESTIONS_MAX && self.rates.take(peer, 1, now)
    }

    /// Returns whether a search is new. So is a copy that can travel further than those before it.
    fn note(&mut self, search: Search) -> bool {
        let mut copies = self.seen.iter().filter(|seen| seen.id == search.id);
        let is_new = copies.all(|copy| copy.hops < search.hops);
        if is_new {
            self.seen.push_front(search);
            self.seen.truncate(SEEN_MAX);
        }
        is_new
    }
}

impl Driver {
    /// Sends a question to a neighbour. Any failure just ends the answer.
    pub(super) fn ask(&mut self, peer: PeerId, question: Question) -> Routes {
        let (reply, opened) = oneshot::channel();
        self.open(peer, self.names.introductions(), reply);
        let asked = async move {
            let mut stream = opened.await.ok()?.ok()?;
            stream.write_all(&question.encode()).await.ok()?;
            stream.flush().await.ok()?;
            Some(stream::unfold(stream, move |mut stream| async move {
                let route = question.read_route(peer, &mut stream).await.ok()?;
                Some((route, stream))
            }))
        };
        let routes = stream::once(asked).filter_map(ready).flatten();
        let end = sleep(self.time_for(question));
        routes.take(ROUTES_MAX).take_until(end).boxed()
    }

    fn time_for(&self, question: Question) -> Duration {
        self.shared.line.time(HOP) * u32::from(question.hops() + 1)
    }

    /// Starts a search among the homes around us.
    pub(super) fn search_homes(&mut self, wanted: Wanted, hops: u8) -> Routes {
        let id = RandomState::new().hash_one(self.shared.me);
        let search = Search { id, hops, wanted };
        self.questions.note(search);
        self.spread(search, self.shared.me)
    }

    /// Sends a search to our homes, except the one that it came `from`. Each peer that they find is
    /// reported once.
    fn spread(&mut self, search: Search, from: PeerId) -> Routes {
        let mut homes = self.mixed(|peer, entry| peer != from && entry.takes_searches());
        homes.truncate(FANOUT_MAX);
        let mut found = BTreeSet::from([self.shared.me]);
        let answers = homes
            .into_iter()
            .map(|home| self.ask(home, Question::Search(search)));
        stream::select_all(answers)
            .filter(move |route| ready(route.last().is_some_and(|end| found.insert(*end))))
            .take(ROUTES_MAX)
            .boxed()
    }

    /// Searches the hash table for providers, and the homes around us if no public peer is left.
    pub(super) fn search_providers(&mut self, key: [u8; 32], found: mpsc::Sender<Provider>) {
        let kademlia = &mut self.swarm.behaviour_mut().kademlia;
        kademlia.search(key, found.clone());
        if !self.relies_on_homes() || self.questions.tasks.len() >= QUESTIONS_MAX {
            return;
        }
        let mut routes = self.search_homes(Wanted::Providers(key), HOPS_MAX);
        self.questions.tasks.spawn(async move {
            loop {
                let peer = routes.next().await?.pop()?;
                let addresses = Vec::new();
                found.try_send(Provider { peer, addresses }).ok()?;
            }
        });
    }

    pub(super) fn read_question(&mut self, peer: PeerId, mut stream: Stream) {
        if !self.serves() || !self.questions.admits(peer) {
            return;
        }
        let time = self.shared.line.time(HOP);
        self.questions.tasks.spawn(async move {
            let read = timeout(time, Question::read(&mut stream)).await.ok()?;
            Some(Heard::Question(peer, read.ok()?, Box::new(stream)))
        });
    }

    pub(super) fn on_heard(&mut self, heard: Heard) {
        match heard {
            Heard::Question(from, question, stream) => self.answer(from, question, *stream),
            Heard::Limit(relay, notice) => self.on_limit(relay, notice),
            Heard::Origin {
                relay,
                peer,
                prefix,
            } => self.on_origin(relay, peer, prefix),
            Heard::Listings(from, listings) => self.on_listings(from, listings),
            Heard::Homes(routes) => self.on_homes_named(routes),
            Heard::Route(peer, route) => self.on_route(peer, route),
        }
    }

    fn answer(&mut self, from: PeerId, question: Question, mut stream: Stream) {
        let mut routes = match question {
            Question::Homes { is_listed } => stream::iter(self.name_homes(from, is_listed)).boxed(),
            Question::Search(search) if self.questions.note(search) => self.on_search(from, search),
            Question::Search(_) => return,
        };
        let answering = timeout(self.time_for(question), async move {
            while let Some(route) = routes.next().await {
                introduction::write_route(&mut stream, &route).await?;
            }
            stream.close().await
        });
        self.questions.tasks.spawn(async move {
            // The neighbour hangs up as soon as it has what it needs.
            let _ = answering.await;
            None
        });
    }

    fn on_search(&mut self, from: PeerId, search: Search) -> Routes {
        // A route through us is of no use unless we relay.
        let is_relay = self.shared.reachability.lock().is_relay;
        let own = match search.wanted {
            Wanted::Peer(peer) => {
                if is_relay && self.peers.get(&peer).is_some_and(|entry| entry.is_client) {
                    return stream::iter([vec![peer]]).boxed();
                }
                None
            }
            Wanted::Providers(key) => {
                let announcements = &self.swarm.behaviour().kademlia.announcements;
                announcements.contains(&key).then(Route::new)
            }
        };
        let further = match search.hops.checked_sub(1) {
            Some(hops) if is_relay => self.spread(Search { hops, ..search }, from),
            _ => stream::empty().boxed(),
        };
        stream::iter(own).chain(further).boxed()
    }

    /// The estimated number of other peers in the mesh.
    pub(super) fn other_peers(&mut self) -> usize {
        let estimate = self.swarm.behaviour_mut().kademlia.estimate_mesh_size();
        estimate.max(self.connected_count())
    }

    pub(super) fn survey(&mut self, reply: oneshot::Sender<MeshSize>) {
        let own = self.own_report();
        let mut asked = self.mixed(|_, entry| entry.is_live());
        asked.truncate(SURVEYED_MAX);
        let answers = Vec::from_iter(asked.into_iter().map(|peer| self.ask_size(peer)));
        self.questions.tasks.spawn(async move {
            let answers = Vec::from_iter(join_all(answers).await.into_iter().flatten());
            // The caller may have stopped waiting for the reply.
            let _ = reply.send(MeshSize::of(own, &answers));
            None
        });
    }

    fn ask_size(&mut self, peer: PeerId) -> impl Future<Output = Option<Report>> + use<> {
        let (reply, opened) = oneshot::channel();
        self.open(peer, self.names.size(), reply);
        let asking = timeout(self.shared.line.time(SIZE_ANSWER), async move {
            let mut bytes = [0; Report::BYTES];
            opened.await.ok()?.ok()?.read_exact(&mut bytes).await.ok()?;
            Some(Report::decode(bytes))
        });
        async move { asking.await.ok()? }
    }

    pub(super) fn tell_size(&mut self, asker: PeerId, mut stream: Stream) {
        if !self.questions.admits(asker) {
            return;
        }
        let bytes = self.own_report().encode();
        let telling = timeout(self.shared.line.time(SIZE_ANSWER), async move {
            stream.write_all(&bytes).await?;
            stream.close().await
        });
        self.questions.tasks.spawn(async move {
            // Without an answer, the neighbour estimates our cores.
            let _ = telling.await;
            None
        });
    }

    fn own_report(&mut self) -> Report {
        Report {
            cores: self.shared.cores.load(Ordering::Relaxed),
            others: self.other_peers().try_into().unwrap_or(u32::MAX),
        }
    }
}
