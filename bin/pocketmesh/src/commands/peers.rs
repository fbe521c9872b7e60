//! `peers`: lists the connected peers, pings one, or connects to one.

use crate::cli::Peers;
use pocketmesh_api::peer::{CONNECT, GET_MESH_SIZE, LIST_PEERS};
use pocketmesh_api::{Connect, Peer, Ping, why::PING};
use pocketmesh_cli::format::names::place;
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity,
        table::{self, Table},
        terminal::one_line,
    },
    outcome::{Error, Exit, Outcome},
    output, settings,
    system::wait,
    ui::report::report,
    which_peer,
};
use pocketmesh_home::address;
use pocketmesh_types::Via;
use pocketmesh_types::{factors::Measure, size::Size};
use std::path::PathBuf;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Peers) -> Outcome {
    match command {
        Peers::List { wide } => list(context, wide).await,
        Peers::Locate { files } => locate(context, files).await,
        Peers::Ping { peer, count } => ping(context, &peer, count).await,
        Peers::Connect { address } => connect(context, &address).await,
    }
}

async fn list(context: &Context, is_wide: bool) -> Outcome {
    let peers = context.client().call(LIST_PEERS, ()).await?;
    if context.json {
        output::json(&peers)?;
    } else if peers.is_empty() {
        context
            .note("no peers yet: add the address of one with `pocketmesh bootstrap add MULTIADDR`");
    } else if is_wide {
        output::text(measured(&peers).to_string())?;
        context.note(
            "In brackets: the accepted tasks, \
             transfers and minutes that this device has observed.\n\
             Country and network are estimates. They need `peers locate FILE`, and no relay.",
        );
    } else {
        output::text(table(&peers).to_string())?;
        context.note(format!("the mesh has {}", mesh_size(context).await?));
    }
    Ok(Exit::Complete)
}

/// Such as "6 devices, which offer 9 cores".
pub async fn mesh_size(context: &Context) -> Result<String, Error> {
    let size = context.client().call(GET_MESH_SIZE, ()).await?;
    let about = if size.is_estimate { "about " } else { "" };
    let cores = quantity::count(size.cores, "core");
    Ok(match size.devices {
        1 => format!("only this device, which offers {cores}"),
        devices => format!("{about}{devices} devices, which offer {about}{cores}"),
    })
}

async fn ping(context: &Context, name: &str, count: i64) -> Outcome {
    let client = context.client();
    let peers = client.call(LIST_PEERS, ()).await?;
    let peer = which_peer::among(name, peers.iter().map(|peer| peer.peer))?;
    for _ in 0..count {
        let pong = client.call(PING, &Ping { peer }).await?;
        if context.json {
            output::json_line(&pong)?;
        } else {
            output::text(format!(
                "{} answered in {:.1} ms",
                peer.short(),
                pong.rtt_ms
            ))?;
        }
    }
    Ok(Exit::Complete)
}

async fn connect(context: &Context, address: &str) -> Outcome {
    address::check(address)?;
    let request = Connect::to(address);
    let connected = context.client().call(CONNECT, &request).await?;
    if context.json {
        output::json(&connected)?;
    } else {
        output::text(format!("connected to {}", connected.peer))?;
    }
    Ok(Exit::Complete)
}

fn table(peers: &[Peer]) -> Table {
    let mut table = Table::new(&[
        "peer",
        ">ping",
        ">connected",
        "how found",
        "address",
        "software",
    ]);
    for peer in peers {
        table.row([
            table::peer(&peer.peer),
            peer.rtt_ms
                .map(|rtt| format!("{rtt:.1} ms"))
                .unwrap_or_default(),
            quantity::span(wait::since(peer.since)),
            via(&peer.via),
            one_line(&peer.address),
            peer.agent.as_deref().map(one_line).unwrap_or_default(),
        ]);
    }
    table
}

/// Describes how this peer learned of another.
pub fn via(via: &Via) -> String {
    match via {
        Via::Bootstrap => "bootstrap address".into(),
        Via::Kademlia { from: Some(from) } => format!("through peer …{}", from.short()),
        Via::Kademlia { from: None } => "through another peer".into(),
        Via::Mdns => "local network".into(),
        Via::Inbound => "it connected to us".into(),
        Via::Saved => "saved address".into(),
        Via::Manual => "an address that you gave".into(),
    }
}

async fn locate(context: &Context, files: Vec<PathBuf>) -> Outcome {
    for factor in pocketmesh_node::unknown_factors(&files).map_err(Error::usage)? {
        context.note(format!(
            "warning: no file tells the {factor}, so `--require {factor}=…` will match nobody"
        ));
    }
    let mut paths = Vec::new();
    for file in files {
        paths.push(
            std::path::absolute(&file)
                .unwrap_or(file)
                .display()
                .to_string(),
        );
    }
    let _lock = context.lock_settings();
    let settings = serde_json::json!({ "address_files": paths });
    settings::apply(context, "measure", &settings).await?;
    report(
        context,
        settings,
        "`pocketmesh peers list --wide` shows the estimates",
    )
}

fn measured(peers: &[Peer]) -> Table {
    let mut table = Table::new(&[
        "peer",
        ">gigafuel/s",
        ">bandwidth",
        ">uptime",
        "country",
        "network",
        ">premium",
    ]);
    let cell = |measure: Option<Measure>, show: fn(u64) -> String| {
        measure.map_or("unknown".into(), |it| {
            format!("{} ({})", show(it.value), it.observations)
        })
    };
    for Peer {
        peer,
        factors,
        premium,
        ..
    } in peers
    {
        let [country, network] = place(factors.place);
        table.row([
            table::peer(peer),
            cell(factors.speed, |it| format!("{:.3}", it as f64 / 1e3)),
            cell(factors.bandwidth, |it| format!("{}/s", Size(it))),
            cell(factors.uptime, |it| format!("{:.3}", it as f64 / 1e3)),
            country,
            network,
            format!("{premium} %"),
        ]);
    }
    table
}
