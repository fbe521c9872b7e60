//! A device with `provide.private`: it serves its fleet, and nobody else.

use crate::program::{Place, text_of, typed};
use crate::rig::Testnet;

/// Its outputs are so long that they travel as blobs.
const JOB: &str = "run builtin:textgen --range 0..4 --detach -- {index}";

fn private_pair() -> Testnet {
    let net = Testnet::start(2);
    for peer in 0..2 {
        net.ok(peer, &["config", "set", "provide.private", "true"]);
    }
    net
}

fn has_worked(net: &Testnet) -> bool {
    net.json(1, &["status"])["work"]["executed"]
        .as_u64()
        .expect("a number")
        > 0
}

#[test]
fn a_stranger_gets_nothing_until_the_owner_says_so() {
    let net = private_pair();
    let file = net.dir().join("file");
    std::fs::write(&file, "only for the fleet").expect("written");
    let blob = text_of(&net.json(1, &["blob", "add", &file.display().to_string()])[0]["id"]);
    let holder = text_of(&net.json(1, &["id"])["peer"]);
    let get = ["blob", "get", &blob, "--from", &holder];
    net.fails(0, 2, &get);

    let job = text_of(&net.json(0, &typed(JOB, &[]))["id"]);
    let explained = net.json(0, &["job", "explain", &job]).to_string();
    assert!(explained.contains("denied"), "{explained}");
    assert!(!has_worked(&net));

    net.ok(1, &["config", "set", "provide.private", "false"]);
    assert_eq!(net.wait_for_end(0)["state"], "complete");
    assert!(has_worked(&net));
    net.ok(0, &get);
}

#[test]
fn private_devices_work_for_each_other_in_a_fleet() {
    let net = private_pair();
    let code = text_of(&net.json(0, &["fleet", "invite"])["code"]);
    net.ok(1, &["fleet", "join", &code]);
    net.ok(0, &typed(JOB, &[]));
    assert_eq!(net.wait_for_end(0)["state"], "complete");
    assert!(has_worked(&net));
    let sent = &net.json(0, &["blob", "ls"])["sent"];
    assert_eq!(sent[0]["bytes"], 0, "the worker has the program built in");
}

#[test]
fn a_keeper_is_warned_of_each_setting_that_ends_the_backups_of_others() {
    let place = Place::new();
    place.ok(&["init"]);
    let friend = pocketmesh_types::PeerId([1; 32]).to_string();
    for (line, warns) in [
        ("config set provide.private true", false),
        ("keep space 1GiB", true),
        ("config set provide.private false", false),
        ("config set provide.private true", true),
        ("config unset provide.private", false),
        ("allow add {}", true),
        ("allow rm {}", false),
    ] {
        let ended = place.run(&typed(line, &[&friend]));
        assert_eq!(ended.code, 0, "{ended:?}");
        assert_eq!(
            ended.stderr.contains("must move"),
            warns,
            "{line}: {ended:?}"
        );
    }
}
