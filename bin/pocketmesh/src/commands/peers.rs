//! `peers`: lists the connected peers, or connects to one.

use crate::cli::Peers;
use crate::context::Context;
use crate::exit::{Exit, Outcome};
use crate::quantity;
use crate::table::{self, Table};
use crate::terminal::one_line;
use crate::{output, wait};
use pocketmesh_api::Peer;
use pocketmesh_node::home::address;
use pocketmesh_types::{Direction, Via};

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Peers) -> Outcome {
    match command {
        Peers::List => list(context).await,
        Peers::Connect { address } => connect(context, &address).await,
    }
}

async fn list(context: &Context) -> Outcome {
    let peers = context.client().peers().await?;
    if context.json {
        output::json(&peers)?;
    } else if peers.is_empty() {
        context
            .note("no peers yet: add the address of one with `pocketmesh bootstrap add MULTIADDR`");
    } else {
        output::text(table(&peers).to_string())?;
    }
    Ok(Exit::Complete)
}

async fn connect(context: &Context, address: &str) -> Outcome {
    address::check(address)?;
    let connected = context.client().connect(address).await?;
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
        ">rtt",
        ">since",
        "",
        "found through",
        "address",
        "software",
    ]);
    for peer in peers {
        let direction = match peer.direction {
            Direction::Inbound => "in",
            Direction::Outbound => "out",
        };
        table.row([
            table::peer(&peer.peer),
            peer.rtt_ms
                .map(|rtt| format!("{rtt:.1} ms"))
                .unwrap_or_default(),
            quantity::span(wait::since(peer.since)),
            direction.into(),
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
        Via::Kademlia { from: Some(from) } => format!("Kademlia, from …{}", from.short()),
        Via::Kademlia { from: None } => "Kademlia".into(),
        Via::Mdns => "local network".into(),
        Via::Inbound => "it connected to us".into(),
        Via::Saved => "saved address".into(),
        Via::Manual => "`peers connect`".into(),
    }
}
