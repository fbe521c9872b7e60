//! The steps that `join`, `mesh create` and `mesh recover` share: from a data folder that may not
//! exist to a daemon that is connected.

use super::members::is_alone;
use crate::cli::Device;
use crate::commands::daemon::Folder;
use futures::{FutureExt, future::select_ok};
use pocketmesh_api::mesh::{GET_MESH, Mesh};
use pocketmesh_api::{Connect, peer::CONNECT};
use pocketmesh_cli::background;
use pocketmesh_cli::{args::Daemon, context::Context, outcome::Error, ui::activity::Activity};
use pocketmesh_home::{Config, Home};
use pocketmesh_types::Exclusion;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const POLL: Duration = Duration::from_millis(500);

/// Whether a daemon belongs to a closed mesh, and to which network, is decided at its start.
pub fn require_no_daemon(context: &Context) -> Result<(), Error> {
    if !Home::is_in_use(&context.dir) {
        return Ok(());
    }
    Err(Error::usage(format!(
        "the mesh cannot change while the daemon runs: end it with `{} stop` first",
        context.program
    )))
}

/// Creates the peer if there is none, and saves the settings that the flags stand for.
pub async fn open(context: &Context, network: &str, device: &Device) -> Result<Folder, Error> {
    let mut folder = Folder::open(context, Some(network)).await?;
    if let Some(profile) = device.profile {
        folder.home.apply_profile(profile)?;
    }
    if device.private {
        folder.make_private(context)?;
    }
    Ok(folder)
}

/// What a device gives in a closed mesh that it has just entered, beyond the usual.
pub const TO_MEMBERS: &str = "members may send long tasks, and share any disk space that you offer.\n  \
    it may connect members with each other, even while it is private or paused.";

/// Says that a port of the router is opened, unless the owner has turned that off.
pub fn opens_port(config: &Config, is_closed: bool) -> Option<String> {
    let when = if is_closed {
        ""
    } else {
        "once it meets a peer on the internet, "
    };
    config
        .port_mapping
        .then(|| format!("{when}it asks your router to open a port, until the daemon stops."))
}

/// Call it once the person has read [`TO_MEMBERS`].
pub fn welcome_members(folder: &mut Folder) -> Result<(), Error> {
    Ok(folder
        .home
        .change_setting("provide.members", Some("true"))?)
}

/// Hands the folder to a daemon in the background, which remembers these addresses.
pub async fn start(context: &Context, folder: Folder, bootstrap: &[String]) -> Result<(), Error> {
    drop(folder);
    let args = Daemon {
        bootstrap: bootstrap.to_vec(),
        ..Daemon::default()
    };
    background::start(context, &args).await
}

/// How an attempt to reach the members has ended.
pub struct Arrival {
    pub mesh: Mesh,
    /// Why the last address was of no use. `None` if a member is connected.
    pub failure: Option<String>,
}

/// Waits until one of the addresses has answered, or all have failed.
pub async fn connect(context: &Context, addresses: &[String]) -> Result<Arrival, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("connecting to the mesh");
    let client = context.client();
    let requests = Vec::from_iter(addresses.iter().map(Connect::to));
    let mut failure: Option<String> = Some("this device knows no address of a member".into());
    if !requests.is_empty() {
        let dials = requests
            .iter()
            .map(|it| client.call(CONNECT, it).boxed_local());
        let first = activity.wait_for(select_ok(dials)).await;
        failure = first.err().map(|error| error.to_string());
    }
    let mut mesh = client.call(GET_MESH, ()).await?;
    // The daemon forgets a refusal when any peer lets it in, even one that was removed with it.
    mesh.exclusion = mesh.exclusion.or(failure.as_deref().and_then(refusal_in));
    // The daemon may have found a member by itself, on the local network.
    Ok(Arrival {
        failure: failure.filter(|_| is_alone(&mesh)),
        mesh,
    })
}

/// Waits until a member has dialled this device, or has turned it away.
pub async fn await_member(context: &Context, what: &'static str, time: Duration) -> Option<Mesh> {
    let find = async || {
        let mesh = context.client().call(GET_MESH, ()).await.ok();
        mesh.filter(|it| !is_alone(it) || it.exclusion.is_some())
    };
    wait_for(context, what, time, find).await
}

/// Why a member has turned this device away, if that is what a dial failed with.
fn refusal_in(failure: &str) -> Option<Exclusion> {
    let mut all = (0..=u8::MAX).filter_map(Exclusion::of_number);
    all.find(|exclusion| failure.contains(&exclusion.to_string()))
}

/// Asks until there is an answer, or the time is over.
pub async fn wait_for<T>(
    context: &Context,
    what: &'static str,
    time: Duration,
    find: impl AsyncFn() -> Option<T>,
) -> Option<T> {
    let activity = Activity::new(context, &[]);
    activity.show(what);
    let found = async {
        loop {
            match find().await {
                Some(found) => return found,
                None => sleep(POLL).await,
            }
        }
    };
    activity.wait_for(timeout(time, found)).await.ok()
}
