//! Keeps one accepted site in step with its newest head. Only a head makes it fetch anything.

use super::{Edge, Settings};
use crate::{
    Content, Error, Event, Head, Result, head,
    links::{self, Links},
    request::Ask,
    stage::Stage,
    supply::Supply,
    version::Version,
};
use futures::StreamExt;
use parking_lot::Mutex;
use pocketmesh_blobs::{Fault, FetchError};
use pocketmesh_io::{Folder, blocking};
use pocketmesh_types::{
    BlobId, PeerId,
    site::{Domain, SiteName},
    size::Size,
};
use pocketmesh_wire::Signed;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, io, sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};

/// How often it asks the other edges for a newer head, and looks for files that the disk has lost.
const POLL_INTERVAL: Duration = Duration::from_secs(600);
/// The first pause after a start. It doubles, because the others may not be connected yet.
const FIRST_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long the answer to a head waits for its files.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

const PAUSED: &str = "the rules of the edge pause it";
const DENIED: &str = "its publisher is on the deny list of the edge";

/// The record of a site on disk. It outlasts the site, so that no older head is accepted again.
#[derive(Serialize, Deserialize)]
pub struct Saved {
    newest: Signed<Head>,
    served: Option<Signed<Head>>,
}

impl Saved {
    /// Reads the record of a site, and verifies its heads.
    pub fn load(folder: &Folder, name: SiteName) -> io::Result<Option<Self>> {
        folder.load_valid(name, |saved: &Self| {
            let mut heads = saved.served.iter().chain([&saved.newest]);
            heads.all(|head| head::is_of(head, name))
        })
    }
}

pub struct Site {
    name: SiteName,
    pub stage: Arc<Stage>,
    newest: watch::Sender<Option<Signed<Head>>>,
    /// The version of the newest head, from the time at which its trees are here.
    next: Mutex<Option<Arc<Version>>>,
    /// Why the last attempt to put that head in force has failed. Each attempt wakes the watchers.
    failure: watch::Sender<Option<String>>,
    retry: Notify,
    poll_now: Notify,
}

impl Site {
    pub(super) async fn open(edge: &Edge, name: SiteName) -> Arc<Self> {
        let saved = Saved::load(&edge.folder, name).unwrap_or_else(|error| {
            tracing::warn!(site = %name, %error, "a site waits for its publisher's next visit");
            None
        });
        let site = Self {
            name,
            stage: Arc::default(),
            newest: watch::Sender::new(saved.as_ref().map(|it| it.newest.clone())),
            next: Mutex::default(),
            failure: watch::Sender::default(),
            retry: Notify::new(),
            poll_now: Notify::new(),
        };
        if let Some(saved) = saved {
            let read = async |head: &Head| {
                Version::read(&edge.shelf, content_to_serve(edge, head)?.clone())
                    .await
                    .ok()
            };
            if let Some(served) = saved.served
                && let Some(version) = read(&served.body).await
            {
                edge.reserved.lock().insert(name, version.content.bytes);
                site.stage.switch(served, Some(version));
            }
            // Its pin keeps what a fetch had got before the restart.
            let next = read(&saved.newest.body).await;
            *site.next.lock() = next;
        }
        site.review(edge, false);
        Arc::new(site)
    }

    fn head(&self) -> Option<Signed<Head>> {
        self.newest.borrow().clone()
    }

    pub(super) fn is_hired(&self, edge: &Edge) -> bool {
        self.head()
            .is_some_and(|it| content_to_serve(edge, &it.body).is_some())
    }

    /// The domains that the served version asks for. `None` until a head is in force.
    pub(super) fn domains(&self) -> Option<Vec<Domain>> {
        self.stage.publisher()?;
        let version = self.stage.version();
        Some(version.map_or(Vec::new(), |it| it.additions.domains.clone()))
    }

    /// Whether a denied peer has published the newest head, or the one that readers still get.
    pub(super) fn has_denied_publisher(&self, settings: &Settings) -> bool {
        let newest = self
            .newest
            .borrow()
            .as_ref()
            .map(|head| head.body.publisher);
        let mut publishers = newest.into_iter().chain(self.stage.publisher());
        publishers.any(|peer| settings.denied_publishers.contains(&peer))
    }

    /// Whether a blob belongs to a version that readers get, or to the one that is being fetched.
    pub fn names(&self, blob: BlobId) -> bool {
        let is_next_tree = self
            .newest
            .borrow()
            .iter()
            .filter_map(|head| head.body.content.as_ref())
            .any(|content| content.trees.iter().any(|tree| tree.id == blob));
        is_next_tree
            || self.stage.names(blob)
            || self
                .next
                .lock()
                .as_ref()
                .is_some_and(|next| next.names(blob))
    }

    /// The denied files, with the forms into which a publisher has compressed them.
    pub(super) fn withheld(&self, settings: &Settings) -> BTreeSet<BlobId> {
        let mut withheld = settings.denied_files.clone();
        if !withheld.is_empty() {
            let next = self.next.lock().clone();
            for version in self.stage.versions().chain(next) {
                let denied = settings.denied_files.iter();
                let packed = denied.filter_map(|it| version.additions.gzipped.get(it));
                withheld.extend(packed.map(|it| it.id));
            }
        }
        withheld
    }

    /// Unpins denied files, and the former version once it has expired.
    pub(super) fn review(&self, edge: &Edge, has_new_settings: bool) {
        self.stage.tidy();
        let next = self.next.lock().clone();
        let withheld = self.withheld(&edge.settings.read());
        for version in self.stage.versions().chain(next) {
            withheld.iter().for_each(|&file| version.pin.remove(file));
        }
        if has_new_settings {
            // This ends a fetch, which may be forbidden now.
            self.newest.send_modify(|_| {});
            self.poll_now.notify_one();
        }
    }

    /// The bytes that remain to be fetched. Counting is slow, so any peer but the publisher gets 0.
    pub(super) fn left(&self, edge: &Edge, to: PeerId) -> u64 {
        let head = self.head().filter(|it| it.body.publisher == to);
        let Some(content) = head
            .as_ref()
            .and_then(|it| content_to_serve(edge, &it.body))
        else {
            return 0;
        };
        let next = self.next.lock().clone().filter(|it| it.content == *content);
        next.map_or(content.bytes, |it| it.left(&edge.shelf))
    }

    pub(super) fn obstacle(&self, edge: &Edge) -> Option<String> {
        let settings = edge.settings.read();
        let version = self.stage.version();
        let obstacle = if !self.is_hired(edge) {
            None
        } else if self.has_denied_publisher(&settings) {
            Some(DENIED)
        } else if edge.port().is_err() {
            Some("its port is not open")
        } else if settings.is_paused {
            Some(PAUSED)
        } else if version.is_some_and(|it| settings.denied_files.iter().any(|&file| it.names(file)))
        {
            Some("the edge withholds a denied file of the site")
        } else {
            None
        };
        obstacle.map(String::from).or(self.failure.borrow().clone())
    }

    /// Takes a head if it is newer, from whomever it comes.
    fn adopt(&self, head: Signed<Head>) -> bool {
        self.newest.send_if_modified(|newest| {
            let is_newer = newest.as_ref().is_none_or(|it| head.body.follows(&it.body))
                && head::is_of(&head, self.name);
            if is_newer {
                *newest = Some(head);
                self.failure.send_replace(None);
            }
            is_newer
        })
    }

    /// Adopts a head if it is newer, and waits briefly for its files.
    pub async fn on_shown(&self, from: PeerId, head: Signed<Head>) {
        if self.adopt(head) || self.head().is_some_and(|it| it.body.publisher == from) {
            let mut attempts = self.failure.subscribe();
            self.retry.notify_one();
            let _ = timeout(ANSWER_WITHIN, attempts.changed()).await;
        }
    }

    pub(super) async fn run(self: Arc<Self>, edge: Arc<Edge>) {
        tokio::join!(self.follow_heads(&edge), self.poll_edges(&edge));
    }

    async fn follow_heads(&self, edge: &Edge) {
        let mut heads = self.newest.subscribe();
        let mut saved = None;
        loop {
            let head = heads.borrow_and_update().clone();
            if let Some(head) = head {
                let attempt = async {
                    if saved.as_ref() != Some(&head) {
                        self.save(edge, &head, self.stage.head()).await?;
                        saved = Some(head.clone());
                    }
                    let version = tokio::select! {
                        version = self.fetch(edge, &head.body) => version?,
                        _ = heads.changed() => return Ok(false),
                    };
                    self.switch(edge, &head, version).await.map(|()| true)
                };
                let attempt: Result<bool> = attempt.await;
                if matches!(attempt, Ok(false)) {
                    continue;
                }
                self.report(edge, &head.body).await;
                let failure = attempt
                    .err()
                    .filter(|error| !is_silence_of(head.body.publisher, error));
                self.failure
                    .send_replace(failure.map(|error| error.to_string()));
            }
            tokio::select! {
                _ = heads.changed() => {}
                () = self.retry.notified() => {}
            }
        }
    }

    async fn save(
        &self,
        edge: &Edge,
        newest: &Signed<Head>,
        served: Option<Signed<Head>>,
    ) -> Result<()> {
        let saved = Saved {
            newest: newest.clone(),
            served,
        };
        let folder = edge.folder.clone();
        let name = self.name;
        Ok(blocking(move || folder.save(name, &saved)).await?)
    }

    /// Fetches what this edge lacks of a head. `None` if it is to serve nothing.
    async fn fetch(&self, edge: &Edge, head: &Head) -> Result<Option<Arc<Version>>> {
        let Some(content) = content_to_serve(edge, head) else {
            return Ok(None);
        };
        if edge.settings.read().is_paused {
            return Err(Error::Invalid(PAUSED.into()));
        }
        if edge
            .settings
            .read()
            .denied_publishers
            .contains(&head.publisher)
        {
            return Err(Error::Invalid(DENIED.into()));
        }
        self.reserve(edge, content.bytes)?;
        let links = Links::new(&edge.host, self.name);
        let from = Supply::for_edge(edge.host.me(), head);
        let known = self
            .stage
            .version()
            .into_iter()
            .chain(self.next.lock().clone())
            .find(|it| it.content == *content);
        let version = match known {
            Some(version) => version,
            None => Version::fetch(&edge.shelf, &links, content, &from).await?,
        };
        *self.next.lock() = Some(Arc::clone(&version));
        let mut lacking = version.lacking(&edge.shelf);
        let withheld = self.withheld(&edge.settings.read());
        lacking.retain(|file| !withheld.contains(&file.id));
        version.fill(&edge.shelf, &links, lacking, &from).await?;
        Ok(Some(version))
    }

    fn reserve(&self, edge: &Edge, bytes: u64) -> Result<()> {
        let mut reserved = edge.reserved.lock();
        let room = edge.room(&reserved, self.name);
        if bytes > room {
            return Err(Error::Invalid(format!(
                "the site has {}, and `edge.space` leaves {}",
                Size(bytes),
                Size(room)
            )));
        }
        let own = reserved.entry(self.name).or_default();
        *own = bytes.max(*own);
        Ok(())
    }

    async fn switch(
        &self,
        edge: &Edge,
        head: &Signed<Head>,
        version: Option<Arc<Version>>,
    ) -> Result<()> {
        if self.stage.head().as_ref() != Some(head) {
            self.save(edge, head, Some(head.clone())).await?;
        }
        edge.reserved
            .lock()
            .insert(self.name, version.as_ref().map_or(0, |it| it.content.bytes));
        self.next.lock().clone_from(&version);
        self.stage.switch(head.clone(), version);
        edge.review_domains();
        Ok(())
    }

    async fn report(&self, edge: &Edge, head: &Head) {
        let is_denied = self.has_denied_publisher(&edge.settings.read());
        let is_open = !is_denied && edge.port().is_ok() && !edge.settings.read().is_paused;
        let bytes = self
            .stage
            .version()
            .filter(|_| is_open)
            .map(|it| it.content.bytes);
        let event = content_to_serve(edge, head).map_or(Event::Released, |_| Event::Held {
            publisher: head.publisher,
            bytes,
        });
        edge.host.notify(self.name, event).await;
    }

    /// Asks the other edges for newer heads. So an update reaches an edge that was off, even if the
    /// publisher is off by then.
    async fn poll_edges(&self, edge: &Edge) {
        let links = Links::new(&edge.host, self.name);
        let mut pause = FIRST_POLL_INTERVAL;
        loop {
            let others = self.head().iter().flat_map(|it| it.body.edges()).collect();
            let answers: Vec<_> = links.ask_all(others, &Ask::Look).collect().await;
            if !links::newest(&answers).is_some_and(|head| self.adopt(head)) {
                self.retry.notify_one();
            }
            // It volunteers only at first. Later, the publisher's requests for quotes find it.
            if pause < POLL_INTERVAL && !self.is_hired(edge) && edge.port().is_ok() {
                links
                    .ask_all(links.search().await, &Ask::Volunteer)
                    .count()
                    .await;
            }
            pause = tokio::select! {
                () = sleep(pause) => POLL_INTERVAL.min(2 * pause),
                () = self.poll_now.notified() => FIRST_POLL_INTERVAL,
            };
        }
    }
}

/// What a head asks this edge to serve.
fn content_to_serve<'a>(edge: &Edge, head: &'a Head) -> Option<&'a Content> {
    head.content
        .as_ref()
        .filter(|_| head.has_edge(edge.host.me()))
}

/// The publisher's silence is no obstacle to report: once it asks, it is back.
fn is_silence_of(publisher: PeerId, error: &Error) -> bool {
    matches!(error, Error::Fetch(FetchError::NotHere { faults, .. })
        if faults.get(&publisher).is_none_or(Fault::is_silence))
}
