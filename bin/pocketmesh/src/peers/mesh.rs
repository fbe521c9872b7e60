//! A mesh of real processes on this machine, for `testnet`, `demo` and `bench`.
//!
//! Each peer is this binary with a data folder of its own. All but the first know one address, that
//! of the first, and find the others by themselves.
//!
//! The children never outlive this process, however it ends: each watches a pipe that closes with
//! it.

mod books;
mod child;
mod opening;

pub use books::Books;
pub use child::{Child, NETWORK, peer_dir};
pub use opening::Opening;

use crate::cli::Cheats;
use child::{Role, Setup};
use futures::future::{join_all, try_join_all};
use pocketmesh_api::{Peer, peer::LIST_PEERS};
use pocketmesh_cli::{format::quantity, outcome::Error};
use pocketmesh_sandbox::sabotage::Sabotage;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

/// How often children and connections are checked.
const POLL: Duration = Duration::from_millis(100);
/// How many executions a sleeper does honestly: few enough that it starts to cheat in a small job.
const SLEEPER_HONEST_TASKS: u64 = 5;
/// The name of the colluders' clique.
const CLIQUE: &str = "testnet";

/// What to start.
#[derive(Debug)]
pub struct Plan {
    /// How each peer cheats; `None` for an honest one.
    roles: Vec<Option<Sabotage>>,
    dir: Option<PathBuf>,
    setup: Setup,
}

impl Plan {
    /// A plan for `peers` peers, of which the last ones cheat. `default` is the number of saboteurs
    /// if `cheats` gives none. The data folders are kept in `dir`; without it they are temporary.
    pub fn new(
        peers: u16,
        cheats: &Cheats,
        default: u16,
        dir: Option<PathBuf>,
    ) -> Result<Self, Error> {
        let special = cheats.sleepers.saturating_add(cheats.colluders);
        let saboteurs = cheats.saboteurs.unwrap_or(default.max(special));
        if special > saboteurs {
            let message = format!(
                "{special} sleepers and colluders are more than the {saboteurs} --saboteurs: \
                 raise --saboteurs"
            );
            return Err(Error::usage(message));
        }
        if saboteurs >= peers {
            return Err(Error::usage(
                "at least one peer must be honest: use fewer --saboteurs",
            ));
        }
        // The last saboteurs collude, those before them are sleepers, and the others always lie.
        let kind = |at: u16| match saboteurs - at {
            left if left <= cheats.colluders => Sabotage::Clique(CLIQUE.into()),
            left if left <= special => Sabotage::Sleeper(SLEEPER_HONEST_TASKS),
            _ => Sabotage::Wrong,
        };
        let honest = (saboteurs..peers).map(|_| None);
        Ok(Self {
            roles: honest
                .chain((0..saboteurs).map(|at| Some(kind(at))))
                .collect(),
            dir,
            setup: Setup::default(),
        })
    }

    /// Changes a setting of all peers, as `config set` does.
    pub fn with_setting(mut self, key: &'static str, value: impl ToString) -> Self {
        self.setup.settings.push((key, value.to_string()));
        self
    }

    /// Selects what all peers log, as `RUST_LOG` does.
    pub fn with_log(mut self, filter: &'static str) -> Self {
        self.setup.log_filter = Some(filter);
        self
    }

    /// Lets other machines join, if there is an opening.
    pub fn with_opening(mut self, opening: Option<Opening>) -> Self {
        self.setup.opening = opening;
        self
    }

    /// Lets all peers listen for QUIC as well as TCP.
    pub fn with_quic(mut self) -> Self {
        self.setup.has_quic = true;
        self
    }
}

/// A running mesh of child processes.
///
/// The first peers are honest, the last ones may cheat. [`stop`](Self::stop) ends the children in
/// order; if the mesh is dropped instead, they are killed.
#[derive(Debug)]
pub struct Mesh {
    // Dropped before the folder, so that the children end before it is removed.
    peers: Vec<Child>,
    folder: Folder,
}

#[derive(Debug)]
enum Folder {
    Given(PathBuf),
    Temporary(TempDir),
}

impl Folder {
    fn new(dir: Option<PathBuf>) -> Result<Self, Error> {
        match dir {
            Some(dir) => {
                let dir = std::path::absolute(&dir).unwrap_or(dir);
                fs::create_dir_all(&dir).map_err(|error| cannot_use(&dir, &error))?;
                Ok(Self::Given(dir))
            }
            None => {
                let made = tempfile::Builder::new().prefix("pocketmesh-").tempdir();
                made.map(Self::Temporary)
                    .map_err(|error| cannot_use(&std::env::temp_dir(), &error))
            }
        }
    }

    fn path(&self) -> &Path {
        match self {
            Self::Given(dir) => dir,
            Self::Temporary(dir) => dir.path(),
        }
    }
}

impl Mesh {
    /// Starts the first peer, then all others at once. Returns when all of them listen.
    pub async fn start(plan: Plan) -> Result<Self, Error> {
        let folder = Folder::new(plan.dir)?;
        let first = Child::start(folder.path(), 0, Role::default(), &plan.setup).await?;
        let others = plan
            .roles
            .into_iter()
            .enumerate()
            .skip(1)
            .map(|(index, sabotage)| {
                Child::start(
                    folder.path(),
                    index,
                    Role {
                        bootstrap: Some(first.address.clone()),
                        sabotage,
                    },
                    &plan.setup,
                )
            });
        let mut peers = try_join_all(others).await?;
        peers.insert(0, first);
        Ok(Self { peers, folder })
    }

    /// The peers. The first is the one whose address the others were given.
    pub fn peers(&self) -> &[Child] {
        &self.peers
    }

    /// The folder that holds the data folders.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Waits until every peer is connected to at least `wanted` others. Returns how long it took.
    pub async fn meet(&self, wanted: usize, within: Duration) -> Result<Duration, Error> {
        let start = Instant::now();
        loop {
            let clients = self.peers.iter().map(|peer| &peer.client);
            let counts = join_all(clients.map(|client| client.call(LIST_PEERS, ()))).await;
            let isolated = counts
                .iter()
                .filter(|peers| !peers.as_ref().is_ok_and(|peers| peers.len() >= wanted))
                .count();
            if isolated == 0 {
                return Ok(start.elapsed());
            }
            if start.elapsed() > within {
                let span = quantity::span(within);
                return Err(Error::failed(format!(
                    "after {span}, {isolated} peers are connected to fewer than {wanted} others"
                )));
            }
            sleep(POLL).await;
        }
    }

    /// The peers that each peer is connected to.
    pub async fn connections(&self) -> Result<Vec<Vec<Peer>>, Error> {
        let clients = self.peers.iter().map(|peer| &peer.client);
        Ok(try_join_all(clients.map(|client| client.call(LIST_PEERS, ()))).await?)
    }

    /// Waits until a running child ends; returns its index and exit status.
    pub async fn next_end(&mut self) -> (usize, ExitStatus) {
        loop {
            for (index, peer) in self.peers.iter_mut().enumerate() {
                if let Some(status) = peer.ended() {
                    return (index, status);
                }
            }
            sleep(POLL).await;
        }
    }

    /// Stops all children and waits for them. Removes the folder if it is temporary.
    pub async fn stop(mut self) {
        join_all(self.peers.iter_mut().map(Child::stop)).await;
    }
}

fn cannot_use(dir: &Path, error: &std::io::Error) -> Error {
    Error::failed(format!("cannot use the folder {}: {error}", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(peers: u16, saboteurs: Option<u16>, sleepers: u16, colluders: u16) -> Option<String> {
        let plan = Plan::new(
            peers,
            &Cheats {
                saboteurs,
                sleepers,
                colluders,
            },
            0,
            None,
        )
        .ok()?;
        let kinds = plan
            .roles
            .iter()
            .map(|role| role.as_ref().map_or("honest".into(), Sabotage::to_string));
        Some(kinds.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn sleepers_and_colluders_are_among_the_saboteurs() {
        assert_eq!(
            kinds(3, None, 0, 0).as_deref(),
            Some("honest honest honest")
        );
        assert_eq!(
            kinds(3, Some(2), 0, 0).as_deref(),
            Some("honest wrong wrong")
        );
        let mixed = "honest wrong sleeper:5 clique:testnet clique:testnet";
        assert_eq!(kinds(5, Some(4), 1, 2).as_deref(), Some(mixed));
        assert_eq!(
            kinds(4, None, 1, 2).as_deref(),
            Some("honest sleeper:5 clique:testnet clique:testnet")
        );
        assert_eq!(
            [kinds(3, Some(1), 1, 1), kinds(2, None, 1, 1)],
            [None, None]
        );
    }
}
