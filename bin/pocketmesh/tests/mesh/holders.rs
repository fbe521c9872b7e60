//! Who sends a large file to the worker of a job. specs/protocol/sources.md.

use crate::models::mesh::{CHAT, LARGE_BYTES, add_large};
use crate::program::assert_contains;
use crate::rig::Testnet;

const ASKER: usize = 1;
const HOLDER: usize = 2;

/// Chats with a model that is new to the mesh, after the holder has added it and run a command.
/// Returns the bytes that the asker has uploaded.
fn upload_after(mesh: &Testnet, seed: u64, command: &[&str]) -> u64 {
    let name = format!("m{seed}");
    add_large(mesh, ASKER, seed);
    add_large(mesh, HOLDER, seed);
    mesh.ok(HOLDER, command);
    let chat = mesh.ok(ASKER, &[&CHAT[..], &["-m", &name]].concat());
    let uploaded = mesh.jobs(ASKER)[0]["uploaded"].as_u64();
    if uploaded.is_some() {
        assert_contains(&String::from_utf8_lossy(&chat.stderr), "upload");
    }
    uploaded.unwrap_or(0)
}

#[test]
fn a_holder_spares_the_asker_its_upload_unless_the_file_is_private() {
    let mesh = Testnet::start(3);
    assert_eq!(upload_after(&mesh, 1, &["model", "list"]), 0);
    let too_dear = ["config", "set", "provide.price", "5000"];
    assert!(upload_after(&mesh, 2, &too_dear) < LARGE_BYTES);
    // The blob stays, like the file of any own job.
    assert!(upload_after(&mesh, 3, &["model", "rm", "m3"]) >= LARGE_BYTES);
    let private = ["config", "set", "jobs.fleet_only", "true"];
    assert!(upload_after(&mesh, 4, &private) >= LARGE_BYTES);
}
