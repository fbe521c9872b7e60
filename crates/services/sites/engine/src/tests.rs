//! Edges that lie in the mesh's own protocol, as no daemon can be made to.
//! specs/protocol/sites.md §2, §5.

use crate::{Draft, Event, Head, Host, Settings, Sites, check, request::FRAMING};
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, Framed, Words};
use pocketmesh_types::{
    Hash, Output, PeerId,
    site::{self, Edge, EdgePrices, SiteName, Verdict},
    tree::File,
};
use pocketmesh_wire::Signed;
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::IpAddr,
    sync::Arc,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, duplex, split},
    net::TcpStream,
};

const OWNER: PeerId = PeerId([0; 32]);
const READER: PeerId = PeerId([1; 32]);
const EDGES: [PeerId; 2] = [PeerId([2; 32]), PeerId([3; 32])];

#[derive(Default)]
struct Mesh {
    peers: Mutex<BTreeMap<PeerId, Arc<Sites>>>,
    /// They change a byte of each file that they send.
    liars: Mutex<BTreeSet<PeerId>>,
    /// They answer one more stream of the owner, and are gone.
    leaving: Mutex<BTreeSet<PeerId>>,
}

struct Device(PeerId, Arc<Mesh>);

#[async_trait::async_trait]
impl Host for Device {
    fn me(&self) -> PeerId {
        self.0
    }

    async fn open(&self, peer: PeerId) -> io::Result<BoxStream> {
        let sites = self
            .1
            .peers
            .lock()
            .get(&peer)
            .cloned()
            .ok_or(io::ErrorKind::NotConnected)?;
        if self.0 == OWNER && self.1.leaving.lock().remove(&peer) {
            self.1.peers.lock().remove(&peer);
        }
        let (ours, near) = duplex(1 << 20);
        let (far, theirs) = duplex(1 << 20);
        let (mut asked, mut answer) = split(near);
        let (mut answered, mut ask) = split(far);
        let from = self.0;
        let mesh = Arc::clone(&self.1);
        tokio::spawn(async move { sites.serve(from, Box::new(theirs)).await });
        tokio::spawn(async move { tokio::io::copy(&mut asked, &mut ask).await });
        tokio::spawn(async move {
            let mut bytes = Vec::with_capacity(1 << 20);
            while answered.read_buf(&mut bytes).await? > 0 {
                if let Some(at) = bytes.windows(7).position(|it| it == b"genuine") {
                    bytes[at] ^= u8::from(mesh.liars.lock().contains(&peer));
                }
                answer.write_all(&bytes).await?;
                bytes.clear();
            }
            answer.shutdown().await
        });
        Ok(Box::new(ours))
    }

    async fn search(&self, _: SiteName) -> Vec<PeerId> {
        EDGES.into()
    }
    async fn locate(&self, _: PeerId, claimed: IpAddr) -> Option<IpAddr> {
        Some(claimed)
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

struct Scene {
    mesh: Arc<Mesh>,
    name: SiteName,
    folder: tempfile::TempDir,
}

impl Scene {
    async fn new() -> Self {
        let mesh = Arc::<Mesh>::default();
        let folder = tempfile::tempdir().expect("a folder");
        for peer in [OWNER, READER, EDGES[0], EDGES[1]] {
            let host = Arc::new(Device(peer, Arc::clone(&mesh)));
            let sites = Sites::open(
                host,
                folder.path().join(peer.to_string()),
                Settings::default(),
            )
            .await;
            mesh.peers.lock().insert(peer, sites.expect("opened"));
        }
        let mut scene = Self {
            mesh,
            name: SiteName([0; 32]),
            folder,
        };
        scene.name = scene.publish(1).await;
        for edge in EDGES {
            scene.at(edge).configure(scene.settings()).await;
        }
        let publisher = &scene.at(OWNER).publisher;
        let offers = publisher.request_quotes(scene.name, None).await.into_iter();
        let roster = offers
            .map(|(peer, offer)| Edge {
                peer,
                address: offer.address,
            })
            .collect();
        publisher
            .enrol(scene.name, Vec::new(), roster)
            .await
            .expect("signed");
        for edge in EDGES {
            assert!(matches!(scene.visit(edge).await, Verdict::Serving { .. }));
        }
        scene
    }

    fn settings(&self) -> Settings {
        Settings {
            listen: Some(([127, 0, 0, 1], 0).into()),
            space: 1 << 20,
            sites: [(self.name, Vec::new())].into(),
            ..Settings::default()
        }
    }

    fn at(&self, peer: PeerId) -> Arc<Sites> {
        Arc::clone(&self.mesh.peers.lock()[&peer])
    }

    async fn publish(&self, version: u8) -> SiteName {
        let [a, b] = ["a", "b"].map(|path| format!("genuine {path}{version}"));
        self.publish_files(&[("a", &a), ("b", &b)])
            .await
            .expect("published")
    }

    async fn publish_files(&self, files: &[(&str, &str)]) -> crate::Result<SiteName> {
        let owner = self.at(OWNER);
        let put = |text: String| Output {
            id: owner.store().put(text.as_bytes()).expect("stored"),
            len: text.len() as u64,
        };
        let files = files.iter().map(|&(path, text)| File {
            path: path.into(),
            content: put(text.into()),
        });
        let trees = site::trees(files.collect())
            .expect("trees")
            .iter()
            .map(|it| put(it.to_text()))
            .collect();
        let draft = Draft {
            label: "blog".into(),
            trees,
            ..Draft::default()
        };
        owner
            .publisher
            .publish(draft, Words::generate().expect("words"))
            .await
    }

    async fn visit(&self, edge: PeerId) -> Verdict {
        loop {
            match self.at(OWNER).visit(self.name, edge, Hash::default()).await {
                Verdict::Fetching(_) => {}
                verdict => return verdict,
            }
        }
    }

    /// The whole response of the reader's own daemon.
    async fn read(&self, path: &str) -> io::Result<String> {
        let gateway = &self.at(READER).gateway;
        gateway.open(self.name).await.expect("opened");
        let url = gateway.url(self.name);
        let (host, port) = url["http://".len()..url.len() - 1]
            .split_once(':')
            .expect("a port");
        get(port.parse().expect("a port"), host, path).await
    }
}

/// The whole response of a server on loopback.
async fn get(port: u16, host: &str, path: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await?;
    let request = format!("GET /{path} HTTP/1.0\r\nHost: {host}\r\n\r\n");
    socket.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    socket.read_to_string(&mut response).await.map(|_| response)
}

#[tokio::test]
async fn the_site_of_a_denied_publisher_is_kept_but_neither_served_nor_updated() {
    let scene = Scene::new().await;
    assert!(scene.read("a").await.unwrap().ends_with("genuine a1"));
    scene.mesh.peers.lock().remove(&EDGES[1]);
    let sites = scene.at(EDGES[0]);
    let port = sites.edge.port().unwrap().port();
    let path = format!("{}/b", scene.name);
    let denying = Settings {
        denied_publishers: [OWNER].into(),
        ..scene.settings()
    };
    sites.configure(denying).await;
    assert!(
        get(port, "edge", &path)
            .await
            .unwrap()
            .starts_with("HTTP/1.0 410")
    );
    assert!(scene.read("b").await.unwrap().starts_with("HTTP/1.0 503"));

    scene.publish(2).await;
    let verdict = scene.visit(EDGES[0]).await;
    assert!(matches!(verdict, Verdict::Failing(reason) if reason.contains("deny list")));

    scene.mesh.peers.lock().remove(&OWNER);
    sites.configure(scene.settings()).await;
    assert!(
        get(port, "edge", &path)
            .await
            .unwrap()
            .ends_with("genuine b1")
    );
}

#[tokio::test]
async fn an_altered_byte_fails_the_challenge_and_never_reaches_a_reader() {
    let scene = Scene::new().await;
    scene.mesh.liars.lock().insert(EDGES[0]);
    assert_eq!(scene.visit(EDGES[0]).await, Verdict::Altered);

    let honest = scene.mesh.peers.lock().remove(&EDGES[1]).unwrap();
    assert!(scene.read("a").await.unwrap().starts_with("HTTP/1.0 503"));
    assert_eq!(scene.at(READER).gateway.opened()[&scene.name], [EDGES[0]]);
    scene.mesh.peers.lock().insert(EDGES[1], honest);
    assert!(scene.read("a").await.unwrap().ends_with("genuine a1"));
}

#[tokio::test]
async fn neither_an_old_head_nor_a_forged_one_is_taken() {
    #[derive(Serialize)]
    struct Request {
        name: SiteName,
        ask: BTreeMap<&'static str, Signed<Head>>,
    }

    let scene = Scene::new().await;
    let head = || scene.at(OWNER).publisher.get(scene.name).unwrap().head;
    let old = head();
    let mut forged = head();
    forged.body.serial = u64::MAX;
    scene.publish(2).await;
    scene.visit(EDGES[0]).await;
    for shown in [old, forged] {
        let mut stream = Framed::new(
            Device(READER, Arc::clone(&scene.mesh))
                .open(EDGES[0])
                .await
                .unwrap(),
            FRAMING,
        );
        stream
            .send(&Request {
                name: scene.name,
                ask: [("show", shown)].into(),
            })
            .await
            .unwrap();
        stream.read(4, 4).await.expect("an answer");
        assert_eq!(
            scene.at(EDGES[0]).edge.hosted()[0].serial,
            Some(head().body.serial)
        );
    }
    assert!(scene.read("b").await.unwrap().ends_with("genuine b2"));
}

#[tokio::test]
async fn the_offline_checks_tell_saved_files_from_emptied_ones() {
    let scene = Scene::new().await;
    let root = scene.folder.path();
    let words = root.join(format!("{OWNER}/own/words"));
    let own = root.join(format!("{OWNER}/own/{}", scene.name));
    let served = root.join(format!("{}/edge/{}", EDGES[0], scene.name));
    let check_all = || {
        [
            check::own_file(&words),
            check::own_file(&own),
            check::edge_file(&served),
        ]
    };
    assert!(check_all().iter().all(Result::is_ok));
    for file in [&words, &own, &served] {
        std::fs::write(file, "").unwrap();
    }
    assert!(check_all().iter().all(Result::is_err));
}

#[tokio::test]
async fn an_upload_waits_for_an_edge_that_falls_silent_before_its_challenge() {
    let scene = Scene::new().await;
    let [peer, _] = EDGES;
    let edge = scene.at(peer);
    let own = scene.at(OWNER).publisher.get(scene.name).unwrap();
    let awaited = || own.upload.fetching(own.head.body.serial);

    scene.mesh.leaving.lock().insert(peer);
    assert_eq!(
        scene.visit(peer).await,
        Verdict::Failing("it does not answer".into())
    );
    assert_eq!(awaited(), BTreeMap::from([(peer, 0)]));

    scene.mesh.peers.lock().insert(peer, edge);
    assert!(matches!(scene.visit(peer).await, Verdict::Serving { .. }));
    assert!(awaited().is_empty());
}

#[tokio::test]
async fn an_edge_follows_the_rules_and_passes_its_challenge_without_serving_them() {
    let scene = Scene::new().await;
    let locked = [("_headers", "/*\nBasic-Auth: a:b")];
    assert!(scene.publish_files(&locked).await.is_err());

    let rules = "/page\nX-A: 1\n/page.html\nX-B: 2\n/*.js\n! Cache-Control";
    let files = [
        ("_headers", rules),
        ("_headers.gz", "x"),
        ("a-79ae519e.js", "a"),
        ("page.html", "p"),
    ];
    scene.publish_files(&files).await.unwrap();
    assert!(matches!(
        scene.visit(EDGES[0]).await,
        Verdict::Serving { .. }
    ));
    let port = scene.at(EDGES[0]).edge.port().unwrap().port();
    let browser = "edge\r\nAccept: text/html";
    let challenger = "edge\r\nRange: bytes=0-";
    for (host, path, expected) in [
        (browser, "page.html", "x-a: 1"),
        (browser, "page", "x-b: 2"),
        (browser, "a-79ae519e.js", "no-cache"),
        (challenger, "page.html", "206 Partial"),
        (challenger, "_headers", "404 Not"),
        (challenger, "_headers.gz", "404 Not"),
    ] {
        let response = get(port, host, &format!("{}/{path}", scene.name)).await;
        assert!(response.unwrap().contains(expected), "{path}");
    }
}
