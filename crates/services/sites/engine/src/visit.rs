//! A visit to an edge: it gets the head, and is challenged. specs/protocol/sites.md §4.

use crate::{
    Https, Origins, Sandboxed,
    http::{EDGE, path},
    links::{AskError, Links},
    origin,
    publisher::{Own, Publisher},
    request::{Ask, EdgeStatus},
    shelf::Shelf,
    version::Version,
};
use bytes::Bytes;
use futures::future::join_all;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{
    Request, StatusCode,
    body::Frame,
    header::{HOST, RANGE},
    http::request::Builder,
};
use pocketmesh_blobs::{Connect, Fault, GROUP_BYTES};
use pocketmesh_io::{
    STALL_TIMEOUT,
    http::{exchange, secure},
};
use pocketmesh_types::{
    Hash, Output, PeerId,
    site::{Address, SiteName, Verdict},
};
use std::{collections::BTreeSet, error::Error, sync::Arc, time::Duration};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};

const DRAWS: u8 = 7;
/// How long the web server of an edge may make no progress.
const HTTP_TIMEOUT: Duration = Duration::from_secs(20);
/// The same at a site's own port. A firewall that drops packets delays each visit by this.
const OWN_PORT_TIMEOUT: Duration = Duration::from_secs(5);
const ORIGINS_BYTES_MAX: usize = 64 << 10;
/// The pause before an edge that waits for our line is asked again.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The longest pause that an upload adds between two questions.
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// One group of one file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sample<'a> {
    path: &'a str,
    file: Output,
    group: u32,
}

#[derive(Clone, Copy)]
struct Challenge<'a> {
    shelf: &'a Shelf,
    links: &'a Links,
    edge: PeerId,
    address: &'a Address,
    patience: Duration,
}

/// Visits an edge. Every error becomes a [`Verdict::Failing`].
pub async fn run(publisher: &Arc<Publisher>, name: SiteName, edge: PeerId, seed: Hash) -> Verdict {
    let own = match publisher.get(name) {
        Ok(own) => own,
        Err(error) => return Verdict::Failing(error.to_string()),
    };
    let links = Links::new(&publisher.host, name);
    let verdict = examine(publisher, &links, &own, edge, seed).await;
    // After an outage, a silent edge will go on.
    if !matches!(verdict, Ok(Verdict::Fetching(1..)) | Err(AskError::Silent)) {
        own.upload.on_ended(edge);
    }
    verdict.unwrap_or_else(|error| Verdict::Failing(error.to_string()))
}

async fn examine(
    publisher: &Arc<Publisher>,
    links: &Links,
    own: &Own,
    edge: PeerId,
    seed: Hash,
) -> Result<Verdict, AskError> {
    let name = links.name;
    let serial = own.head.body.serial;
    let status = show(links, own, edge).await?;
    let is_behind = is_fetching(&status, serial);
    publisher.learn(name, status.head).await;
    if let Some(obstacle) = status.obstacle {
        return Ok(Verdict::Failing(format!("it says: {obstacle:.300}")));
    }
    if is_behind {
        return Ok(Verdict::Fetching(status.left));
    }
    let Some(offer) = links.locate(edge, status.offer).await else {
        return Ok(Verdict::Failing("it has no public address".into()));
    };
    let challenge = Challenge {
        shelf: &publisher.shelf,
        links,
        edge,
        address: &offer.address,
        patience: HTTP_TIMEOUT,
    };
    let version = own.version().filter(|_| own.head.body.has_edge(edge));
    let outcome = match version {
        Some(version) => challenge.run(own, version, seed).await,
        None => Ok(()),
    };
    let Err(fault) = outcome else {
        return Ok(Verdict::Serving { serial, offer });
    };
    let status = links.ask(edge, Ask::Look).await;
    if let (Verdict::Failing(_), Err(AskError::Silent)) = (&fault, &status) {
        // A line has failed at the very end, so the upload waits for this edge.
        own.upload.on_fetching(edge, serial, 0);
        return Err(AskError::Silent);
    }
    // It may have switched to a newer head meanwhile, which only the owner can have signed.
    publisher
        .learn(name, status.ok().and_then(|it| it.head))
        .await;
    let is_outdated = publisher
        .get(name)
        .is_ok_and(|it| it.head.body.serial > serial);
    Ok(if is_outdated {
        Verdict::Fetching(0)
    } else {
        fault
    })
}

/// Shows an edge the head. While it only waits for our own line, its answer is no verdict.
async fn show(links: &Links, own: &Own, edge: PeerId) -> Result<EdgeStatus, AskError> {
    let upload = &own.upload;
    let serial = own.head.body.serial;
    let lacked = upload.fetching(serial).remove(&edge).unwrap_or(u64::MAX);
    if lacked < u64::MAX {
        sleep(pause(own, edge)).await;
    }
    let began = Instant::now();
    let mut answer = links.ask(edge, Ask::Show(own.head.clone().into())).await;
    while let Ok(status) = &answer
        && is_fetching(status, serial)
        && status.left > 0
    {
        upload.on_fetching(edge, serial, status.left);
        if lacked.saturating_sub(status.left) >= GROUP_BYTES
            || upload.uplink.activity().rate() == 0
            || began.elapsed() >= STALL_TIMEOUT
        {
            return answer;
        }
        sleep(LOOK_EVERY + pause(own, edge)).await;
        answer = links.ask(edge, Ask::Look).await;
    }
    answer
}

/// A quarter of the time that the upload still needs. A question every two seconds would take much
/// of a slow line.
fn pause(own: &Own, edge: PeerId) -> Duration {
    let unsent = own.upload.unsent(edge, own.head.body.roster.len());
    let seconds = unsent.checked_div(own.upload.uplink.activity().rate());
    PAUSE_MAX.min(Duration::from_secs(seconds.unwrap_or(0) / 4))
}

fn is_fetching(status: &EdgeStatus, serial: u64) -> bool {
    let is_in_step = status
        .head
        .as_ref()
        .is_some_and(|it| it.body.serial == serial);
    status.obstacle.is_none() && (!is_in_step || status.left > 0)
}

/// The front page, and files by their number and by their length in turn: a small script can harm
/// readers as much as a film.
fn draw(version: &Version, seed: Hash) -> BTreeSet<Sample<'_>> {
    let random = |index: u8, kind: u8, bound: u64| {
        Hash::of_parts("pocketmesh edge draw 1", &[&seed.0, &[index, kind]]).to_u64() % bound.max(1)
    };
    let served = version
        .files
        .iter()
        .filter(|(path, _)| !version.additions.unserved.contains(*path));
    let pick = |index: u8| {
        let weight = |file: &Output| {
            if index.is_multiple_of(2) {
                file.len.min(1)
            } else {
                file.len
            }
        };
        let lot = random(index, 0, served.clone().map(|(_, file)| weight(file)).sum());
        let mut sum = 0;
        served.clone().find(|(_, file)| {
            sum += weight(file);
            lot < sum
        })
    };
    let front = version
        .files
        .get_key_value(path::INDEX)
        .filter(|(_, file)| file.len > 0);
    (0..DRAWS)
        .filter_map(pick)
        .chain(front)
        .zip(0..)
        .map(|((path, &file), index)| Sample {
            path,
            file,
            group: random(index, 1, file.len.div_ceil(GROUP_BYTES)) as u32,
        })
        .collect()
}

impl Challenge<'_> {
    /// Returns the gravest fault.
    async fn run(&self, own: &Own, version: &Arc<Version>, seed: Hash) -> Result<(), Verdict> {
        let samples = draw(version, seed);
        let tests = Vec::from_iter(samples.iter().map(|&sample| self.test(sample)));
        let origin = self.test_origin(own, version, samples.first().copied());
        let (tested, origin) = tokio::join!(join_all(tests), origin);
        let faults = [origin].into_iter().chain(tested).filter_map(Result::err);
        faults
            .max_by_key(|it| (*it == Verdict::Altered, *it == Verdict::Lost))
            .map_or(Ok(()), Err)
    }

    /// Learns the site's origins at the edge, and fails if readers would get a blank page there.
    async fn test_origin(
        &self,
        own: &Own,
        version: &Arc<Version>,
        sample: Option<Sample<'_>>,
    ) -> Result<(), Verdict> {
        let mut has_origin = self.address.host.is_some();
        let mut lack = "the edge has neither a port nor a domain for it".to_owned();
        if let Some(mut origins) = self.origins().await {
            if let Some((address, sample)) = origins.beside(self.address).zip(sample) {
                let there = Challenge {
                    address: &address,
                    patience: OWN_PORT_TIMEOUT,
                    ..*self
                };
                match there.test(sample).await {
                    Ok(()) => has_origin = true,
                    Err(Verdict::Failing(why)) => {
                        origins.port = None;
                        lack = why;
                    }
                    Err(fault) => return Err(fault),
                }
            }
            for domain in own.domains() {
                match origins.domains.get(domain) {
                    Some(Https::Missing { why }) => {
                        lack = format!("{domain} has no certificate ({why:.400})")
                    }
                    // The next visit will find the site there.
                    Some(Https::Ordered | Https::Ready { .. }) => has_origin = true,
                    None => {}
                }
            }
            own.origins.lock().insert(self.edge, origins);
        } else {
            own.origins.lock().remove(&self.edge);
        }
        if !has_origin && version.sandboxed().await == Sandboxed::Fails {
            return Err(Verdict::Failing(format!(
                "the site needs an origin of its own, but {lack}"
            )));
        }
        Ok(())
    }

    /// `None` if the edge gives no valid answer in time.
    async fn origins(&self) -> Option<Origins> {
        let request = Request::get(format!("{}{}", origin::PATH, self.links.name));
        let answer = self.get(request, StatusCode::OK, ORIGINS_BYTES_MAX);
        let line = self.links.line(self.edge);
        let json = line.while_moving(self.patience, answer).await.ok()?.ok()?;
        serde_json::from_slice(&json).ok()
    }

    /// Reads a sample with its proof, and checks that browsers get the same bytes.
    async fn test(&self, sample: Sample<'_>) -> Result<(), Verdict> {
        let groups = sample.group..sample.group + 1;
        let signed = pocketmesh_blobs::read(
            &self.shelf.store,
            self.links,
            self.edge,
            sample.file,
            groups,
        )
        .await;
        let signed = signed.map_err(|fault| match fault {
            Fault::NotHere => Verdict::Lost,
            _ if fault.is_silence() => Verdict::Failing(format!("it {fault}")),
            _ => Verdict::Altered,
        })?;
        let start = u64::from(sample.group) * GROUP_BYTES;
        let request = Request::get(self.address.top(self.links.name) + &path::encode(sample.path))
            .header(
                RANGE,
                format!("bytes={start}-{}", start + signed.len() as u64 - 1),
            );
        let answer = self.get(request, StatusCode::PARTIAL_CONTENT, signed.len());
        let line = self.links.line(self.edge);
        match line
            .while_moving(self.patience, answer)
            .await
            .unwrap_or(Err("no answer".into()))
        {
            Ok(served) if served == signed => Ok(()),
            Err(error) if !error.is::<LengthLimitError>() => Err(Verdict::Failing(format!(
                "browsers cannot read it at {}: {error}",
                self.address.socket
            ))),
            _ => Err(Verdict::Altered),
        }
    }

    /// Reads up to `len` bytes, as a browser would. It looks up no name, and follows no redirect.
    async fn get(
        &self,
        request: Builder,
        expected: StatusCode,
        len: usize,
    ) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
        let mut socket = self
            .links
            .host
            .pace(TcpStream::connect(self.address.socket).await?);
        if self.address.has_tls {
            let host = match &self.address.host {
                Some(host) => host.to_string(),
                None => self.address.socket.ip().to_string(),
            };
            socket = secure(socket, host).await?;
        }
        let request = request
            .header(HOST, self.address.authority())
            .body(Bytes::new())?;
        let response = exchange(socket, request).await?;
        // Otherwise it could be paid for the server of another edge, or blamed for a hotel's portal.
        if response
            .headers()
            .get(EDGE)
            .is_none_or(|it| *it != self.edge.to_string())
        {
            return Err("another server answers there".into());
        }
        if response.status() != expected {
            return Err(response.status().to_string().into());
        }
        let line = self.links.line(self.edge);
        let body = Limited::new(response.into_body(), len).map_frame(move |frame: Frame<Bytes>| {
            line.activity()
                .note(frame.data_ref().map_or(0, Bytes::len) as u64);
            frame
        });
        Ok(body.collect().await?.to_bytes())
    }
}
