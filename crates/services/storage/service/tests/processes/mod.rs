//! Files at real keepers. specs/protocol/storage.md.

mod attempts;
mod backups;
mod databases;
mod denial;
mod evidence;
mod files;
mod history;
mod in_use;
mod keepers;
mod kills;
mod last_snapshot;
mod released;
mod safety;
mod sharing;
mod snapshots;
mod writers;

use crate::{
    program::{list, text_of},
    rig::{Testnet, assert_succeeded},
};
use pocketmesh_api::Client;
use pocketmesh_home::Home;
use pocketmesh_storage_api::storage::PutStored;
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Command, Output},
};
use walkdir::WalkDir;

const OWNER: usize = 0;

/// A mesh in which peer 0 has a storage, the last one has nothing, and all others keep.
struct Scene {
    mesh: Testnet,
    ids: Vec<String>,
    newcomer: usize,
}

impl Scene {
    fn new(keepers: usize) -> Self {
        let mesh = Testnet::start(keepers + 2);
        let ids = (0..keepers + 2)
            .map(|peer| text_of(&mesh.json(peer, &["id"])["peer"]))
            .collect();
        let scene = Self {
            mesh,
            ids,
            newcomer: keepers + 1,
        };
        (1..=keepers).for_each(|peer| drop(scene.ok(peer, "keep space 4GiB")));
        scene.write("words", scene.ok(OWNER, "storage init").as_bytes());
        scene.wait_until_whole(OWNER);
        scene
    }

    fn path(&self, name: &str) -> PathBuf {
        self.mesh.dir().join(name)
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::create_dir_all(self.path(name).parent().expect("a folder")).expect("made");
        fs::write(self.path(name), bytes).expect("written");
    }

    fn command(&self, peer: usize, line: &str) -> Command {
        let mut command = self.mesh.command(peer, &Vec::from_iter(line.split(' ')));
        command.current_dir(self.mesh.dir());
        if line.contains("recover") {
            command.stdin(File::open(self.path("words")).expect("the words"));
        }
        command
    }

    fn client(&self, peer: usize) -> Client {
        let home = self.mesh.home(peer);
        Client::new(Home::socket_of(&home), home)
    }

    /// The request with which `storage put` would store a file.
    fn put_request(&self, name: &str) -> PutStored {
        let about = fs::metadata(self.path(name)).expect("a file");
        PutStored {
            path: format!("/{name}"),
            len: about.len(),
            mode: Some(about.mode()),
            modified: Some(format!("{}:{}", about.mtime(), about.mtime_nsec())),
            ..PutStored::default()
        }
    }

    fn run(&self, peer: usize, line: &str) -> Output {
        self.command(peer, line).output().expect("it runs")
    }

    #[track_caller]
    fn ok(&self, peer: usize, line: &str) -> String {
        let output = self.run(peer, line);
        assert_succeeded(&output);
        String::from_utf8_lossy(&output.stdout).into()
    }

    #[track_caller]
    fn json(&self, peer: usize, line: &str) -> Value {
        serde_json::from_str(&self.ok(peer, &format!("--json {line}"))).expect("JSON")
    }

    #[track_caller]
    fn fails(&self, peer: usize, line: &str, code: i32, words: &str) {
        let output = self.run(peer, line);
        let said =
            String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.code() == Some(code) && said.contains(words),
            "{}: {said}",
            output.status
        );
    }

    fn locker(&self, peer: usize) -> Value {
        let status = self.json(peer, "storage status");
        list(&status["in_custody"])
            .first()
            .unwrap_or(&status["own"])
            .clone()
    }

    fn keepers(&self, peer: usize) -> Vec<usize> {
        let number = |it: &Value| self.ids.iter().position(|id| it["peer"] == *id);
        list(&self.locker(peer)["keepers"])
            .iter()
            .filter_map(number)
            .collect()
    }

    /// Until each place has one keeper, which has all its shards.
    fn wait_until_whole(&self, peer: usize) {
        self.mesh.wait_until("all keepers are whole", || {
            let locker = self.locker(peer);
            let keepers = list(&locker["keepers"]);
            locker["health"]["places"] == keepers.len()
                && keepers.iter().all(|it| it["state"] == "whole")
        });
    }

    /// The blocks at a keeper that are too long for commits.
    fn shards(&self, peer: usize) -> Vec<PathBuf> {
        let files = WalkDir::new(self.mesh.home(peer).join("storage/kept"))
            .into_iter()
            .flatten();
        files
            .filter(|it| it.metadata().is_ok_and(|it| it.len() > 20_000))
            .map(|it| it.into_path())
            .collect()
    }

    /// Asserts that a peer gets a stored folder exactly as it is here.
    #[track_caller]
    fn assert_has(&self, peer: usize, folder: &str) {
        let above = tempfile::tempdir_in(self.mesh.dir()).expect("a folder");
        let target = above.path().join("new");
        self.ok(peer, &format!("storage get {folder} {}", target.display()));
        assert_eq!(tree(&target), tree(&self.path(folder)));
    }
}

/// The mode, time, and target or hash of everything in a folder.
fn tree(root: &Path) -> BTreeMap<PathBuf, String> {
    let describe = |entry: walkdir::DirEntry| {
        let about = entry.path().symlink_metadata().expect("it is there");
        let hash = about
            .is_file()
            .then(|| blake3::hash(&fs::read(entry.path()).expect("read")));
        let target = fs::read_link(entry.path()).ok();
        let line = format!(
            "{:o} {}.{} {hash:?} {target:?}",
            about.mode(),
            about.mtime(),
            about.mtime_nsec()
        );
        (
            entry.path().strip_prefix(root).expect("inside").to_owned(),
            line,
        )
    };
    WalkDir::new(root)
        .into_iter()
        .flatten()
        .map(describe)
        .collect()
}

fn noise(seed: usize, len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    blake3::Hasher::new()
        .update(&seed.to_le_bytes())
        .finalize_xof()
        .fill(&mut bytes);
    bytes
}
