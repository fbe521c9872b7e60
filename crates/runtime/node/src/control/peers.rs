//! The requests for the connected peers, and for the bootstrap list.

use super::server::ControlServer;
use pocketmesh_api::peer::{
    ADD_BOOTSTRAP, CONNECT, GET_MESH_SIZE, LIST_BOOTSTRAP, LIST_PEERS, MeshSize, REMOVE_BOOTSTRAP,
};
use pocketmesh_api::{Answer, Api, Bootstrap, Code, Connect, Connected, Failure, Peer};
use pocketmesh_host::answers::stopping;
use pocketmesh_network::{Multiaddr, PeerInfo};
use pocketmesh_protocol::measures::Measures;
use pocketmesh_types::UnixTime;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(LIST_PEERS, server, peers);
    api.on(GET_MESH_SIZE, server, size);
    api.on(CONNECT, server, connect);
    api.on(LIST_BOOTSTRAP, server, bootstrap_list);
    api.on(ADD_BOOTSTRAP, server, bootstrap_add);
    api.on(REMOVE_BOOTSTRAP, server, bootstrap_rm);
}

async fn peers(server: &ControlServer, (): ()) -> Answer<Vec<Peer>> {
    let peers = server.network.peers().await.map_err(|_| stopping())?;
    server
        .with_driver(|driver| {
            peers
                .into_iter()
                .map(|it| peer_of(it, driver.peer().measures()))
                .collect()
        })
        .await
}

async fn size(server: &ControlServer, (): ()) -> Answer<MeshSize> {
    let size = server.network.survey().await.map_err(|_| stopping())?;
    Ok(MeshSize {
        devices: size.devices,
        cores: size.cores,
        is_estimate: size.is_estimate,
    })
}

async fn connect(server: &ControlServer, Connect { address }: Connect) -> Answer<Connected> {
    let address = parse(&address)?;
    server.go_online().await?;
    let peer = server.network.dial(address).await;
    peer.map(|peer| Connected { peer })
        .map_err(|error| Failure::new(Code::Unreachable, error.to_string()))
}

async fn bootstrap_list(server: &ControlServer, (): ()) -> Answer<Bootstrap> {
    let addresses = server.home().config().bootstrap.clone();
    Ok(Bootstrap { addresses })
}

async fn bootstrap_add(server: &ControlServer, Connect { address }: Connect) -> Answer<Bootstrap> {
    let target = parse(&address)?;
    server
        .home()
        .bootstrap_add(&address)
        .map_err(|error| Failure::new(Code::Invalid, error.to_string()))?;
    let added = server.network.add_bootstrap(target).await;
    added.map_err(|_| stopping())?;
    bootstrap_list(server, ()).await
}

async fn bootstrap_rm(server: &ControlServer, Connect { address }: Connect) -> Answer<Bootstrap> {
    server
        .home()
        .bootstrap_rm(&address)
        .map_err(|error| Failure::new(Code::NotFound, error.to_string()))?;
    let removed = server.network.remove_bootstrap(parse(&address)?).await;
    removed.map_err(|_| stopping())?;
    bootstrap_list(server, ()).await
}

fn parse(address: &str) -> Answer<Multiaddr> {
    address.parse().map_err(|_| {
        let shown: String = address.chars().take(100).collect();
        Failure::new(
            Code::Invalid,
            format!(
                "{shown:?} is not an address: give /ip4/ADDRESS/tcp/PORT, with or without /p2p/PEER"
            ),
        )
    })
}

fn peer_of(info: PeerInfo, measures: &Measures) -> Peer {
    let connected_for = u64::try_from(info.connected_for.as_millis()).unwrap_or(u64::MAX);
    Peer {
        peer: info.peer,
        factors: measures.factors(&info.peer),
        premium: measures.premium(&info.peer),
        address: info.address.to_string(),
        direction: info.direction,
        via: info.via,
        rtt_ms: info.round_trip.map(|time| time.as_secs_f64() * 1e3),
        agent: Some(info.agent).filter(|agent| !agent.is_empty()),
        since: UnixTime(pocketmesh_io::now().0.saturating_sub(connected_for)),
    }
}
