//! `sites`: a request to an edge that has accepted the site, and an answer to a publisher.

use crate::targets::{streams, vectors};
use pocketmesh_io::BoxStream;
use pocketmesh_sites::{
    Event, Host, Settings, Sites,
    request::{Ask, EdgeStatus, FRAMING, Request},
};
use pocketmesh_types::{
    PeerId,
    site::{EdgePrices, SiteName},
};
use std::{io, net::IpAddr, sync::Arc};
use tokio::net::TcpStream;

/// The heads in the vectors name these peers.
const PUBLISHER: PeerId = PeerId([2; 32]);
const EDGE: PeerId = PeerId([3; 32]);

/// A daemon that reaches nobody.
struct Edge;

#[async_trait::async_trait]
impl Host for Edge {
    fn me(&self) -> PeerId {
        EDGE
    }

    async fn open(&self, _: PeerId) -> io::Result<BoxStream> {
        Err(io::ErrorKind::NotConnected.into())
    }

    async fn search(&self, _: SiteName) -> Vec<PeerId> {
        Vec::new()
    }

    async fn locate(&self, _: PeerId, _: IpAddr) -> Option<IpAddr> {
        None
    }

    fn public_ips(&self) -> Vec<IpAddr> {
        Vec::new()
    }

    fn local_ip(&self) -> IpAddr {
        [127, 0, 0, 1].into()
    }

    async fn quote(&self, _: SiteName, _: PeerId) -> EdgePrices {
        EdgePrices::default()
    }

    fn pace(&self, socket: TcpStream) -> BoxStream {
        Box::new(socket)
    }

    fn is_disk_full(&self) -> bool {
        false
    }

    async fn notify(&self, _: SiteName, _: Event) {}
}

/// The input is one direction of a stream.
pub fn run(bytes: &[u8]) {
    streams::block_on(async {
        streams::receive::<Option<EdgeStatus>>(bytes, FRAMING).await;
        if let Some(request) = streams::receive(bytes, FRAMING).await {
            serve(request, bytes).await;
        }
    });
}

async fn serve(Request { name, ask }: Request, bytes: &[u8]) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let settings = Settings {
        listen: Some(([127, 0, 0, 1], 0).into()),
        space: 1 << 20,
        sites: [(name, Vec::new())].into(),
        ..Settings::default()
    };
    let sites = Sites::open(Arc::new(Edge), folder.path().into(), settings)
        .await
        .expect("opened");
    let answer = streams::answers(bytes, |stream| sites.serve(PUBLISHER, stream)).await;
    if matches!(ask, Ask::Look | Ask::Show(_)) {
        let status: EdgeStatus = streams::receive(&answer, FRAMING)
            .await
            .expect("an edge answers about an accepted site");
        let is_signed = matches!(ask, Ask::Show(head) if head.is_by(PeerId(name.0)));
        let is_adopted = status.head.is_some() || sites.edge.hosted()[0].is_hired;
        assert!(
            is_signed || !is_adopted,
            "an edge adopts only a signed head"
        );
    }
    sites.stop().await;
}

/// Each vector, followed by frames of the exchange of blobs.
pub fn seeds() -> Vec<Vec<u8>> {
    let exchange = vectors::bytes_of(vectors::BLOBS)
        .next()
        .expect("a request for a blob");
    let mut frames = vectors::frames_of("sites");
    for frame in &mut frames {
        frame.extend(&exchange);
    }
    frames
}
