//! `bootstrap` without a daemon: it edits the configuration file.

use crate::program::Place;
use std::fs;

#[test]
fn editing_the_list_preserves_comments() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    let config = place.home().join("config.toml");
    let before = fs::read_to_string(&config).unwrap();
    assert_eq!(place.run(&["bootstrap", "list"]).succeeds(), "");
    place.ok(&["bootstrap", "add", "/ip4/10.0.0.1/tcp/4001"]);
    let two = place
        .run(&["bootstrap", "add", "/dns4/example.org/tcp/4001", "--json"])
        .json();
    assert_eq!(
        two["addresses"],
        serde_json::json!(["/ip4/10.0.0.1/tcp/4001", "/dns4/example.org/tcp/4001"])
    );
    assert_eq!(
        place.ok(&["bootstrap", "rm", "/ip4/10.0.0.1/tcp/4001"]),
        "/dns4/example.org/tcp/4001\n"
    );
    place.ok(&["bootstrap", "rm", "/dns4/example.org/tcp/4001"]);
    assert_eq!(fs::read_to_string(&config).unwrap(), before);
}

#[test]
fn invalid_and_unknown_addresses_are_refused() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    place
        .run(&["bootstrap", "add", "example.org"])
        .fails(2, &["`example.org` is not the address of a peer"]);
    place
        .run(&["bootstrap", "rm", "/ip4/1.1.1.1/tcp/1"])
        .fails(2, &["is not in the bootstrap list"]);
}

#[test]
fn an_uninitialised_folder_is_refused() {
    let place = Place::new();
    for args in [
        ["bootstrap", "list"].as_slice(),
        &["bootstrap", "add", "/ip4/1.1.1.1/tcp/1"],
    ] {
        place
            .run(args)
            .fails(2, &["run `pocketmesh init --data-dir ", "` first"]);
    }
    assert!(place.names().is_empty());
}
