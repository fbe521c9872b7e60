//! Keeps this member's listing true, and exchanges listings with its neighbours.
//! specs/protocol/nat.md §6.

use super::{Driver, questions::Heard};
use crate::{
    address::{self, Socket, Transport},
    address_book::{BOOK_BYTES_MAX, Listing, SignedListing},
    event::Event,
    peers::Peer,
};
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::{Multiaddr, Stream};
use pocketmesh_types::{Nat, PeerId};
use pocketmesh_wire::cbor;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::{sync::oneshot, time::timeout};

/// The time for a whole book on a slow line.
const EXCHANGE_WITHIN: Duration = Duration::from_secs(30);
/// News leaves no more often, so that no member can make all others busy.
const NEWS_EVERY: Duration = Duration::from_secs(2);
/// A newcomer's listing may arrive before the statement that admits it. It waits this long.
const ADMITTED_WITHIN: Duration = Duration::from_secs(5);

/// Listings that the neighbours have yet to hear.
#[derive(Default)]
pub(super) struct News {
    /// Whose listings, and from whom we have each.
    sources: BTreeMap<PeerId, PeerId>,
    sent: Option<Instant>,
}

impl Driver {
    /// Takes the book of an earlier run. Until we learn better, the router has the address of then.
    pub(super) fn restore_listings(&mut self) {
        let mut book = self.shared.book.lock();
        for signed in std::mem::take(&mut self.config.listings) {
            book.add(signed);
        }
        let own = book
            .get(&self.shared.me)
            .into_iter()
            .flat_map(Listing::addresses);
        self.reach.evidence.last_ip = own.filter_map(address::ip_of).find(|ip| ip.is_ipv4());
    }

    /// The members have changed.
    pub(super) fn prune_listings(&mut self) {
        let shared = &self.shared;
        shared
            .book
            .lock()
            .retain(|peer| *peer == shared.me || shared.door.admits(peer));
        self.review_listings(Instant::now());
    }

    /// Signs a new listing if anything has changed, and passes all news on.
    pub(super) fn review_listings(&mut self, now: Instant) {
        if !self.shared.door.is_small() {
            return;
        }
        let me = self.shared.me;
        let own = self.own_listing();
        if self.shared.book.lock().publish(&self.key, &own) {
            self.news.sources.insert(me, me);
        }
        if self.news.sources.is_empty() || self.news.sent.is_some_and(|at| now < at + NEWS_EVERY) {
            return;
        }
        self.news.sent = Some(now);
        self.notify(Event::Listings);
        let sources = std::mem::take(&mut self.news.sources);
        for peer in self.mixed(|_, entry| entry.is_live()) {
            // A frugal device leaves it to others to pass listings on.
            let is_frugal = self.config.frugal;
            self.send_listings(peer, |of| {
                sources
                    .get(&of)
                    .is_some_and(|&from| from != peer && of != peer && (of == me || !is_frugal))
            });
        }
    }

    fn own_listing(&self) -> Listing {
        let evidence = &self.reach.evidence;
        let mut listing = Listing {
            name: self.config.name.clone(),
            ..Listing::default()
        };
        // Others would keep connections with it, or dial it in vain.
        if self.config.frugal
            && (self.count(Peer::is_public) > 0 || evidence.nat() == Nat::Symmetric)
        {
            return listing;
        }
        let public = evidence.public();
        let names = self
            .config
            .announce
            .iter()
            .filter(|it| address::ip_of(it).is_none());
        let sockets = public.iter().copied().filter(Socket::is_public);
        listing.public = names.cloned().chain(sockets.map(Multiaddr::from)).collect();
        listing.is_tested = evidence.is_tested();
        // Only in QUIC can two ends dial each other without agreeing on their roles.
        let mut outer = evidence.punchable();
        outer
            .retain(|it| it.transport == Transport::Quic && it.is_public() && !public.contains(it));
        listing.outer = outer.into_iter().map(Multiaddr::from).collect();
        listing
    }

    /// Sends some of our listings to a neighbour. An older release refuses the stream.
    pub(super) fn send_listings(&mut self, to: PeerId, which: impl Fn(PeerId) -> bool) {
        let listings = Vec::from_iter(
            self.shared
                .book
                .lock()
                .signed()
                .filter(|it| which(it.peer()))
                .cloned(),
        );
        if listings.is_empty() || !self.shared.door.is_small() {
            return;
        }
        let (reply, opened) = oneshot::channel();
        self.open(to, self.names.listings(), reply);
        let sending = timeout(EXCHANGE_WITHIN, async move {
            let mut stream = opened.await.ok()?.ok()?;
            stream.write_all(&cbor::encode(&listings)).await.ok()?;
            stream.close().await.ok()?;
            // Dropping the stream before the other end has would reset it.
            stream.read(&mut [0]).await.ok()
        });
        self.questions.tasks.spawn(async move {
            // The next connection carries the whole book.
            let _ = sending.await;
            None
        });
    }

    pub(super) fn read_listings(&mut self, from: PeerId, stream: Stream) {
        if !self.shared.door.is_small() || !self.questions.admits(from) {
            return;
        }
        let mut members = self.shared.door.members.subscribe();
        self.questions.tasks.spawn(async move {
            let mut bytes = Vec::new();
            let mut stream = stream.take(BOOK_BYTES_MAX as u64);
            timeout(EXCHANGE_WITHIN, stream.read_to_end(&mut bytes))
                .await
                .ok()?
                .ok()?;
            let listings: Vec<SignedListing> = cbor::decode(&bytes, BOOK_BYTES_MAX).ok()?;
            let admitted = members.wait_for(|members| {
                members.as_ref().is_some_and(|all| {
                    listings
                        .iter()
                        .all(|it| all.owners.contains_key(&it.peer()))
                })
            });
            // Those of devices that stay unknown are dropped.
            let _ = timeout(ADMITTED_WITHIN, admitted).await;
            Some(Heard::Listings(from, listings))
        });
    }

    pub(super) fn on_listings(&mut self, from: PeerId, listings: Vec<SignedListing>) {
        // One of each member, so that a stream costs few checks of signatures.
        for (peer, signed) in BTreeMap::from_iter(listings.into_iter().map(|it| (it.peer(), it))) {
            if self.shared.door.admits(&peer) && self.shared.book.lock().add(signed) {
                self.news.sources.insert(peer, from);
                self.calls.forget(&peer);
            }
        }
        self.review_listings(Instant::now());
    }
}
