//! Peers that break the rules, over real connections. They are disconnected, banned and logged
//! once, and nobody else is harmed.

mod attacks;
mod claims;
mod lists;
mod mute;
mod silent;

use crate::rig::{self, Mesh, guest};
use pocketmesh_api::{JobState, status::GET_STATUS};
use pocketmesh_network::{Config, Event, Events, Handle};
use pocketmesh_types::{
    BlobId, Hash, JobId, LeaseId, OfferId, PeerId, Price, ProfileId, TaskInput, UnixTime,
    job::TaskLimits,
};
use pocketmesh_wire::{
    Envelope, Key, Message,
    message::{Assign, Assigned, Bid, Ext, Heartbeat, LeaseReport, Offer, Reveal},
};
use std::{
    io::Write,
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const SEED: [u8; 32] = [66; 32];

/// Everything that the daemons of this process have logged.
static LOG: OnceLock<Arc<Mutex<Vec<u8>>>> = OnceLock::new();

#[derive(Clone)]
struct Tee(Arc<Mutex<Vec<u8>>>);

impl Write for Tee {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("the log").extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn lines_about(text: &str) -> Vec<String> {
    let log = LOG.get().expect("started").lock().expect("the log").clone();
    let warns = |line: &&str| line.contains("WARN") && line.contains(text);
    String::from_utf8_lossy(&log)
        .lines()
        .filter(warns)
        .map(str::to_owned)
        .collect()
}

fn listen_to_the_log() {
    let log = LOG.get_or_init(Arc::default).clone();
    let writer = move || Tee(log.clone());
    // A second test finds the subscriber of the first one, which is the same.
    let _ = tracing_subscriber::fmt()
        .with_writer(writer)
        .with_ansi(false)
        .try_init();
}

/// Connects a peer to the mesh's first daemon. It speaks the transport, and then sends whatever the
/// test wants.
async fn stranger(mesh: &Mesh, seed: [u8; 32]) -> (Handle, Events) {
    let (handle, mut events, _) = visit("test", seed, &mesh.addresses()[..1]).await;
    wait_for(
        &mut events,
        |event| matches!(event, Event::Connected { peer, .. } if *peer == mesh.peer(0)),
    )
    .await;
    (handle, events)
}

/// Connects a peer to the daemons at these addresses, on any network. Returns their ids as well.
async fn visit(
    network: &str,
    seed: [u8; 32],
    addresses: &[String],
) -> (Handle, Events, Vec<PeerId>) {
    let mut config = Config::new(seed, network);
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
    config.streams = vec!["blobs", "number"];
    let (handle, events) = pocketmesh_network::start(config).await.expect("started");
    let mut peers = Vec::new();
    for address in addresses {
        let address = address.parse().expect("an address");
        peers.push(handle.dial(address).await.expect("connected"));
    }
    (handle, events, peers)
}

async fn wait_for(events: &mut Events, wanted: impl Fn(&Event) -> bool) {
    let found = async { while !wanted(&events.recv().await.expect("the network runs")) {} };
    rig::within("the event comes", found).await;
}

/// Waits until a daemon has closed the connection.
async fn wait_for_cut(events: &mut Events, daemon: PeerId) {
    let is_cut = |event: &Event| matches!(event, Event::Disconnected { peer } if *peer == daemon);
    wait_for(events, is_cut).await;
}

/// A message as the peer with this seed sends it.
fn sealed(message: &Message, seed: [u8; 32]) -> Vec<u8> {
    Envelope::seal(message, vec![], &Key::from_seed(&seed)).encode()
}

fn hash(text: &str) -> Hash {
    Hash::of(text.as_bytes())
}

fn cheapest_bid(offer: OfferId, slots: u16, expires: UnixTime) -> Message {
    Bid {
        offer,
        price: Price(1),
        slots,
        speed: 0,
        expires,
        ext: Ext::new(),
    }
    .into()
}

fn bid() -> Message {
    cheapest_bid(OfferId(hash("no such offer")), 1, UnixTime(u64::MAX))
}

fn offer(expires: UnixTime) -> Message {
    Offer {
        job: JobId(hash("job")),
        program: BlobId::of(b"program"),
        program_len: 7,
        profile: ProfileId(hash("another profile")),
        tasks: 10,
        input_bytes: 0,
        limits: TaskLimits::default(),
        ceiling: Price(1_000),
        per_gib: pocketmesh_types::PerGib(0),
        expected_fuel: None,
        seats: 2,
        bids_wanted: 2,
        depth: 0,
        fraction: u64::MAX,
        contacts: Vec::new(),
        nonce_hash: hash("nonce"),
        closes_ms: 1000,
        expires,
        attempt: 0,
        ext: Ext::new(),
    }
    .into()
}

fn in_a_minute() -> UnixTime {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("after 1970");
    UnixTime(since.as_millis() as u64 + 60_000)
}

/// Checks that the honest members of the mesh still complete a job.
async fn still_works(mesh: &Mesh) {
    let noop = mesh.upload(0, &guest("primes")).await;
    let job = rig::range_job(noop, 0..4, &["{index}", "10", "10"]);
    let (summary, _) = mesh.run(0, job).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_costs_its_sender_the_connection_and_one_line_in_the_log() {
    listen_to_the_log();
    let mesh = Mesh::start(3).await;
    let wrong_signature = {
        let mut bytes = Envelope::seal(&bid(), vec![], &Key::from_seed(&[71; 32])).encode();
        let at = bytes
            .windows(3)
            .position(|window| window == b"sig")
            .expect("a signature")
            + 20;
        bytes[at] ^= 1;
        bytes
    };
    let foreign = Envelope::seal(&bid(), vec![], &Key::from_seed(&[67; 32])).encode();
    let misplaced =
        Envelope::seal(&offer(in_a_minute()), vec![], &Key::from_seed(&[73; 32])).encode();
    let cases = [
        (70, b"garbage".to_vec()),
        (71, wrong_signature),
        (72, foreign),
        (73, misplaced),
    ];
    for (seed, bytes) in cases {
        let (handle, mut events) = stranger(&mesh, [seed; 32]).await;
        for _ in 0..5 {
            // The connection may be closed before the last message.
            let _ = handle.send(mesh.peer(0), bytes.clone());
        }
        wait_for_cut(&mut events, mesh.peer(0)).await;
        // A second connection between the same two peers may stay open a moment longer than the
        // first.
        let refused = async {
            let address = || mesh.addresses()[0].parse().expect("an address");
            while handle.dial(address()).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        rig::within("refused for a while", refused).await;
        let lines = lines_about(&handle.peer_id().to_string());
        assert_eq!(lines.len(), 1, "logged once: {lines:#?}");
        handle.shutdown().await;
    }
    still_works(&mesh).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_offer_is_dropped_and_a_current_one_crosses_the_mesh() {
    let mesh = Mesh::start(3).await;
    let (handle, _events) = stranger(&mesh, SEED).await;
    for gossip in [offer(UnixTime(1)), bid(), offer(in_a_minute())] {
        handle
            .publish([0; 32], 0, sealed(&gossip, SEED))
            .await
            .expect("published");
    }
    handle
        .publish([0; 32], 0, b"not even an envelope".to_vec())
        .await
        .expect("published");
    let heard = async {
        while mesh.ask(2, GET_STATUS, ()).await.offers.heard == 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    rig::within("the current offer crosses the mesh", heard).await;
    for number in 0..3 {
        let offers = mesh.ask(number, GET_STATUS, ()).await.offers;
        assert!(offers.heard <= 1, "the expired one was counted");
        assert_eq!(offers.bid, 0, "another profile's offer was bid for");
    }
    still_works(&mesh).await;
}

fn heartbeat_about(lease: LeaseId) -> Message {
    let report = LeaseReport {
        lease,
        unfinished: 1,
        running: 1,
        processor_us: u64::MAX,
    };
    Heartbeat {
        leases: vec![report],
    }
    .into()
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_about_nothing_are_harmless() {
    let mesh = Mesh::start(3).await;
    let (handle, _events) = stranger(&mesh, SEED).await;
    let lease = LeaseId(hash("no such lease"));
    let assigned = Assigned {
        task: 0,
        input: TaskInput::Blob(BlobId::of(b"nowhere"), 10_000),
        checkpoint: None,
    };
    let messages: [Message; 4] = [
        bid(),
        heartbeat_about(lease),
        Reveal {
            lease,
            tasks: vec![1, 2, 3],
            digest_only: false,
        }
        .into(),
        Assign {
            lease,
            tasks: vec![assigned],
        }
        .into(),
    ];
    for message in messages.iter().cycle().take(400) {
        let bytes = sealed(message, SEED);
        handle.send(mesh.peer(0), bytes).expect("sent");
    }
    still_works(&mesh).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_of_another_release_is_banned_only_for_faults_in_the_base() {
    let mesh = Mesh::start(3).await;
    let daemon = mesh.peer(0);
    // It announces no protocol number.
    let config = Config::new(SEED, "test");
    let (handle, mut events) = pocketmesh_network::start(config).await.expect("started");
    let address = mesh.addresses()[0].parse().expect("an address");
    handle.dial(address).await.expect("connected");
    wait_for(&mut events, |event| {
        matches!(event, Event::Connected { .. })
    })
    .await;
    // From this release, each of these would get an answer or a ban.
    let heartbeat = heartbeat_about(LeaseId(hash("no such lease")));
    for bytes in [
        sealed(&heartbeat, SEED),
        sealed(&offer(in_a_minute()), SEED),
        b"garbage".to_vec(),
    ] {
        handle.send(daemon, bytes).expect("sent");
    }
    still_works(&mesh).await;
    let peers = handle.peers().await.expect("it runs");
    assert!(peers.iter().any(|info| info.peer == daemon));

    let statements = vec![vec![0; pocketmesh_types::limits::STATEMENT_BYTES_MAX + 1].into()];
    let too_long = sealed(&pocketmesh_wire::Payment { statements }.into(), SEED);
    handle.send(daemon, too_long).expect("sent");
    wait_for(&mut events, |event| {
        assert!(!matches!(event, Event::Message { .. }), "{event:?}");
        matches!(event, Event::Disconnected { peer } if *peer == daemon)
    })
    .await;
}
