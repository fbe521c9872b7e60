//! No requester can occupy a whole mesh: its endless tasks are suspended while others wait.

use crate::program::typed;
use crate::rig::{Testnet, guest};
use crate::text::module;

/// A program whose tasks run until their time limit, which is longer than any test.
pub fn endless() -> Vec<u8> {
    let text =
        module(r#"(memory (export "memory") 1) (func (export "_start") (loop $more (br $more)))"#);
    wat::parse_str(text).expect("well-formed text")
}

#[test]
fn endless_tasks_of_a_stranger_do_not_block_a_mesh() {
    let net = Testnet::start(4);
    let program = net.dir().join("endless.wasm");
    std::fs::write(&program, endless()).expect("written");
    let program = program.display().to_string();
    let hostile = typed(
        "--replicas 1 --fuel 1000T --timeout 10m --range 0..1000 {}",
        &[&program],
    );
    let mut stranger = crate::rig::Killed(net.run(3, &hostile, &[]));
    // One task runs, and one waits behind it.
    let is_held =
        |peer: usize| net.json(peer, &["status"])["provide"]["running"].as_u64() >= Some(2);
    net.wait_until("the stranger holds every slot", || {
        [0, 1, 2].into_iter().all(is_held)
    });
    let out = net.dir().join("honest").display().to_string();
    let primes = guest("primes");
    let honest = ["--replicas", "2", "-o", &out, "--range", "0..20", &primes];
    let status = net
        .run(0, &honest, &["--", "{index}", "1000", "100"])
        .wait()
        .expect("it ends");
    assert!(status.success());
    let job = net.only_job(3);
    assert_eq!(
        (job["done"].as_u64(), job["finished"].is_u64()),
        (Some(0), false),
        "the stranger's tasks go on: {job}"
    );
    assert!(stranger.0.try_wait().expect("a child").is_none());
}
