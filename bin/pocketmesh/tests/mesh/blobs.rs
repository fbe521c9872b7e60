//! `blob`: files travel between peers by their hash alone.

use crate::program::{list, text_of, typed};
use crate::rig::{Testnet, guest};
use std::fs;

/// Incompressible bytes.
fn noise(len: usize) -> Vec<u8> {
    let mut state = 7_u64;
    let mut word = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    (0..len.div_ceil(8))
        .flat_map(|_| word())
        .take(len)
        .collect()
}

/// The sum of the bytes in a list of transfers.
fn bytes_of(transfers: &serde_json::Value) -> u64 {
    let transfers = list(transfers).iter();
    transfers.filter_map(|one| one["bytes"].as_u64()).sum()
}

#[test]
fn a_blob_is_found_by_its_hash_and_outlives_its_first_peer() {
    let mesh = Testnet::start(3);
    let source = mesh.dir().join("source");
    let bytes = noise(3_000_000);
    fs::write(&source, &bytes).expect("a file");
    let added = mesh.json(0, &["blob", "add", source.to_str().expect("UTF-8")]);
    let id = added[0]["id"].as_str().expect("a hash").to_owned();
    assert_eq!(added[0]["len"].as_u64(), Some(3_000_000));
    assert_eq!(added[0]["kept"].as_bool(), Some(true));

    let get = |peer: usize| {
        let target = mesh.dir().join(format!("got-{peer}"));
        let line = "blob get {} --output {}";
        let got = mesh.json(peer, &typed(line, &[&id, target.to_str().expect("UTF-8")]));
        assert!(
            fs::read(target).expect("written") == bytes,
            "peer {peer} got other bytes"
        );
        got
    };
    let got = get(1);
    let sent = bytes_of(&got["from"]);
    assert!(sent >= 3_000_000, "{got}");
    assert!(got["liars"].as_array().is_some_and(Vec::is_empty), "{got}");
    let given = mesh.json(0, &["blob", "ls"])["sent"].clone();
    assert!(given[0]["bytes"].as_u64() >= Some(3_000_000), "{given}");

    // Every peer that fetched the blob now provides it, so the first one is no longer needed.
    let from = text_of(&mesh.json(1, &["status"])["peer"]);
    mesh.kill(0);
    let got = get(2);
    assert_eq!(
        got["from"][0]["peer"].as_str(),
        Some(from.as_str()),
        "{got}"
    );

    // `gc` removes only blobs that nobody keeps.
    assert_eq!(
        mesh.json(2, &["blob", "pin", &id])["kept"].as_bool(),
        Some(true)
    );
    assert_eq!(
        mesh.json(2, &["blob", "gc", "--check"])["blobs"].as_u64(),
        Some(0)
    );
    mesh.json(2, &["blob", "unpin", &id]);
    let collected = mesh.json(2, &["blob", "gc"]);
    assert!(
        collected["blobs"].as_u64() == Some(1) && collected["bytes"].as_u64() >= Some(3_000_000),
        "{collected}"
    );
}

/// Adds a custom section of `ballast` bytes to a program.
fn heavy(program: &[u8], ballast: usize) -> Vec<u8> {
    let content = [&[4][..], b"heap", &noise(ballast)].concat();
    let mut section = vec![0];
    let mut rest = content.len();
    while rest >= 0x80 {
        section.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    section.push(rest as u8);
    [program, &section, &content].concat()
}

#[test]
fn a_requester_sends_its_program_about_once_for_any_number_of_workers() {
    const PROGRAM_BYTES: u64 = 20 << 20;
    let mesh = Testnet::start(9);
    let program = mesh.dir().join("heavy.wasm");
    let primes = fs::read(guest("primes")).expect("a guest");
    fs::write(&program, heavy(&primes, PROGRAM_BYTES as usize)).expect("a file");
    let out = mesh.dir().join("out");
    let args = [
        "run",
        program.to_str().expect("UTF-8"),
        "--range",
        "0..160",
        "--replicas",
        "2",
        "-o",
    ];
    mesh.json(
        0,
        &[&args[..], &[out.to_str().expect("UTF-8"), "--", "{index}"]].concat(),
    );
    let given = mesh.json(0, &["blob", "ls"])["sent"].clone();
    let sent = bytes_of(&given);
    let copies = sent as f64 / PROGRAM_BYTES as f64;
    let has_it = |peer: usize| {
        let held = mesh.json(peer, &["blob", "ls"])["blobs"].clone();
        held.as_array().is_some_and(|blobs| {
            blobs
                .iter()
                .any(|blob| blob["held"].as_u64() >= Some(PROGRAM_BYTES))
        })
    };
    let workers = (1..9).filter(|&peer| has_it(peer)).count();
    println!("{copies:.2} copies of the program sent for {workers} workers: {given}");
    // Two thirds of eight bids win.
    assert!(workers >= 6, "{copies:.2} copies for {workers} workers");
    assert!(copies <= 1.5, "{copies:.2} copies for {workers} workers");
}

#[test]
fn a_blob_goes_through_links_and_leaves_nothing_else() {
    let mesh = Testnet::start(2);
    let root = tempfile::tempdir().expect("a folder");
    let path = |name| root.path().join(name).display().to_string();
    fs::write(path("file"), "blob").expect("written");
    let added = mesh.json(0, &["blob", "add", &path("file")]);
    let id = added[0]["id"].as_str().expect("a hash");
    fs::write(path("file"), "newer and longer").expect("written");
    std::os::unix::fs::symlink("file", path("link")).expect("linked");
    for target in ["link", "new", "/dev/null"] {
        mesh.ok(0, &["blob", "get", id, "-o", &path(target)]);
    }
    assert_eq!(fs::read(path("file")).expect("read"), b"blob");
    assert!(root.path().join("link").is_symlink());
    assert_eq!(fs::read_dir(root.path()).expect("listed").count(), 3);
}

#[test]
fn hundreds_of_small_files_go_to_workers_and_come_back() {
    let mesh = Testnet::start(3);
    let folder = mesh.dir().join("in");
    let out = mesh.dir().join("out");
    fs::create_dir(&folder).unwrap();
    // More than one batch, with an empty file and one that is too large for a batch.
    let text = |number: usize| "word\n".repeat(if number == 7 { 60_000 } else { number });
    for number in 0..300 {
        fs::write(folder.join(number.to_string()), text(number)).unwrap();
    }
    let paths = String::from_iter((0..300).map(|number| format!(" /in/{number}")));
    let line = format!("run builtin:filecopy --yes -i {{}} -o {{}} --{paths}");
    let input = format!("{}:", folder.display());
    mesh.ok(0, &typed(&line, &[&input, out.to_str().unwrap()]));
    for number in 0..300 {
        let copy = fs::read_to_string(out.join(format!("tasks/0/{number}"))).unwrap();
        assert!(copy == text(number).to_uppercase(), "{number}");
    }
}
