//! Hands pocketmesh out to a testnet's newcomers. The first peer publishes it as a site and is its
//! edge, as the founder of a closed mesh does for `invite --install`.

use super::packages::{self, Offered};
use crate::{peers::mesh::peer_dir, services, system::itself};
use pocketmesh_cli::outcome::Error;
use pocketmesh_home::Home;
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::code_files::CodeFiles;
use serde_json::Value;
use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Stdio,
};

/// In the testnet's folder: where the host puts tar files.
const GIVEN: &str = "packages";
/// What is published. All other files in it are removed, and `--dir` may name a folder that is in
/// use, so this must be a name that nobody else gives.
const SERVED: &str = "peer-0.downloads";

/// The site with the packages.
#[derive(Debug)]
pub struct Downloads {
    pub port: u16,
    pub site: String,
    /// That of the installer.
    pub sha256: String,
    /// Where the host has to put the package for phones, if it is missing.
    pub missing: Option<PathBuf>,
}

/// Switches off the edge of an earlier start. This start may need its port, or may not be open.
pub fn close(folder: &Path) -> Result<(), Error> {
    let peer = peer_dir(folder, 0);
    if folder.join(SERVED).exists() && Home::is_initialised(&peer) {
        Home::open(&peer)?.change_setting("edge.listen", None)?;
    }
    Ok(())
}

/// `folder` is that of a testnet whose peers run.
pub async fn serve(folder: &Path, listen: SocketAddr) -> Result<Downloads, Error> {
    services::require("site")?;
    let peer = &peer_dir(folder, 0);
    let (given, served) = (folder.join(GIVEN), folder.join(SERVED));
    for folder in [&given, &served] {
        fs::create_dir_all(folder).map_err(Error::failed)?;
    }
    // First, so that a port in use costs no packing. With no port for each site, one is enough.
    ask(peer, &["config", "set", "edge.site_ports", "[]"]).await?;
    let address = listen.to_string();
    ask(peer, &["edge", "enable", "--yes", "--listen", &address]).await?;

    let wanted = given.join(packages::static_package(packages::PHONES));
    let site = served.to_string_lossy().into_owned();
    let code = CodeFiles::new(Some(Home::open(peer)?.with_shared_cache().cache()));
    let packing = spawn_blocking(move || {
        packages::prepare(&given, &std::env::current_exe()?, &code, &served)
    });
    let packed = packing.await.map_err(Error::failed)?;
    let Offered { sha256, has_phones } = packed.map_err(Error::failed)?;

    let publish = ["site", "publish", &site, "--as", "software", "--yes"];
    let published: Value =
        serde_json::from_slice(&ask(peer, &publish).await?).map_err(Error::failed)?;
    let name = published["name"].as_str();
    Ok(Downloads {
        port: listen.port(),
        site: name
            .ok_or_else(|| Error::failed("the site has no name"))?
            .into(),
        sha256,
        missing: (!has_phones).then_some(wanted),
    })
}

/// Runs a command at the peer, and returns its JSON.
async fn ask(peer: &Path, words: &[&str]) -> Result<Vec<u8>, Error> {
    let mut command = itself::command(peer).map_err(Error::failed)?;
    command.arg("--json").args(words).stdin(Stdio::null());
    let ended = command.output().await.map_err(Error::failed)?;
    if ended.status.success() {
        return Ok(ended.stdout);
    }
    let said = String::from_utf8_lossy(&ended.stderr);
    let why = said.lines().find_map(|it| it.strip_prefix("error: "));
    let command = words[..2].join(" ");
    let why = why.unwrap_or("it has ended early");
    Err(Error::failed(format!("`{command}` at peer-0: {why}")))
}
