//! Asks the router to forward our ports, and gives them back. specs/protocol/nat.md §2.
//!
//! `connectivity` decides when. `upnp` and `pcp` speak the protocols.

mod pcp;
mod upnp;

use crate::address::Socket;
use pcp::Pcp;
use std::{collections::BTreeSet, net::IpAddr, time::Duration};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::{sleep, timeout},
};
use upnp::Upnp;

/// The life that we ask for. Source: RFC 6886 §3.3.
const LIFE: Duration = Duration::from_secs(7200);
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// A router with both protocols may refuse one the port that it has given to the other.
const HEAD_START_OF_PCP: Duration = Duration::from_millis(500);
/// How long the end of the daemon waits for the router. A busy one needs a second for each port.
const RELEASE_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// Forward a port to each of these sockets of IPv4, and let others reach those of IPv6.
    Map(Vec<Socket>),
    /// Is all as it was?
    Check,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Mapped {
        forwarding: Forwarding,
        life: Duration,
    },
    /// The router speaks none of the protocols, or is off.
    Silent,
    Intact,
    Changed,
}

/// What the router forwards to us.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Forwarding {
    /// Its outer address of IPv4, which is private if it is behind another router.
    pub(crate) ip: Option<IpAddr>,
    /// The outer sides of our sockets.
    pub(crate) sockets: BTreeSet<Socket>,
}

/// What one protocol has got.
struct Grant {
    forwarding: Forwarding,
    life: Duration,
}

/// A task that talks to the router. Each request gets one answer, which the next waits for.
pub(crate) struct Router {
    requests: mpsc::Sender<Request>,
    pub(crate) answers: mpsc::Receiver<Answer>,
    end: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Router {
    /// `secret` has to be the same after a restart, because PCP knows a client by it.
    pub(crate) fn start(secret: [u8; 32]) -> Self {
        let (requests, mut received) = mpsc::channel(1);
        let (sender, answers) = mpsc::channel(1);
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            let mut client = Client {
                pcp: Pcp::new(secret),
                upnp: Upnp::default(),
            };
            let serving = async {
                while let Some(request) = received.recv().await {
                    // The driver may have ended.
                    let _ = sender.send(client.answer(request).await).await;
                }
            };
            tokio::select! {
                () = serving => {}
                _ = stopped => {}
            }
            let releasing = async { tokio::join!(client.pcp.release(), client.upnp.release()) };
            // What is left expires by itself.
            let _ = timeout(RELEASE_WITHIN, releasing).await;
        });
        Self {
            requests,
            answers,
            end: Some((stop, task)),
        }
    }

    pub(crate) fn ask(&self, request: Request) {
        // The task ends only with the network.
        let _ = self.requests.try_send(request);
    }

    /// Begins to give all ports back. The returned task ends when that is done.
    pub(crate) fn release(&mut self) -> Option<JoinHandle<()>> {
        self.end.take().map(|(_stop, task)| task)
    }
}

struct Client {
    pcp: Pcp,
    upnp: Upnp,
}

impl Client {
    async fn answer(&mut self, request: Request) -> Answer {
        match request {
            Request::Map(sockets) => match self.map(sockets).await {
                Some(Grant { forwarding, life }) => Answer::Mapped { forwarding, life },
                None => Answer::Silent,
            },
            Request::Check => {
                let both = async { tokio::join!(self.pcp.is_intact(), self.upnp.is_intact()) };
                match timeout(ANSWER_WITHIN, both).await {
                    Ok((true, true)) => Answer::Intact,
                    _ => Answer::Changed,
                }
            }
        }
    }

    async fn map(&mut self, sockets: Vec<Socket>) -> Option<Grant> {
        let (ipv4, ipv6): (Vec<_>, Vec<_>) = sockets.into_iter().partition(|it| it.ip.is_ipv4());
        let Pcp { ports, pinholes } = &mut self.pcp;
        let upnp = &mut self.upnp;
        let either = async {
            let by_upnp = async {
                sleep(HEAD_START_OF_PCP).await;
                upnp.map(&ipv4).await
            };
            let (grant, is_pcp) = tokio::select! {
                Some(grant) = ports.map(&ipv4) => (grant, true),
                Some(grant) = by_upnp => (grant, false),
                else => return None,
            };
            // The other protocol is not renewed, so it must not be checked.
            match is_pcp {
                true => upnp.stop_checking(),
                false => ports.stop_checking(),
            }
            Some(grant)
        };
        let (ipv4, ipv6) = tokio::join!(timeout(ANSWER_WITHIN, either), pinholes.open(&ipv6));
        let grants = ipv4.ok().flatten().into_iter().chain(ipv6);
        grants.reduce(|mut both, other| {
            both.forwarding.sockets.extend(other.forwarding.sockets);
            both.life = both.life.min(other.life);
            both
        })
    }
}
