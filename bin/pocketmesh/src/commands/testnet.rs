//! `testnet`: a mesh of several peers on this machine, which other machines may join.

mod downloads;
mod invitation;
mod packages;
mod trial;

use crate::cli::{Newcomer, Testnet};
use crate::peers::mesh::{Mesh, Opening, Plan};
use downloads::Downloads;
use invitation::Invitation;
use pocketmesh_chain_service::test_tokens::{self, TestChain};
use pocketmesh_cli::{
    context::{Context, on_disk},
    format::{
        quantity,
        table::{self, Table},
    },
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    unsealed,
};
use pocketmesh_home::address;
use pocketmesh_types::text::quoted;
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;

/// A peer with more neighbours than this looks for no more.
pub const NEIGHBOURS_ENOUGH: usize = 8;
/// Peers on one machine connect within this time, or not at all.
pub const MEET_WITHIN: Duration = Duration::from_secs(60);

/// Runs the mesh until it is interrupted, then prints its accounts.
pub async fn run(context: &Context, args: Testnet) -> Outcome {
    if let Some(Newcomer::Try) = args.command {
        return trial::run(context).await;
    }
    if args.chain {
        test_tokens::require()?;
    }
    let opening = opening(&args).await?;
    // Its peers and their chain have to be the same ones at the next start.
    let lasting = opening
        .as_ref()
        .map(|_| context.dir.with_added_extension("testnet"));
    let mut interrupted = Box::pin(wait::interrupted().map_err(Error::failed)?);
    let dir = args.dir.or(lasting);
    let plan = Plan::new(args.peers, &args.cheats, 0, dir.clone())?.with_opening(opening.clone());
    dir.as_deref().map_or(Ok(()), downloads::close)?;
    context.note(format!("starting {} peers…", args.peers));
    let mut mesh = tokio::select! {
        mesh = Mesh::start(plan) => mesh?,
        () = &mut interrupted => return Err(Error::failed("interrupted")),
    };
    let ended = tokio::select! {
        ended = watch(context, &mut mesh, opening.as_ref(), args.chain) => ended,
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

/// Where the peers listen, if others may join.
async fn opening(args: &Testnet) -> Result<Option<Opening>, Error> {
    let Some(host) = &args.open else {
        return Ok(None);
    };
    let mut opening = Opening {
        host: host.clone(),
        ips: Vec::new(),
        port: args.port,
        bootstrap: args.bootstrap.clone(),
    };
    if opening
        .named_address(0)
        .is_some_and(|it| address::check(&it).is_err())
    {
        return Err(Error::usage(
            "--open takes a host name or an IP address, without a port: give that with --port",
        ));
    }
    opening
        .bootstrap
        .iter()
        .try_for_each(|it| address::check(it))?;
    if unsealed::is_unsealed() {
        let message = format!("strangers cannot use this machine: {}", unsealed::RISK);
        return Err(Error::failed(message));
    }
    // A peer's own error would advise flags of `daemon`.
    for port in (0..args.peers).map(|index| opening.port_of(index.into())) {
        TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).map_err(|error| {
            Error::failed(format!("cannot listen on port {port}: {error}"))
                .advise("stop a testnet that runs here, or give this one another --port and --dir")
        })?;
    }
    if let Some(name) = host.as_ref().filter(|it| it.parse::<IpAddr>().is_err()) {
        opening.ips = resolve(name).await?;
    }
    Ok(Some(opening))
}

/// The public IPv4 addresses of a name. On its own machine, it may also lead to a private one.
async fn resolve(name: &str) -> Result<Vec<Ipv4Addr>, Error> {
    let found = tokio::net::lookup_host((name, 0)).await.map_err(|error| {
        Error::failed(format!("cannot find the address of {name}: {error}"))
            .advise("check the name, or give --open this machine's public address")
    })?;
    let ips = found.filter_map(|it| address::outer_ip(&it.ip().to_string()).ok());
    Ok(ips.collect())
}

/// Serves the chain, and lets all peers join it.
async fn start_chain(
    context: &Context,
    mesh: &Mesh,
    opening: Option<&Opening>,
) -> Result<TestChain, Error> {
    let peers = mesh.peers();
    let address = match opening {
        Some(opening) => on_all_addresses(mesh, opening.port_of(peers.len())),
        None => (Ipv4Addr::LOCALHOST, 0).into(),
    };
    context.note("starting the chain…");
    let chain = TestChain::start(mesh.folder(), address).await?;
    for peer in peers {
        let of_peer = Context {
            dir: peer.dir.clone(),
            quiet: true,
            ..context.clone()
        };
        let url = chain.url("127.0.0.1");
        on_disk(&of_peer, move |context| test_tokens::enter(context, &url)).await?;
    }
    Ok(chain)
}

fn on_all_addresses(mesh: &Mesh, port: u16) -> SocketAddr {
    let mut listens = mesh.peers()[0].listens.iter();
    match listens.any(|it| it.starts_with("/ip6")) {
        true => (Ipv6Addr::UNSPECIFIED, port).into(),
        false => (Ipv4Addr::UNSPECIFIED, port).into(),
    }
}

/// Those who have pocketmesh can join without the downloads, so a failure stops nothing.
async fn start_downloads(context: &Context, mesh: &Mesh, opening: &Opening) -> Option<Downloads> {
    context.note("packing pocketmesh for newcomers…");
    // The port between is the chain's.
    let listen = on_all_addresses(mesh, opening.port_of(mesh.peers().len() + 1));
    let served = downloads::serve(mesh.folder(), listen).await;
    let warn = |error: &Error| {
        context.note(format!(
            "warning: this start has no line that installs pocketmesh: {}",
            error.message()
        ));
    };
    served.inspect_err(warn).ok()
}

/// Prints the peers, then reports each one that stops. Returns only on an error.
async fn watch(
    context: &Context,
    mesh: &mut Mesh,
    opening: Option<&Opening>,
    has_chain: bool,
) -> Outcome {
    let mut invitation = opening.map(|it| Invitation::new(it, mesh)).transpose()?;
    let mut chain = None;
    if has_chain {
        chain = Some(start_chain(context, mesh, opening).await?);
    }
    if let Some((invitation, opening)) = invitation.as_mut().zip(opening) {
        invitation.downloads = start_downloads(context, mesh, opening).await;
        invitation.chain = chain.as_ref().map(|it| it.url(&invitation.url_host()));
    }
    let wanted = NEIGHBOURS_ENOUGH.min(mesh.peers().len() - 1);
    match mesh.meet(wanted, MEET_WITHIN).await {
        Ok(took) => context.note(format!(
            "every peer is connected to at least {wanted} others after {}",
            quantity::span(took)
        )),
        Err(error) => context.note(format!("warning: {}", error.message())),
    }
    show(context, mesh, invitation.as_ref()).await?;
    loop {
        let (index, status) = mesh.next_end().await;
        context.note(format!("peer-{index} has stopped: {status}"));
    }
}

async fn show(
    context: &Context,
    mesh: &Mesh,
    invitation: Option<&Invitation>,
) -> Result<(), Error> {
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
        return output::json_line(&json!({
            "dir": mesh.folder(), "peers": peers.collect::<Vec<_>>(),
            "bootstrap": invitation.map(Invitation::addresses),
            "join": invitation.map(Invitation::line),
            "install": invitation.and_then(Invitation::install_line),
            "qr_code": invitation.map(Invitation::scanned),
        }));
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
    let next = match invitation {
        // The first peer is honest, and newcomers have its address.
        Some(invitation) => format!(
            "{}\nto run their jobs while their devices are off, at your cost:\n  pocketmesh \
             --data-dir {} custody --anybody",
            invitation.text()?,
            quoted(&mesh.peers()[0].dir.to_string_lossy())
        ),
        None => format!(
            "to aim any command at a peer, name its data folder:\n  pocketmesh --data-dir {dir} \
             status\n  pocketmesh --data-dir {dir} run PROG.wasm --range 0..100 -- '{{index}}'\n\
             with --open, other machines can join."
        ),
    };
    output::text(format!("{table}\n{next}\nCtrl-C stops all peers."))
}
