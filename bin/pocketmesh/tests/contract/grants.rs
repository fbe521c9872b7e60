//! `grants` lists what each service permits, and `grants revoke` ends each.

use crate::{
    pair::{Checked, Pair, eventually},
    program::{list, text_of},
    scenes::Switch,
};
use serde_json::Value;

/// Copies every `grants revoke` line, and asserts that exactly its grant is gone. `expected` has the
/// start of the command behind each, in the order of the list. `run` returns the output of a
/// command line.
#[track_caller]
pub fn revoke_all(run: impl Fn(&str) -> String, expected: &[&str]) {
    let listed = || {
        let grants: Value = serde_json::from_str(&run("--json grants")).expect("JSON");
        Vec::from_iter(list(&grants).iter().map(|it| text_of(&it["revoke"])))
    };
    let mut commands = listed();
    let page = run("grants");
    assert_eq!(commands.len(), expected.len(), "{page}");
    for (command, start) in commands.iter().zip(expected) {
        assert!(command.starts_with(start), "{start} in {page}");
        // The page has a member's name in place of its id.
        let (words, _) = command.split_once("12D3").unwrap_or((command, ""));
        assert!(page.contains(words), "{command} in {page}");
    }
    let lines = page
        .lines()
        .filter_map(|it| it.split_once(" grants revoke "));
    let mut labels = Vec::from_iter(lines.filter_map(|(_, rest)| rest.split(' ').next()));
    while let Some(command) = commands.pop() {
        run(&format!("grants revoke {}", labels.pop().expect("a line")));
        assert_eq!(listed(), commands, "after `{command}`");
    }
}

/// A grant for one device has to be a row of the table, or else no removal would end it.
fn assert_in_table(grants: &str) {
    // These bind a key together with other terms. `Service::on_removed`, or the fleet, ends them.
    let others = [
        "fleet leave",
        "storage custodian",
        "study leave",
        "model rm",
    ];
    let grants: Value = serde_json::from_str(grants).expect("JSON");
    for grant in list(&grants).iter().filter(|it| !it["peer"].is_null()) {
        let is_known = others
            .iter()
            .any(|it| text_of(&grant["revoke"]).starts_with(it));
        assert!(grant["is_in_table"] == true || is_known, "{grant}");
    }
}

/// The pair uses all services. This adds the grants that their scenes lack.
pub fn are_listed_and_revocable(pair: &Pair) -> Checked {
    let Pair { provider, client } = pair;
    provider.ok("exit allow example.org")?;
    provider.ok("exit expose ssh 22")?;
    provider.ok(&format!("support {} --share 10", client.id))?;
    client.ok(&format!("proxy --keep --port 0 --via {}", provider.id))?;
    eventually(|| client.ok("storage custodian nas"))?;
    for device in pair.devices() {
        assert_in_table(&device.ok("--json grants")?);
    }
    revoke_all(
        |line| client.ok(line).expect("it succeeds"),
        &[
            "config set provide.enabled",
            "config set provide.private",
            "fleet leave",
            "storage custodian self",
            "storage s3 --off",
            "proxy stop",
            "config set provide.relay",
            "model rm tiny",
        ],
    );
    // The client has just left the fleet.
    eventually(|| Switch::Membership.turn_on(pair))?;
    revoke_all(
        |line| provider.ok(line).expect("it succeeds"),
        &[
            "config set provide.enabled",
            "config set provide.private",
            "support",
            "fleet remove",
            "keep leave",
            "keep allow",
            "edge disable",
            "edge deny",
            "exit disable",
            "exit deny 12D3",
            "exit deny example.org",
            "exit expose ssh",
            "study leave",
            "config set provide.relay",
            "model unshare tiny",
        ],
    );
    Ok(())
}
