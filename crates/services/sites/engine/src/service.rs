//! All sites of one daemon, and its answers to other peers. specs/protocol/sites.md §2.

use crate::{
    Event, Host, Result, Settings, acme,
    edge::{self, Edge},
    gateway::{self, Gateway},
    http::Catalogue,
    publisher::{self, Publisher},
    request::{Ask, FRAMING, Request},
    shelf::Shelf,
    visit,
};
use pocketmesh_blobs::{Store, Uplink};
use pocketmesh_io::{BoxStream, Folder, Framed, STALL_TIMEOUT, blocking};
use pocketmesh_types::{
    BlobId, Hash, PeerId,
    site::{SiteName, Verdict},
};
use std::{io, path::PathBuf, sync::Arc};
use tokio_util::compat::TokioAsyncReadCompatExt;

/// `edge.space` and the free space of the disk are the real limits.
const QUOTA_BYTES: u64 = 1 << 60;

/// The sites service of a daemon, in its three roles. They share one store of blobs.
pub struct Sites {
    pub publisher: Arc<Publisher>,
    pub edge: Arc<Edge>,
    pub gateway: Arc<Gateway>,
}

impl Sites {
    /// Reads what is in the folder, which need not exist, and opens the ports.
    pub async fn open(
        host: Arc<dyn Host>,
        folder: PathBuf,
        settings: Settings,
    ) -> Result<Arc<Self>> {
        let folder = Folder::new(folder);
        let [own, served, opened] =
            [publisher::FOLDER, edge::FOLDER, gateway::FOLDER].map(|it| folder.child(it));
        for child in [&own, &served, &opened] {
            child.create()?;
            child.tidy()?;
        }
        let certificates = folder.child(acme::FOLDER);
        let store = blocking(move || Store::open(folder.path("blobs"), QUOTA_BYTES)).await;
        let shelf = Arc::new(Shelf::new(store.map_err(io::Error::other)?));
        let publisher = Publisher::open(Arc::clone(&host), Arc::clone(&shelf), own).await?;
        let gateway = Gateway::start(Arc::clone(&publisher), opened)?;
        let edge = Edge::new(host, shelf, served, certificates);
        edge.configure(settings).await;
        Ok(Arc::new(Self {
            publisher,
            edge,
            gateway,
        }))
    }

    pub fn store(&self) -> &Store {
        &self.publisher.shelf.store
    }

    /// Puts settings in force, and deletes the blobs that no site needs. Call it once a minute too.
    pub async fn configure(self: &Arc<Self>, settings: Settings) {
        self.edge.configure(settings).await;
        self.gateway.tidy();
        // The thread holds all pins, even if the daemon stops meanwhile.
        let this = Arc::clone(self);
        if !self.publisher.has_unreadable_site
            && let Err(error) = blocking(move || this.store().collect()).await
        {
            tracing::warn!(%error, "failed to delete files that no site needs");
        }
    }

    /// Closes the ports, and ends the work in the background.
    pub async fn stop(&self) {
        self.gateway.stop();
        self.edge.stop().await;
    }

    /// Shows an edge the head of an own site, and challenges it. `seed` selects the samples.
    pub async fn visit(&self, name: SiteName, edge: PeerId, seed: Hash) -> Verdict {
        visit::run(&self.publisher, name, edge, seed).await
    }

    /// Answers the one request of a stream.
    pub async fn serve(&self, from: PeerId, stream: BoxStream) -> io::Result<()> {
        let host = &self.publisher.host;
        let mut stream = Framed::new(stream, FRAMING);
        let Request { name, ask } = stream.receive().await?;
        match ask {
            Ask::Look => stream.send(&self.edge.status(name, from).await).await?,
            Ask::Show(head) => {
                self.edge.welcome(name, from, &head).await;
                if let Some(site) = self.edge.site(name) {
                    site.on_shown(from, *head).await;
                    host.notify(name, Event::Asked(from)).await;
                }
                stream.send(&self.edge.status(name, from).await).await?;
            }
            Ask::Volunteer => {
                for (peer, offer) in self.publisher.request_quotes(name, Some(from)).await {
                    host.notify(name, Event::Offered(peer, offer)).await;
                }
            }
            Ask::Blobs => {
                let uplink = self.uplink(name, from);
                let gives = |blob| std::future::ready(self.gives(name, from, blob));
                let mut exchange = stream.get_mut().compat();
                let serving = pocketmesh_blobs::serve(
                    &mut exchange,
                    from,
                    self.store(),
                    &uplink,
                    gives,
                    STALL_TIMEOUT,
                );
                serving.await.map_err(io::Error::other)?;
            }
        }
        stream.close().await
    }

    /// The edges of an own site share one uplink, and so are referred only to each other.
    fn uplink(&self, name: SiteName, to: PeerId) -> Uplink {
        match self.publisher.get(name) {
            Ok(own) if own.head.body.has_edge(to) => own.upload.uplink.clone(),
            _ => Uplink::default(),
        }
    }

    /// An edge gives its sites to anybody. A publisher may be a phone, and gives only to its edges.
    fn gives(&self, name: SiteName, to: PeerId, blob: BlobId) -> bool {
        let is_served = self.edge.admit(name, blob).is_ok()
            && self.edge.site(name).is_some_and(|it| it.names(blob));
        is_served
            || self.publisher.get(name).is_ok_and(|own| {
                own.head.body.has_edge(to) && own.version().is_some_and(|it| it.names(blob))
            })
    }
}
