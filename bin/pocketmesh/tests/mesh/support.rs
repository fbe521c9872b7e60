//! `support` gives a project work without debt, and both sides see the gift.
//! specs/protocol/support.md.

use crate::program::{assert_contains, text_of, typed};
use crate::rig::Testnet;
use serde_json::json;

const VOLUNTEER: usize = 0;
const PROJECT: usize = 1;

#[test]
fn a_project_owes_nothing_and_sees_who_gave_what() {
    let mesh = Testnet::start(2);
    let [volunteer, project] =
        [VOLUNTEER, PROJECT].map(|peer| text_of(&mesh.json(peer, &["id"])["peer"]));
    let text =
        |peer, args: &[&str]| String::from_utf8_lossy(&mesh.ok(peer, args).stdout).into_owned();
    // Each of these two would keep the project out.
    mesh.ok(VOLUNTEER, &["config", "set", "provide.unpaid", "none"]);
    mesh.ok(VOLUNTEER, &["config", "set", "provide.price", "1000000"]);
    let give = typed("support {} --share 70 --long-tasks", &[&project]);
    let listed = json!([{ "project": project, "share": 70, "long_tasks": true }]);
    assert_eq!(mesh.json(VOLUNTEER, &give)["projects"], listed);
    let own = typed("support {} --share 10", &[&volunteer]);
    assert_contains(&mesh.fails(VOLUNTEER, 2, &own), "that is this device");

    let job = "run builtin:primes --replicas 1 --timeout 1h --range 0..20 -- {index} 1000 10";
    mesh.ok(PROJECT, &typed(job, &[]));
    mesh.wait_until("all work is given back in both books", || {
        let given = &mesh.json(VOLUNTEER, &["earnings"])["gifts"]["given"][0];
        let received = &mesh.json(PROJECT, &["support"])["gifts"]["received"][0];
        let account = &mesh.json(PROJECT, &["wallet", "balance"])["accounts"][0];
        given["core_hours"].as_f64() > Some(0.0)
            && given["core_hours"] == received["core_hours"]
            && received["amount"] == account["done_for_us"]
    });
    assert_eq!(mesh.json(VOLUNTEER, &["earnings"])["credit"], "0");
    assert_eq!(
        mesh.json(PROJECT, &["wallet", "balance"])["owed_by_us"],
        "0"
    );
    for (peer, command, heading, other) in [
        (VOLUNTEER, "earnings", "GIVEN TO", &project),
        (PROJECT, "support", "GIVEN BY", &volunteer),
    ] {
        let page = text(peer, &[command]);
        assert_contains(&page, heading);
        assert_contains(&page, other);
        assert_contains(&text(peer, &["wallet", "history"]), "gift");
        mesh.ok(peer, &["ledger", "audit"]);
    }

    let ended = mesh.json(VOLUNTEER, &typed("support {} --share 0", &[&project]));
    assert_eq!(ended["projects"], json!([]));
    assert_eq!(ended["gifts"]["given"][0]["peer"], project);
    for (key, value) in [("provide.unpaid", "idle"), ("provide.price", "100")] {
        mesh.ok(VOLUNTEER, &["config", "set", key, value]);
    }
    let job = "run builtin:primes --replicas 1 --range 0..20 -- {index} 1000 10";
    mesh.ok(PROJECT, &typed(job, &[]));
    mesh.wait_until("work is owed again", || {
        mesh.json(VOLUNTEER, &["earnings"])["credit"] != "0"
    });
    let page = text(VOLUNTEER, &["earnings"]);
    assert_contains(&page, "that peers owe you and can repay");
}
