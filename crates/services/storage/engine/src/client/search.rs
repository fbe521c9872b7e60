//! Asks other peers what they have of a locker, and whether they would keep it.

use super::links::{KeeperStatus, Links};
use crate::{
    contacts::Contacts,
    format::papers::Papers,
    request::{Answer, Ask},
};
use futures::{StreamExt, stream::FuturesUnordered};
use pocketmesh_io::STALL_TIMEOUT;
use pocketmesh_types::{PeerId, UnixTime, rental};
use pocketmesh_wire::Signer;
use std::{cmp::Reverse, collections::BTreeSet, time::Duration};
use tokio::time::timeout;

/// A search ends when no peer has answered for this long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the peers that the host finds, the `known` ones, and all that any papers name. Returns the
/// answers, the newest head first.
///
/// A first search has no `known` peers. No later one makes up for it, so it waits for slow keepers.
pub async fn run(
    links: &Links,
    known: Option<BTreeSet<PeerId>>,
    at: Option<UnixTime>,
) -> Vec<(PeerId, KeeperStatus)> {
    let is_first = known.is_none();
    let mut named = known.unwrap_or_default();
    let mut others = links.host.search(links.locker).await;
    others.push(links.host.key().peer());
    let mut asked = BTreeSet::new();
    let mut ended = BTreeSet::new();
    let mut asking = FuturesUnordered::new();
    let mut found = Vec::new();
    loop {
        others.extend(&named);
        for peer in others.drain(..).filter(|&peer| asked.insert(peer)) {
            asking.push(async move { (peer, timeout(STALL_TIMEOUT, look(links, peer, at)).await) });
        }
        match timeout(ANSWER_TIMEOUT, asking.next()).await {
            Ok(Some((peer, answer))) => {
                ended.insert(peer);
                if let Ok(Some(status)) = answer {
                    named.extend(status.papers.iter().flat_map(named_by));
                    found.push((peer, status));
                }
            }
            Err(_) if is_first && (named.is_empty() || !named.is_subset(&ended)) => {}
            Ok(None) | Err(_) => break,
        }
    }
    found.sort_by_key(|(_, status)| Reverse(status.papers.as_ref().map(Papers::head)));
    found
}

/// Asks one peer, and dials the other keepers at the addresses that it has.
async fn look(links: &Links, peer: PeerId, at: Option<UnixTime>) -> Option<KeeperStatus> {
    let status = links.ask(peer, Ask::Look { at }).await.ok()?;
    let ask = Ask::Contacts {
        pass: links.pass.clone(),
        known: Contacts::default(),
    };
    if let Some(papers) = &status.papers
        && !named_by(papers)
            .into_iter()
            .all(|peer| links.host.is_connected(peer))
        && let Ok((Answer::Contacts(mut contacts), _)) = links.call(peer, ask).await
    {
        contacts.fill(&Contacts::default(), papers);
        links.host.dial(contacts).await;
    }
    Some(status)
}

/// The holders and the chosen keepers.
pub fn named_by(papers: &Papers) -> BTreeSet<PeerId> {
    let mut peers = rental::holders(papers.sets());
    peers.extend(&papers.deed.body.chosen);
    peers
}
