//! `config` and `key`.

use crate::lone::LoneDaemon;
use crate::program::Place;
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[test]
fn an_invalid_change_leaves_the_file_as_it_was() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    let read = || fs::read_to_string(place.home().join("config.toml")).unwrap();
    let before = read();
    for [key, value, advice] in [
        ["kernels", "2", "config list"],
        ["cores", "2", "`jobs.cores` or `provide.cores`"],
        ["provide.cores", "0", "use 1 to 1024"],
        ["provide.cores", "1\nprice = 5", "such as `2`"],
        ["provide.memory", "lots", "is not a size"],
        ["provide.unpaid", "always", "`allowance`"],
        ["network", "Lab!", "is not a network's name"],
    ] {
        place
            .run(&["config", "set", key, value])
            .fails(2, &[advice]);
    }
    assert_eq!(read(), before);
}

#[test]
fn a_running_daemon_applies_a_change_before_it_answers() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.ok(&["config", "set", "provide.price", "7"]);
    assert_eq!(
        place.run(&["status", "--json"]).json()["provide"]["price"],
        7
    );
    place.run(&["config", "unset", "provide.price"]).succeeds();
    assert_eq!(place.ok(&["config", "get", "provide.price"]), "100\n");
    let unset = place.run(&["config", "get", "rules.cpu_max_temperature"]);
    assert_eq!(unset.succeeds(), "", "an example is no default");
    let changed = place.run(&["config", "set", "frugal", "true"]);
    assert!(changed.stderr.contains("restart"));
}

#[test]
fn a_mistake_in_the_editor_is_reported_and_can_be_corrected() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    let edit = |text| {
        place.file("edited", text);
        let output = place
            .command(&["config", "edit"])
            .env("EDITOR", "cp edited")
            .output();
        crate::program::Ended::from(output.unwrap())
    };
    edit("network = 'main'\nlisten = 7").fails(2, &["line 2", "config edit"]);
    edit("network = 'main'\nlisten = []").succeeds();
}

#[test]
fn an_exported_key_makes_the_same_peer_and_replaces_nothing() {
    let place = Place::new();
    place.run(&["init", "--network", "lab"]).succeeds();
    let id = place.run(&["key", "export", "key", "--json"]).json();
    let key = fs::metadata(place.path("key")).unwrap();
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
    place.refuses("key export key", &["exists already"]);
    place.refuses("key import key", &["holds a peer already"]);

    let line = fs::read_to_string(place.path("key")).unwrap();
    place.file("typo", format!("{}00000000", &line[..line.len() - 9]));
    place
        .run(&["key", "import", "typo", "--data-dir", "new"])
        .fails(1, &["not an intact key"]);
    place.ok(&["key", "import", "key", "--data-dir", "new"]);
    assert_eq!(place.run(&["id", "--json", "--data-dir", "new"]).json(), id);
}
