//! Exchanges listings with the neighbours. specs/protocol/nat.md §6.

use super::{Driver, questions::Heard};
use crate::{
    address,
    address_book::{BOOK_BYTES_MAX, Listing, SignedListing},
    connectivity::Event,
};
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::Stream;
use pocketmesh_types::PeerId;
use pocketmesh_wire::cbor;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::{sync::oneshot, time::timeout};

/// The time for a whole book on a slow line.
const EXCHANGE_WITHIN: Duration = Duration::from_secs(30);
/// A newcomer's listing may arrive before the statement that admits it. It waits this long.
const ADMITTED_WITHIN: Duration = Duration::from_secs(5);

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
            .flat_map(Listing::on_internet);
        if let Some(ip) = own.filter_map(address::ip_of).find(|ip| ip.is_ipv4()) {
            self.connectivity.note(Instant::now(), Event::Located(ip));
        }
    }

    /// The members have changed.
    pub(super) fn prune_listings(&mut self) {
        let shared = &self.shared;
        shared
            .book
            .lock()
            .retain(|peer| *peer == shared.me || shared.door.admits(peer));
        self.steer(Instant::now());
    }

    /// Sends some of our listings to a neighbour.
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
        let now = Instant::now();
        // One of each member, so that a stream costs few checks of signatures.
        for (peer, signed) in BTreeMap::from_iter(listings.into_iter().map(|it| (it.peer(), it))) {
            if self.shared.door.admits(&peer) && self.shared.book.lock().add(signed) {
                self.connectivity.note(now, Event::Listed { peer, from });
            }
        }
        self.steer(now);
    }
}
