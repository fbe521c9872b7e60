//! One story for each service. The chain's is among its own tests, because it needs a feature.

use crate::{
    pair::{Checked, Pair, eventually, require},
    program::{text_of, typed},
    rig::{Testnet, guest},
    scenes::{self, until_served},
};
use pocketmesh_models::made;
use std::fs;

/// A client uses a service. Both daemons restart, have lost nothing, and go on.
fn use_across_a_restart(service: &str) -> Checked {
    let pair = Pair::new()?;
    let scene = scenes::start(service, &pair)?;
    scene.fill(&pair)?;
    let before = eventually(|| scene.holdings(&pair))?;
    pair.restart()?;
    eventually(|| {
        let after = scene.holdings(&pair)?;
        require(after == before, format!("{before} has become {after}"))
    })?;
    until_served(&pair, &*scene)
}

#[test]
fn workers_count_primes_for_a_requester() {
    let mesh = Testnet::start(3);
    let job = "run {} --range 0..3 -- {index} 0 100 --text";
    let output = mesh.ok(0, &typed(job, &[&guest("primes")]));
    assert_eq!(String::from_utf8_lossy(&output.stdout), "25\n21\n16\n");
}

#[test]
fn a_model_gives_the_same_answer_at_a_worker_as_at_home() {
    let mesh = Testnet::start(2);
    let model = mesh.dir().join("llama.gguf");
    fs::write(&model, made::llama(1)).expect("written");
    mesh.ok(1, &["model", "add", &model.to_string_lossy()]);
    let at_worker = mesh.json(1, &["chat", "--mesh", "--max-tokens=8", "Hello"]);
    let at_home = mesh.json(1, &["chat", "--fleet-only", "--max-tokens=8", "Hello"]);
    assert_eq!(text_of(&at_worker["text"]), text_of(&at_home["text"]));
}

#[test]
fn a_keeper_returns_the_files_of_its_client() -> Checked {
    use_across_a_restart("storage")
}

#[test]
fn an_edge_serves_each_new_version_of_a_site() -> Checked {
    use_across_a_restart("sites")
}

#[test]
fn a_proxy_opens_through_the_exit_of_a_friend() -> Checked {
    use_across_a_restart("exit")
}

#[test]
fn a_holder_answers_studies_and_remembers_what_it_has_spent() -> Checked {
    use_across_a_restart("studies")
}

#[test]
fn a_peer_that_listens_nowhere_gets_a_place_at_a_relay() -> Checked {
    use_across_a_restart("relay")
}

#[test]
fn a_custodian_runs_the_jobs_of_a_member() -> Checked {
    use_across_a_restart("custody")
}
