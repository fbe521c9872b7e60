//! The commands for models, on real processes and with made models. specs/protocol/models.md.

use crate::mesh::checks::{plant, write};
use crate::pair::{Checked, Pair};
use crate::program::assert_contains;
use crate::rig::Testnet;
use pocketmesh_models::embed::{self, Lines};
use pocketmesh_models::made;
use pocketmesh_nn::{bert::Bert, gguf::Gguf};
use pocketmesh_types::BlobId;
use serde_json::{Value, json};
use std::{fs, os::unix::fs::MetadataExt};

pub const LARGE_BYTES: u64 = 16 << 20;
pub const CHAT: [&str; 4] = ["chat", "--mesh", "--max-tokens=1", "Hello"];

/// Adds a language model of [`LARGE_BYTES`], whose name is `m` and the seed.
pub fn add_large(mesh: &Testnet, peer: usize, seed: u64) {
    let mut model = made::llama(seed);
    model.resize(LARGE_BYTES as usize, 0);
    mesh.ok(
        peer,
        &[
            "model",
            "add",
            &write(mesh, &format!("m{seed}.gguf"), model),
        ],
    );
}

/// The number of such models that a daemon holds in memory.
fn loaded(mesh: &Testnet, peer: usize) -> usize {
    let open = fs::read_dir(format!("/proc/{}/fd", mesh.pid(peer))).expect("its files");
    open.flatten()
        .filter_map(|file| fs::metadata(file.path()).ok())
        .filter(|file| file.nlink() == 0 && file.len() >> 20 == LARGE_BYTES >> 20)
        .count()
}

fn add(mesh: &Testnet, name: &str, model: &[u8]) {
    mesh.ok(1, &["model", "add", &write(mesh, name, model)]);
}

#[test]
fn vectors_are_right_in_spite_of_a_cheat() {
    let mesh = Testnet::start(4);
    let _cheat = plant(&mesh, 2, "wrong");
    let file = made::bert(1);
    add(&mesh, "bert.gguf", &file);
    let texts: String = (0..300).map(|number| format!("text {number}\n")).collect();
    let model = Bert::load(&Gguf::parse(&file).unwrap()).unwrap();
    let mut right = Vec::new();
    embed::run(&model, Lines::Plain, texts.as_bytes(), &mut right).unwrap();

    let texts = write(&mesh, "texts", texts);
    mesh.wait_until("the cheat is refuted", || {
        assert!(mesh.ok(1, &["embed", "--mesh", "-i", &texts]).stdout == right);
        let peers = mesh.json(1, &["reputation", "list"]);
        let mut peers = peers.as_array().unwrap().iter();
        peers.any(|peer| peer["refuted"] != 0)
    });
}

#[test]
fn texts_may_be_a_blob_of_another_peer() {
    let mesh = Testnet::start(2);
    add(&mesh, "bert.gguf", &made::bert(1));
    let texts = write(&mesh, "texts", "\u{feff}one\r\n\r\ntwo");
    let blob = BlobId::of(&fs::read(&texts).unwrap()).to_string();
    mesh.ok(0, &["blob", "add", &texts]);
    let right = mesh.ok(1, &["embed", "-i", &write(&mesh, "clean", "one\ntwo\n")]);
    assert!(mesh.ok(1, &["embed", "-i", &blob]).stdout == right.stdout);
}

#[test]
fn a_model_keeps_its_name_and_gives_one_answer_to_all_commands() {
    let mesh = Testnet::start(3);
    add(&mesh, "tiny-llama.gguf", &made::llama(1));
    mesh.kill(1);
    let _restarted = mesh.restart_beside(1, 0);
    let other = write(&mesh, "other.gguf", made::llama(2));
    mesh.fails(1, 2, &["model", "add", &other, "--name", "tiny-llama"]);

    let prompts = write(&mesh, "prompts", "{\"prompt\":\"Hello\"}\n{}\n");
    let folder = mesh.dir().join("out");
    let generate = ["generate", "-i", &prompts, "-o", folder.to_str().unwrap()];
    let private = ["--fleet-only", "--", "{\"max_tokens\":8}"];
    let said = mesh.fails(1, 3, &[&generate[..], &private].concat());
    assert!(said.contains("1 item failed"), "{said}");
    let answers = fs::read_to_string(folder.join("answers.jsonl")).unwrap();
    let answer: Value = answers.lines().next().unwrap().parse().unwrap();

    let chat = ["chat", "--mesh", "-m", "llama", "--max-tokens=8", "Hello"];
    let chat = mesh.json(1, &chat);
    assert_eq!(chat["text"], answer["text"]);
    assert!(chat["checked"]["receipts"].is_string(), "{chat}");

    mesh.ok(1, &["model", "rm", "tiny-llama"]);
    assert!(mesh.fails(1, 2, &["chat", "Hello"]).contains("no model"));
}

#[test]
fn a_stranger_fills_the_longest_context_and_no_more() {
    let mesh = Testnet::start(2);
    add(&mesh, "thinker.gguf", &made::thinker(1));
    let prompts = |tokens| {
        let request = json!({"prompt": " la".repeat(tokens), "chat": false});
        write(&mesh, "prompts", request.to_string())
    };
    let stdout = mesh
        .ok(1, &["generate", "--mesh", "-i", &prompts(32_760)])
        .stdout;
    let stdout = String::from_utf8(stdout).unwrap();
    assert!(
        stdout.contains(r#""prompt_tokens":32760,"completion_tokens":8"#),
        "{stdout}"
    );
    let said = mesh.fails(1, 3, &["generate", "-i", &prompts(32_769)]);
    assert!(said.contains("32768") && said.contains("32769"), "{said}");
}

#[test]
fn stopping_or_removing_a_model_frees_its_memory() {
    let mesh = Testnet::start(2);
    add_large(&mesh, 1, 1);
    for (peer, command) in [
        (0, &["model", "stop"][..]),
        (1, &["model", "stop", "m1"]),
        (1, &["model", "rm", "m1"]),
    ] {
        mesh.ok(1, &CHAT);
        assert!(loaded(&mesh, peer) > 0);
        mesh.ok(peer, command);
        mesh.wait_until("the memory is free", || loaded(&mesh, peer) == 0);
    }
}

#[test]
fn a_chat_that_all_peers_refuse_names_each_reason_and_a_remedy_that_works() {
    let mesh = Testnet::start(3);
    add(&mesh, "llama.gguf", &made::llama(1));
    mesh.ok(0, &["config", "set", "provide.max_task_time", "1m"]);
    mesh.ok(2, &["config", "set", "provide.price", "5000"]);
    let said = mesh.fails(1, 1, &CHAT);
    assert_contains(&said, "provide.max_task_time");
    assert_contains(&said, "--max-price");
    assert!(!said.contains("--timeout"), "{said}");

    mesh.ok(1, &[&CHAT[..], &["--max-price=5000"]].concat());
    mesh.ok(0, &["config", "set", "provide.max_task_time", "10m"]);
    mesh.ok(1, &CHAT);
}

#[test]
fn sharing_again_keeps_the_audience_and_removing_the_model_ends_the_share() -> Checked {
    let _turn = Testnet::turn();
    let Pair { provider, client } = &Pair::new()?;
    provider.place.file("tiny.gguf", made::bert(1));
    provider.ok("model add tiny.gguf")?;
    let first = provider.json(&format!("model share tiny --with {}", client.id))?;
    let second = provider.json("model share tiny --price 7")?;
    assert_eq!(second[0]["audience"], first[0]["audience"]);
    let third = provider.json("model share tiny --fleet")?;
    assert_eq!(third[0]["audience"], "your fleet");
    assert_eq!(third[0]["price"], 7);
    provider.ok("model rm tiny")?;
    assert_eq!(provider.json("model share")?, json!([]));
    Ok(())
}
