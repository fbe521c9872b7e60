//! A forward, an exit and a server on loopback, with a mesh that fails on demand.

use crate::{
    Client, Consent, Exit, Host, Mode, Policy, Proxy, Refusal, Socket,
    request::{self, Request, Target, TunnelId},
    tunnel::RESUME_WITHIN,
};
use parking_lot::Mutex;
use pocketmesh_io::BoxStream;
use pocketmesh_types::{PeerId, PerGib};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::{JoinSet, yield_now},
    time,
};

const CLIENT: PeerId = PeerId([1; 32]);
const OTHER: PeerId = PeerId([2; 32]);
const PIPE_BYTES: usize = 64 << 10;

#[derive(Default)]
pub struct Mesh {
    exit: OnceLock<Arc<Exit>>,
    streams: Mutex<JoinSet<io::Result<()>>>,
    is_down: watch::Sender<bool>,
    confirmed: AtomicU64,
}

impl Mesh {
    fn stream_from(&self, peer: PeerId) -> DuplexStream {
        let (near, far) = duplex(PIPE_BYTES);
        let exit = Arc::clone(self.exit.get().unwrap());
        tokio::spawn(async move { exit.serve(peer, Box::new(far)).await });
        near
    }
}

#[async_trait::async_trait]
impl Host for Mesh {
    async fn open(&self, _: PeerId) -> io::Result<BoxStream> {
        if *self.is_down.borrow() {
            return Err(ErrorKind::NotConnected.into());
        }
        let (near, mut far) = duplex(PIPE_BYTES);
        let mut exit = self.stream_from(CLIENT);
        self.streams.lock().spawn(async move {
            tokio::io::copy_bidirectional(&mut far, &mut exit).await?;
            Ok(())
        });
        Ok(Box::new(near))
    }

    async fn returned(&self, _: PeerId) {
        let mut is_down = self.is_down.subscribe();
        drop(is_down.wait_for(|is_down| !is_down).await);
    }

    async fn client(&self, peer: PeerId) -> Option<Client> {
        Some(Client {
            peer,
            prefix: None,
            is_member: true,
            is_admitted: true,
            is_denied: false,
        })
    }

    async fn resolve(&self, _: &str) -> io::Result<Vec<IpAddr>> {
        Err(ErrorKind::NotFound.into())
    }

    fn own_ips(&self) -> Vec<IpAddr> {
        Vec::new()
    }

    fn pace(&self, socket: TcpStream) -> Box<dyn Socket> {
        Box::new(socket)
    }

    fn on_sent(&self, _: PeerId, _: u64, _: PerGib) {}

    fn on_read(&self, _: PeerId, bytes: u64, _: PerGib) {
        self.confirmed.fetch_add(bytes, Relaxed);
    }

    async fn on_transfer(&self, _: PeerId, _: u64, _: Duration) {}
}

struct Scene {
    mesh: Arc<Mesh>,
    exit: Arc<Exit>,
    proxy: Arc<Proxy>,
    forward: SocketAddr,
    server: TcpListener,
    _folder: tempfile::TempDir,
}

impl Scene {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let server = Proxy::bind(0).unwrap();
        let mesh = Arc::new(Mesh::default());
        let exit = Arc::new(Exit::new(mesh.clone(), folder.path().into()));
        mesh.exit.get_or_init(|| Arc::clone(&exit));
        exit.enforce(Policy {
            consent: Consent {
                exposed: [("web".into(), server.local_addr().unwrap().port())].into(),
                ..Consent::default()
            },
            per_friend: u64::MAX,
            ..Policy::default()
        });
        let mode = Mode::Forward("web".into());
        let proxy = Arc::new(Proxy::new(mesh.clone(), OTHER, PerGib(0), mode));
        let listener = Proxy::bind(0).unwrap();
        let forward = listener.local_addr().unwrap();
        tokio::spawn(Arc::clone(&proxy).run(listener));
        Self {
            mesh,
            exit,
            proxy,
            forward,
            server,
            _folder: folder,
        }
    }

    /// The program's end and the server's. One byte has passed from the first to the second.
    async fn connect(&self) -> (TcpStream, TcpStream) {
        let mut program = TcpStream::connect(self.forward).await.unwrap();
        let (mut server, _) = self.server.accept().await.unwrap();
        program.write_u8(1).await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), 1);
        (program, server)
    }

    async fn outage(&self, span: Duration) {
        self.mesh.is_down.send_replace(true);
        self.mesh.streams.lock().abort_all();
        time::pause();
        time::sleep(span).await;
        time::resume();
        self.mesh.is_down.send_replace(false);
    }

    async fn until_all_have_ended(&self) {
        while self.proxy.usage().connections + self.exit.active().len() > 0 {
            yield_now().await;
        }
    }

    async fn ask<T: Serialize + DeserializeOwned>(
        &self,
        peer: PeerId,
        request: Request,
    ) -> Result<DuplexStream, Refusal> {
        let mut stream = self.mesh.stream_from(peer);
        request::send(&mut stream, &request).await.unwrap();
        let answer: Result<T, Refusal> = request::receive(&mut stream).await.unwrap();
        answer.map(|_| stream)
    }

    async fn open(&self, id: u64) -> Result<DuplexStream, Refusal> {
        let request = Request::Open {
            id: TunnelId(id),
            target: Target::Exposed("web".into()),
            price_max: PerGib(0),
        };
        self.ask::<()>(CLIENT, request).await
    }
}

async fn assert_reset(socket: &mut TcpStream) {
    let error = socket.read_u8().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn a_download_outlasts_outages_and_is_paid_once() {
    let scene = Scene::new();
    let (mut program, mut server) = scene.connect().await;
    let file = Vec::from_iter((0..1 << 20).flat_map(u32::to_le_bytes));
    let serve = async {
        server.write_all(&file).await.unwrap();
        server.shutdown().await.unwrap();
    };
    let mut received = vec![0; file.len()];
    let download = async {
        for half in received.chunks_mut(file.len() / 2) {
            scene.outage(Duration::from_secs(200)).await;
            program.read_exact(half).await.unwrap();
        }
        program.shutdown().await.unwrap();
    };
    tokio::join!(serve, download);
    assert!(received == file);
    scene.until_all_have_ended().await;
    assert_eq!(scene.mesh.confirmed.load(Relaxed), file.len() as u64);
}

#[tokio::test]
async fn both_ends_give_up_after_a_long_outage() {
    let scene = Scene::new();
    let (mut program, mut server) = scene.connect().await;
    scene.outage(2 * RESUME_WITHIN).await;
    assert!(scene.exit.active().is_empty());
    assert_reset(&mut server).await;
    assert_reset(&mut program).await;
    assert_eq!(scene.proxy.usage().last_refusal.unwrap().1, Refusal::Lost);
}

#[tokio::test]
async fn a_connection_that_was_forbidden_meanwhile_does_not_resume() {
    let scene = Scene::new();
    let (mut program, _server) = scene.connect().await;
    let forbid = async {
        time::sleep(Duration::from_secs(10)).await;
        scene.exit.enforce(Policy::default());
    };
    tokio::join!(scene.outage(Duration::from_secs(60)), forbid);
    assert_reset(&mut program).await;
    assert_eq!(scene.proxy.usage().last_refusal.unwrap().1, Refusal::Gone);
}

#[tokio::test]
async fn only_its_client_resumes_a_tunnel() {
    let scene = Scene::new();
    let _first = scene.open(7).await.unwrap();
    for (peer, refusal) in [(OTHER, Some(Refusal::Gone)), (CLIENT, None)] {
        let resume = Request::Resume {
            id: TunnelId(7),
            received: 0,
        };
        assert_eq!(scene.ask::<u64>(peer, resume).await.err(), refusal);
    }
}

#[tokio::test]
async fn at_the_limit_only_a_tunnel_without_a_stream_makes_room() {
    let scene = Scene::new();
    let mut open = Vec::new();
    for id in 0..200 {
        open.push(scene.open(id).await.unwrap());
    }
    assert_eq!(scene.open(200).await.err(), Some(Refusal::Connections));
    open.pop();
    scene.outage(Duration::from_secs(1)).await;
    assert!(scene.open(201).await.is_ok());
}
