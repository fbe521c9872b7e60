//! `deny add` keeps jobs from a peer. specs/protocol/admission.md.

use crate::program::{assert_contains, text_of, typed};
use crate::rig::{Testnet, guest};

const WORKER: usize = 0;
const REQUESTER: usize = 1;

#[test]
fn a_denied_peer_is_not_hired_and_the_job_says_why() {
    let mesh = Testnet::start(2);
    let worker = text_of(&mesh.json(WORKER, &["id"])["peer"]);
    let said = mesh.ok(REQUESTER, &["deny", "add", &worker]).stderr;
    assert_contains(&String::from_utf8_lossy(&said), "neither serves nor hires");

    let input = mesh.dir().join("input").display().to_string();
    std::fs::write(&input, "for members only\n").expect("written");
    let program = guest("wordcount");
    let run = typed("run {} -i {} --replicas 1 --detach", &[&program, &input]);
    let job = text_of(&mesh.json(REQUESTER, &run)["id"]);
    let explanation = mesh.json(REQUESTER, &["job", "explain", &job]);
    assert_eq!(explanation["waits_for"]["code"], "denied_here");
    assert_eq!(explanation["neighbours"][0]["code"], "denied_here");
    let status = mesh.json(WORKER, &["status"]);
    assert_eq!(status["offers"]["heard"], 0);
    assert_eq!(status["work"]["executed"], 0);

    mesh.ok(REQUESTER, &["deny", "rm", &worker]);
    assert_eq!(mesh.wait_for_end(REQUESTER)["state"], "complete");
}
