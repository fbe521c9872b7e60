//! Sites: carries values between the protocol, which decides, and `pocketmesh-sites`, which moves
//! the bytes. specs/sites.md.

mod host;

pub use host::Host;

use super::{StreamHandler, slots::Slots};
use crate::{
    driver::Request,
    home::{Config, Home},
};
use pocketmesh_network::{Handle, Stream};
use pocketmesh_protocol::{
    Peer,
    services::sites::{Effect, Input, Terms},
};
use pocketmesh_types::{PeerId, Service, site::Verdict};
use std::sync::{Arc, atomic::Ordering::Relaxed};
use tokio::{sync::mpsc, task::JoinSet};

/// A fetch, a challenge and a reader each take up to 8 for a site.
const STREAMS_PER_PEER_MAX: usize = 48;

/// This device as a publisher, as an edge and as a reader.
pub struct Sites {
    pub host: Arc<Host>,
    /// What the protocol was told last.
    terms: Option<Terms>,
    tasks: JoinSet<()>,
}

impl Sites {
    pub fn new(home: &Home, network: Handle, requests: mpsc::Sender<Request>) -> Self {
        Self {
            host: Host::new(home.dir().join(pocketmesh_sites::FOLDER), network, requests),
            terms: None,
            tasks: JoinSet::new(),
        }
    }

    pub fn perform(&mut self, effect: Effect) {
        while self.tasks.try_join_next().is_some() {}
        if matches!(effect, Effect::Enrol(..)) {
            self.host.enrolments.fetch_add(1, Relaxed);
        }
        self.tasks.spawn(perform(Arc::clone(&self.host), effect));
    }

    /// Passes the owner's settings on. Returns the terms, if they have changed.
    pub fn enforce(&mut self, peer: &Peer, config: &Config, is_paused: bool) -> Option<Input> {
        self.host.enforce(
            config.edge.settings(is_paused),
            peer.capacity().is_disk_full(),
        );
        let terms = config.site.terms(&config.edge);
        let old = self.terms.replace(terms);
        // Without the settings, it would take the edge's files for garbage.
        if old.is_none() {
            self.tasks.spawn(Arc::clone(&self.host).run());
        }
        (old != Some(terms)).then_some(Input::Terms(terms))
    }

    pub fn inbox(&self) -> Inbox {
        Inbox {
            host: Arc::clone(&self.host),
            slots: Slots::new(STREAMS_PER_PEER_MAX),
        }
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        self.host.stop();
    }
}

async fn perform(host: Arc<Host>, effect: Effect) {
    let Ok(sites) = host.sites().await else {
        return;
    };
    match effect {
        Effect::Canvass(name) => {
            host.tell(Input::Canvassed(
                name,
                sites.publisher.canvass(name, None).await,
            ))
            .await
        }
        Effect::Enrol(name, before, roster) => {
            if let Err(error) = sites.publisher.enrol(name, before, roster).await {
                tracing::warn!(site = %name, %error, "failed to change the edges of a site");
            }
            host.enrolments.fetch_sub(1, Relaxed);
        }
        Effect::Visit(name, edge, seed) => {
            let verdict = sites.visit(name, edge, seed).await;
            if matches!(verdict, Verdict::Altered | Verdict::Lost) {
                tracing::warn!(site = %name, %edge, ?verdict,
                    "an edge has failed its challenge, and is not paid");
            }
            host.tell(Input::Visited(name, edge, verdict)).await;
        }
    }
}

/// Takes the streams of publishers, edges and readers.
pub struct Inbox {
    host: Arc<Host>,
    slots: Slots,
}

impl StreamHandler for Inbox {
    fn protocol() -> &'static str {
        Service::Edge.name()
    }

    fn accept(&mut self, peer: PeerId, stream: Stream) {
        let host = Arc::clone(&self.host);
        self.slots.spawn(peer, async move {
            if host.is_used()
                && let Ok(sites) = host.sites().await
            {
                // The other side learns of a failure when the stream ends.
                let _ = sites.serve(peer, Box::new(stream)).await;
            }
        });
    }
}
