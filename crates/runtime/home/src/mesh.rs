//! The two files of a closed mesh: the pass with which this device has entered it, and on a device
//! of its founder the key of the mesh. specs/protocol/membership.md.
//!
//! The pass is written while no daemon runs, because it decides how the network starts.

use crate::{
    Home, KeyError, Seed, address,
    create::PORTS,
    layout::{self, read_pass},
};
use pocketmesh_io::{
    Words,
    atomic_file::{self, Access},
};
use pocketmesh_protocol::membership::Papers;
use pocketmesh_types::{Hash, PeerId};
use pocketmesh_wire::{
    Key, Signer,
    invitation::Ticket,
    membership::{Fact, Note, Pass, Statement},
};
use std::{
    fs::{self},
    io,
    path::{Path, PathBuf},
};

/// Why the files of a closed mesh cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MeshError {
    /// The daemon does not start, because without the file it might let anybody in.
    #[error(
        "cannot read {path} ({error}): copy it from a backup, or remove it and use `pocketmesh \
         join` with a new invitation",
        path = .0.display(),
        error = .1
    )]
    Unreadable(PathBuf, #[source] io::Error),
    #[error(
        "{} belongs to another closed mesh: run `pocketmesh mesh leave` first, give `join` the flag \
         --switch, or use another --data-dir",
        .0.display()
    )]
    OtherMesh(PathBuf),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("failed to write {path}: {error}", path = .0.display(), error = .1)]
    Io(PathBuf, #[source] io::Error),
}

/// How the device of a founder begins.
#[derive(Debug)]
pub struct Founder {
    pub owner: String,
    pub device: String,
    /// Whether the mesh is new, and its members give to each other.
    pub has_gifts: bool,
}

/// The pass in the data folder `dir`. `None` if that is in an open mesh, or does not exist.
pub fn pass_in(dir: &Path) -> Result<Option<Pass>, MeshError> {
    let path = layout::MESH_PASS.path(dir);
    match read_pass(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(MeshError::Unreadable(path, error)),
        Ok(pass) => Ok(Some(pass)),
    }
}

/// Fails if the data folder `dir` is in a closed mesh other than `wanted`.
pub fn require(dir: &Path, wanted: Option<PeerId>) -> Result<(), MeshError> {
    match pass_in(dir)? {
        Some(pass) if Some(pass.mesh) != wanted => Err(MeshError::OtherMesh(dir.into())),
        _ => Ok(()),
    }
}

/// Replaces the pass, or removes it.
pub fn set_pass(dir: &Path, pass: Option<&Pass>) -> Result<(), MeshError> {
    let path = layout::MESH_PASS.path(dir);
    let written = match pass {
        Some(pass) => atomic_file::replace(&path, &pass.encode(), Access::Owner),
        None => fs::remove_file(&path),
    };
    written.map_err(|error| MeshError::Io(path, error))
}

/// Writes the pass with which this device asks to enter.
pub fn enter(home: &Home, ticket: &Ticket, name: String) -> Result<(), MeshError> {
    let device = Key::from_seed(home.seed()?.bytes());
    set_pass(home.dir(), Some(&ticket.pass(&device, name)))
}

/// Writes the key of a mesh. This device becomes a member and a deputy, so that no other deputy can
/// remove it.
pub fn found(home: &Home, seed: &[u8; 32], names: Founder) -> Result<(), MeshError> {
    let key = Key::from_seed(seed);
    let mesh = key.peer();
    require(home.dir(), Some(mesh))?;
    let path = layout::MESH_KEY.path(home.dir());
    atomic_file::replace(&path, seed, Access::Owner).map_err(|error| MeshError::Io(path, error))?;
    let peer = home.seed()?.peer();
    let facts = [
        Fact::Office {
            peer,
            serial: pocketmesh_io::now().0,
            is_deputy: true,
        },
        Fact::Member {
            // It has no invitation, and the key of the mesh names none.
            ticket: mesh,
            peer,
            name: names.device,
            owner: names.owner,
        },
    ];
    let had_gifts = pass_in(home.dir())?.is_some_and(|earlier| {
        let mut statements = earlier.statements.iter();
        statements.any(|it| it.fact == Note::Gifts.fact())
    });
    let gifts = (names.has_gifts || had_gifts).then(|| Note::Gifts.fact());
    let facts = gifts.into_iter().chain(facts);
    let statements = Vec::from_iter(facts.map(|fact| Statement::sign(&mesh, fact, &key)));
    set_pass(home.dir(), Some(&Pass { mesh, statements }))
}

/// The port at which the members look for the founder with these words.
pub fn port_of(words: &Words) -> u16 {
    let [high, low, ..] = Hash::of_parts("pocketmesh mesh 1 port", &[&words.mesh_seed().0]).0;
    PORTS.start + u16::from_be_bytes([high, low]) % (PORTS.end - PORTS.start)
}

/// Whether new words would bring back the port of this device. An owner who has chosen an unusual
/// port knows it without them.
pub fn suits_port(home: &Home, words: &Words) -> bool {
    let port = home
        .config()
        .listen
        .first()
        .and_then(|it| address::port(it));
    port.is_none_or(|port| !PORTS.contains(&port) || port == port_of(words))
}

/// Takes back what [`found`] has written.
pub fn forget(dir: &Path) -> Result<(), MeshError> {
    set_pass(dir, None)?;
    let path = layout::MESH_KEY.path(dir);
    fs::remove_file(&path).map_err(|error| MeshError::Io(path, error))
}

/// What the protocol needs of these files.
pub fn papers(home: &Home, device: Key) -> Result<Papers, MeshError> {
    let path = layout::MESH_KEY.path(home.dir());
    let founder = path.exists().then(|| Seed::read(&path)).and_then(|read| {
        read.inspect_err(|error| tracing::warn!(%error, "this device cannot act as the founder"))
            .ok()
    });
    Ok(Papers {
        pass: pass_in(home.dir())?,
        device,
        founder: founder.map(|seed| Key::from_seed(seed.bytes())),
    })
}
