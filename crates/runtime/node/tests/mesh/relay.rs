//! A relay that bills five times what it carries. specs/protocol/nat.md §4.

use crate::rig::{self, Mesh};
use pocketmesh_api::{Connect, peer::CONNECT, wallet::GET_WALLET};
use pocketmesh_network::{Config, Event, RelayLimits};
use pocketmesh_types::{AgreementId, Hash, PerGib, Service, Usage};
use pocketmesh_wire::{Envelope, Key, message::Bill};
use std::time::Duration;
use tokio::time::sleep;

const PRICE: PerGib = PerGib(1_000);

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_that_inflates_its_meter_loses_both_ends() {
    let mut config = Config::new([9; 32], "test");
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
    config.announce = config.listen.clone();
    config.relay = Some(RelayLimits {
        free: u64::MAX,
        per_peer: u64::MAX,
        total: u64::MAX,
    });
    let (relay, mut events) = pocketmesh_network::start(config).await.expect("it starts");
    let through = relay.listen_addrs()[0].to_string();
    let mut mesh = Mesh {
        daemons: Vec::new(),
    };
    for _ in 0..2 {
        mesh.daemons.push(rig::start_hidden(through.clone()).await);
    }
    let address = format!("{through}/p2p-circuit/p2p/{}", mesh.peer(1));
    let connect = async {
        while mesh
            .client(0)
            .call(CONNECT, &Connect::to(&address))
            .await
            .is_err()
        {
            sleep(Duration::from_millis(200)).await;
        }
    };
    rig::within("a circuit", connect).await;

    // A custom section of 8 MiB, which the worker has to fetch.
    let padded = [
        rig::guest("textgen"),
        vec![0, 0x80, 0x80, 0x80, 4],
        vec![0; 8 << 20],
    ];
    let program = mesh.upload(0, &padded.concat()).await;
    let mut job = rig::range_job(program, 0..2, &["{index}"]);
    job.verification = Default::default();
    mesh.run(0, job).await;
    let carried = relay.relayed().take();
    for (&client, reading) in &carried {
        assert!(reading.by_us > 5 << 20, "{reading:?}");
        let bill = Bill(Usage {
            service: Service::Relay,
            agreement: AgreementId(Hash::of(b"session")),
            units: 0..5 * reading.by_us,
            price: PRICE.into(),
        });
        let sealed = Envelope::seal(&bill.into(), Vec::new(), &Key::from_seed(&[9; 32]));
        relay.send(client, sealed.encode()).expect("connected");
    }
    let mut left = 0;
    while left < 2 {
        let event = rig::within("both ends leave", events.recv()).await;
        left += u32::from(matches!(event, Some(Event::Disconnected { .. })));
    }
    for end in 0..2 {
        let wallet = mesh.ask(end, GET_WALLET, ()).await;
        assert!(
            wallet
                .remarks
                .iter()
                .any(|remark| remark.text.contains("left the relay"))
        );
        let account = wallet
            .accounts
            .iter()
            .find(|account| account.peer == relay.peer_id());
        let fair = PRICE.cost(carried[&wallet.peer].by_us * 101 / 100);
        assert!(account.expect("it was paid").owed_by_us <= fair);
    }
}
