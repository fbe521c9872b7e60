//! Asks other peers what they have of a locker, and whether they would keep it.

use super::links::{Links, Standing};
use crate::{format::papers::Papers, request::Ask};
use futures::{StreamExt, stream::FuturesUnordered};
use pocketmesh_types::{PeerId, UnixTime, rental};
use pocketmesh_wire::Signer;
use std::{cmp::Reverse, collections::BTreeSet, time::Duration};
use tokio::time::timeout;

/// Time for a peer to be found, dialled and heard.
const PATIENCE: Duration = Duration::from_secs(10);

/// Asks those whom the host finds, and everybody whom any papers name. Returns the answers, the
/// newest head first.
pub async fn run(
    links: &Links,
    known: Option<Papers>,
    at: Option<UnixTime>,
) -> Vec<(PeerId, Standing)> {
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
                    timeout(PATIENCE, links.ask(peer, Ask::Look { at })).await,
                )
            });
        }
        match asking.next().await {
            Some((peer, Ok(Ok(standing)))) => {
                named.extend(standing.papers.iter().flat_map(named_by));
                found.push((peer, standing));
            }
            Some(_) => {}
            None => break,
        }
    }
    found.sort_by_key(|(_, standing)| Reverse(standing.papers.as_ref().map(Papers::head)));
    found
}

fn named_by(papers: &Papers) -> BTreeSet<PeerId> {
    let mut peers = rental::holders(papers.sets());
    peers.extend(&papers.deed.body.chosen);
    peers
}
