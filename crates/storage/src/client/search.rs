//! Asks other peers what they have of a locker, and whether they would keep it.

use super::links::{KeeperStatus, Links};
use crate::{format::papers::Papers, request::Ask};
use futures::{StreamExt, stream::FuturesUnordered};
use pocketmesh_types::{PeerId, UnixTime, rental};
use pocketmesh_wire::Signer;
use std::{cmp::Reverse, collections::BTreeSet, time::Duration};
use tokio::time::timeout;

/// Time for a peer to be found, dialled and heard.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the peers that the host finds, and all that any papers name. Returns the answers, the
/// newest head first.
pub async fn run(
    links: &Links,
    known: Option<Papers>,
    at: Option<UnixTime>,
) -> Vec<(PeerId, KeeperStatus)> {
    let mut named = links.host.search(links.locker).await;
    named.push(links.host.key().peer());
    named.extend(known.iter().flat_map(named_by));
    let mut asked = BTreeSet::new();
    let mut asking = FuturesUnordered::new();
    let mut found = Vec::new();
    loop {
        for peer in named.drain(..).filter(|&peer| asked.insert(peer)) {
            asking.push(async move {
                (
                    peer,
                    timeout(ANSWER_TIMEOUT, links.ask(peer, Ask::Look { at })).await,
                )
            });
        }
        match asking.next().await {
            Some((peer, Ok(Ok(status)))) => {
                named.extend(status.papers.iter().flat_map(named_by));
                found.push((peer, status));
            }
            Some(_) => {}
            None => break,
        }
    }
    found.sort_by_key(|(_, status)| Reverse(status.papers.as_ref().map(Papers::head)));
    found
}

fn named_by(papers: &Papers) -> BTreeSet<PeerId> {
    let mut peers = rental::holders(papers.sets());
    peers.extend(&papers.deed.body.chosen);
    peers
}
