//! The format of introductions: a stream carries one question, and routes as its answer.
//! specs/protocol/discovery.md §3.
//!
//! An answer holds no address. So the most that a lie can cause is a dial through the liar.

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use pocketmesh_types::PeerId;
use std::io;

/// How often a search is passed on. With eight neighbours each, that spans hundreds of homes.
pub(crate) const HOPS_MAX: u8 = 3;
/// Routes in one answer.
pub(crate) const ROUTES_MAX: usize = 16;

/// Peers of which each is a neighbour of the one before. The last is the one that was asked for.
/// On the wire, a route leaves out its sender.
pub(crate) type Route = Vec<PeerId>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Question {
    /// Asks a relay for some of its clients that take neighbours.
    Homes {
        /// Whether the relay may name the sender to others.
        is_listed: bool,
    },
    Search(Search),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Search {
    /// Random, and the same in all copies.
    pub(crate) id: u64,
    /// How often it may still be passed on.
    pub(crate) hops: u8,
    pub(crate) wanted: Wanted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    Peer(PeerId),
    Providers([u8; 32]),
}

impl Question {
    pub(crate) fn encode(self) -> Vec<u8> {
        match self {
            Self::Homes { is_listed } => vec![0, is_listed.into()],
            Self::Search(Search { id, hops, wanted }) => {
                let (kind, key) = match wanted {
                    Wanted::Peer(peer) => (1, peer.0),
                    Wanted::Providers(key) => (2, key),
                };
                [&[kind, hops][..], &key, &id.to_be_bytes()].concat()
            }
        }
    }

    pub(crate) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let [kind, value] = read_array(stream).await?;
        let wanted = match kind {
            0 => {
                return Ok(Self::Homes {
                    is_listed: value != 0,
                });
            }
            1 => Wanted::Peer(PeerId(read_array(stream).await?)),
            2 => Wanted::Providers(read_array(stream).await?),
            _ => return Err(io::ErrorKind::Unsupported.into()),
        };
        Ok(Self::Search(Search {
            id: u64::from_be_bytes(read_array(stream).await?),
            hops: value.min(HOPS_MAX),
            wanted,
        }))
    }

    pub(crate) fn hops(self) -> u8 {
        match self {
            Self::Homes { .. } => 0,
            Self::Search(search) => search.hops,
        }
    }

    /// Reads one route of the answer, and puts its `sender` first.
    pub(crate) async fn read_route(
        self,
        sender: PeerId,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Route> {
        let [len] = read_array(stream).await?;
        if len > self.hops() + 1 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut route = vec![sender];
        for _ in 0..len {
            route.push(PeerId(read_array(stream).await?));
        }
        Ok(route)
    }
}

pub(crate) async fn write_route(
    stream: &mut (impl AsyncWrite + Unpin),
    route: &[PeerId],
) -> io::Result<()> {
    let mut bytes = vec![route.len() as u8];
    bytes.extend(route.iter().flat_map(|peer| peer.0));
    stream.write_all(&bytes).await?;
    stream.flush().await
}

async fn read_array<const N: usize>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerId = PeerId([1; 32]);

    fn search(hops: u8) -> Question {
        let wanted = Wanted::Peer(PEER);
        Question::Search(Search {
            id: 7,
            hops,
            wanted,
        })
    }

    #[tokio::test]
    async fn a_search_is_read_whole_and_travels_no_further_than_the_bound() {
        let bytes = search(u8::MAX).encode();
        let read = Question::read(&mut &bytes[..]).await.unwrap();
        assert_eq!(read, search(HOPS_MAX));
        for len in 0..bytes.len() {
            assert!(Question::read(&mut &bytes[..len]).await.is_err());
        }
    }

    #[tokio::test]
    async fn a_route_is_no_longer_than_its_search_has_travelled() {
        let mut bytes = Vec::new();
        write_route(&mut bytes, &[PEER; 2]).await.unwrap();
        let route = search(1).read_route(PEER, &mut &bytes[..]).await;
        assert_eq!(route.unwrap(), [PEER; 3]);
        assert!(search(0).read_route(PEER, &mut &bytes[..]).await.is_err());
    }
}
