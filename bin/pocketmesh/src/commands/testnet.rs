//! `testnet`: a mesh of several peers on this machine, for trying other commands.

use crate::cli::Testnet;
use crate::context::Context;
use crate::format::table::{self, Table};
use crate::outcome::{Error, Exit, Outcome};
use crate::peers::mesh::{Mesh, Plan};
use crate::{format::quantity, output, system::wait};
use pocketmesh_types::text::quoted;
use serde_json::json;
use std::time::Duration;

/// A peer with more neighbours than this looks for no more.
pub const NEIGHBOURS_ENOUGH: usize = 8;
/// Peers on one machine connect within this time, or not at all.
pub const MEET_WITHIN: Duration = Duration::from_secs(60);

/// Runs the mesh until it is interrupted, then prints its accounts.
pub async fn run(context: &Context, args: Testnet) -> Outcome {
    let mut interrupted = Box::pin(wait::interrupted().map_err(Error::failed)?);
    let plan = Plan::new(args.peers, &args.cheats, 0, args.dir)?;
    context.note(format!("starting {} peers…", args.peers));
    let mut mesh = tokio::select! {
        mesh = Mesh::start(plan) => mesh?,
        () = &mut interrupted => return Err(Error::failed("interrupted")),
    };
    let ended = tokio::select! {
        ended = watch(context, &mut mesh) => ended,
        () = interrupted => Ok(Exit::Complete),
    };
    let books = mesh.books().await;
    context.note("stopping…");
    mesh.stop().await;
    if context.json {
        output::json_line(&books.json())?;
    } else {
        output::page(books.text())?;
    }
    ended
}

/// Prints the peers, then reports each one that stops. Returns only on an error.
async fn watch(context: &Context, mesh: &mut Mesh) -> Outcome {
    let wanted = NEIGHBOURS_ENOUGH.min(mesh.peers().len() - 1);
    match mesh.meet(wanted, MEET_WITHIN).await {
        Ok(took) => context.note(format!(
            "every peer is connected to at least {wanted} others after {}",
            quantity::span(took)
        )),
        Err(error) => context.note(format!("warning: {}", error.message())),
    }
    show(context, mesh).await?;
    loop {
        let (index, status) = mesh.next_end().await;
        context.note(format!("peer-{index} has stopped: {status}"));
    }
}

async fn show(context: &Context, mesh: &Mesh) -> Result<(), Error> {
    let counts = mesh.connections().await?;
    if context.json {
        let peers = mesh.peers().iter().zip(&counts).map(|(peer, others)| {
            json!({
                "peer": peer.peer, "address": peer.address, "data_dir": peer.dir,
                "peers": others.len(),
                "saboteur": peer.sabotage.is_some(),
                "sabotage": peer.sabotage.as_ref().map(ToString::to_string), "pid": peer.pid(),
            })
        });
        return output::json_line(
            &json!({ "dir": mesh.folder(), "peers": peers.collect::<Vec<_>>() }),
        );
    }
    let mut table = Table::new(&["data folder", "peer", "address", ">peers", ">pid", ""]);
    for (peer, others) in mesh.peers().iter().zip(&counts) {
        table.row([
            peer.dir.display().to_string(),
            table::peer(&peer.peer),
            peer.address.clone(),
            others.len().to_string(),
            peer.pid().map(|pid| pid.to_string()).unwrap_or_default(),
            peer.sabotage
                .as_ref()
                .map(|kind| format!("saboteur ({kind})"))
                .unwrap_or_default(),
        ]);
    }
    let dir = quoted(&mesh.peers()[1].dir.to_string_lossy());
    output::text(format!(
        "{table}\n\
         to aim any command at a peer, name its data folder:\n  pocketmesh --data-dir {dir} \
         status\n  pocketmesh --data-dir {dir} run PROG.wasm --range 0..100 -- '{{index}}'\n\
         Ctrl-C stops all peers."
    ))
}
