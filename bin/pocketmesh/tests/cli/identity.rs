//! `init` and `id`.

use crate::program::{Place, assert_contains, names};
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[test]
fn init_creates_a_private_folder_and_says_what_is_shared() {
    let place = Place::new();
    let ended = place.run(&["init"]);
    for part in [
        "12D3KooW",
        "network  main",
        "runs others' tasks",
        "of memory",
        "next: `pocketmesh --data-dir ",
        " daemon`",
    ] {
        assert!(ended.succeeds().contains(part), "{part}");
    }
    assert_eq!(
        names(&place.home()),
        ["config.toml", "identity.key", "lock", "network", "version"]
    );
    let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(place.home()), 0o700);
    assert_eq!(mode(place.home().join("identity.key")), 0o600);
}

#[test]
fn a_second_init_keeps_the_identity() {
    let place = Place::new();
    let first = place.run(&["init", "--json"]).json();
    let second = place.run(&["init", "--json"]).json();
    assert_eq!(first["peer"], second["peer"]);
    assert_eq!(first["created"], true);
    assert_eq!(second["created"], false);
}

#[test]
fn id_prints_the_peers_id() {
    let place = Place::new();
    let peer = place.run(&["init", "--json"]).json()["peer"].clone();
    assert_eq!(place.run(&["id"]).succeeds().trim_end(), peer);
    assert_eq!(place.run(&["id", "--json"]).json()["peer"], peer);
}

#[test]
fn id_needs_an_initialised_folder() {
    let place = Place::new();
    place
        .run(&["id"])
        .fails(2, &["is not initialised: run `pocketmesh init --data-dir "]);
    assert!(place.names().is_empty());
}

#[test]
fn the_data_dir_flag_overrides_the_environment() {
    let place = Place::new();
    let other = place.path("other").display().to_string();
    place.run(&["init", "--data-dir", &other]).succeeds();
    assert_eq!(place.names(), ["other"]);
    place.run(&["--data-dir", &other, "id"]).succeeds();
}

#[test]
fn the_default_folder_is_in_the_users_data_folder() {
    let place = Place::new();
    let status = place
        .command(&["init"])
        .env_remove("POCKETMESH_HOME")
        .output()
        .unwrap()
        .status;
    assert!(status.success() && place.path(".local/share/pocketmesh/identity.key").exists());
    let nowhere = place.command(&["init"]).env_clear().output().unwrap();
    assert_eq!(nowhere.status.code(), Some(2));
    assert!(
        String::from_utf8_lossy(&nowhere.stderr).contains("name a data folder with --data-dir")
    );
}

#[test]
fn a_folder_with_other_files_is_refused() {
    let place = Place::new();
    fs::create_dir(place.home()).unwrap();
    fs::write(place.home().join("thesis.tex"), "x").unwrap();
    place.refuses("init", &["is not empty and not a pocketmesh data folder"]);
    place.refuses("daemon", &["is not empty and not a pocketmesh data folder"]);
    assert_eq!(names(&place.home()), ["thesis.tex"]);
}

#[test]
fn invalid_networks_and_addresses_leave_no_folder_behind() {
    let place = Place::new();
    place
        .run(&["init", "--network", "Main/Net"])
        .fails(2, &["`Main/Net` is not a network's name"]);
    place
        .run(&["daemon", "--listen", "localhost:1"])
        .fails(2, &["`localhost:1` is not the address of a peer"]);
    place
        .run(&["daemon", "--bootstrap", "/ip4/1.2.3.4/udp/1"])
        .fails(2, &["only tcp and udp/PORT/quic-v1 can be dialled"]);
    assert!(place.names().is_empty());
}

#[test]
fn a_key_that_others_can_read_is_refused() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    let key = place.home().join("identity.key");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    let ended = place.run(&["id"]);
    assert_eq!(ended.code, 1);
    assert_contains(
        &ended.stderr,
        "can be read by others (mode 644): run `chmod 600",
    );
}

#[test]
fn an_error_in_the_configuration_is_reported_with_its_line() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    fs::write(
        place.home().join("config.toml"),
        "network = \"main\"\nlisten = []\nports = 7\n",
    )
    .unwrap();
    place.refuses("daemon", &["config.toml: line 3: unknown field `ports`"]);
}

#[test]
fn a_profile_sets_what_it_says() {
    for profile in ["phone", "laptop", "desktop", "server"] {
        let place = Place::new();
        let answer = place.run(&["init", "--json", "--profile", profile]).json();
        let text = fs::read_to_string(place.home().join("config.toml")).unwrap();
        let config: toml::Value = toml::from_str(&text).unwrap();
        let settings = answer["settings"].as_array().unwrap();
        assert!(!settings.is_empty());
        for setting in settings {
            let keys = setting["key"].as_str().unwrap().split('.');
            let value = keys.fold(&config, |table, key| &table[key]);
            assert_eq!(setting["value"], value.to_string(), "{profile}");
        }
    }
}
