//! How the tasks of a service ask the event loop, and report to the protocol.

use crate::answers::stopping;
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_device::Reason;
use pocketmesh_home::{Config, space::DiskMonitor};
use pocketmesh_network::Handle;
use pocketmesh_protocol::{Input, Peer};
use std::time::Duration;
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

/// How long a device stays connected after it last needed to, so that returned tasks and payments
/// can leave. *Guess*.
pub const LINGER: Duration = Duration::from_secs(6);
/// Requests that wait for the loop.
const REQUESTS_MAX: usize = 256;
/// How often a request that waits for the first peer looks for it.
const PEER_POLL: Duration = Duration::from_millis(100);

/// What a service may ask. The loop handles requests in the order in which they were sent.
pub enum Request {
    /// Reads the daemon's state between two inputs.
    Question(Box<dyn FnOnce(View<'_>) + Send>),
    /// Reports to the protocol.
    Input(Box<Input>),
    /// Enforces the rules anew, and connects a device that they keep offline for a few seconds.
    Wake,
}

/// What a question can read.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub peer: &'a Peer,
    pub config: &'a Config,
    pub space: &'a DiskMonitor,
    /// Whether the owner's rules keep the device off the network.
    pub is_offline: bool,
    /// The rule that holds back the owner's own work in the background.
    pub background_pause: Option<Reason>,
}

/// The way into the event loop. Its methods fail only while the daemon stops, unless they say more.
#[derive(Clone)]
pub struct EventLoop {
    requests: mpsc::Sender<Request>,
    network: Handle,
}

impl EventLoop {
    /// Also returns the loop's end of the channel.
    pub fn new(network: Handle) -> (Self, mpsc::Receiver<Request>) {
        let (requests, receiver) = mpsc::channel(REQUESTS_MAX);
        (Self { requests, network }, receiver)
    }

    pub async fn send(&self, request: Request) -> Answer<()> {
        self.requests.send(request).await.map_err(|_| stopping())
    }

    /// Calls a function in the event loop, and returns its answer.
    pub async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(View<'_>) -> T + Send + 'static,
    ) -> Answer<T> {
        let (sender, answer) = oneshot::channel();
        let question = Box::new(move |view: View<'_>| {
            // The caller may have gone.
            let _ = sender.send(question(view));
        });
        self.send(Request::Question(question)).await?;
        answer.await.map_err(|_| stopping())
    }

    /// Passes an input to the protocol. If the daemon is stopping, the input is dropped.
    pub async fn tell(&self, input: Input) {
        let _ = self.send(Request::Input(Box::new(input))).await;
    }

    /// Returns when the loop has acted on the current [`Activity`](crate::Activity) of all services.
    pub async fn wake(&self) -> Answer<()> {
        self.send(Request::Wake).await?;
        self.ask(|_| ()).await
    }

    /// The owner needs other peers. If the rules keep this device offline, connects it for a while.
    pub async fn go_online(&self) -> Answer<()> {
        if !self.ask(|view| view.is_offline).await? {
            return Ok(());
        }
        self.wake().await?;
        let connected = async {
            while self
                .network
                .peers()
                .await
                .is_ok_and(|peers| peers.is_empty())
            {
                sleep(PEER_POLL).await;
            }
        };
        // If no peer connects, the request itself fails and says why.
        let _ = timeout(LINGER / 2, connected).await;
        Ok(())
    }

    /// Fails if the disk is full.
    pub async fn require_room(&self) -> Answer<()> {
        match self.ask(|view| view.space.shortage()).await? {
            Some(reason) => Err(Failure::new(
                Code::Quota,
                format!("nothing can be stored: {reason}"),
            )),
            None => Ok(()),
        }
    }
}
