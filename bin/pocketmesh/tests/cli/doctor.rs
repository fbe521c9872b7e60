//! `doctor` without a daemon.

use crate::program::{Place, assert_contains, list};
use std::fs;
use std::os::unix::fs::PermissionsExt;

fn verdict(answer: &serde_json::Value, what: &str) -> String {
    let findings = answer["findings"].as_array().expect("a list");
    let finding = findings
        .iter()
        .find(|finding| finding["what"] == what)
        .unwrap_or_else(|| panic!("{what}: {answer}"));
    finding["verdict"].as_str().expect("a verdict").to_owned()
}

#[test]
fn without_a_peer_it_assumes_defaults_and_creates_nothing() {
    let place = Place::new();
    let answer = place.run(&["doctor", "--json"]).json();
    assert_eq!(answer["healthy"], true);
    for (what, expected) in [
        ("data folder", "lacks"),
        ("programs", "ok"),
        ("daemon", "lacks"),
        ("cores", "ok"),
        ("price", "ok"),
    ] {
        assert_eq!(verdict(&answer, what), expected, "{answer}");
    }
    let text = place.run(&["doctor"]);
    assert!(text.succeeds().contains("holds no peer yet"), "{text:?}");
    assert!(text.stdout.contains(" init` creates one"), "{text:?}");
    assert!(place.names().is_empty(), "{:?}", place.names());
}

#[test]
fn it_reports_how_executors_are_sealed() {
    let place = Place::new();
    let answer = place.run(&["doctor", "--json"]).json();
    let seals = list(&answer["findings"]).iter().filter(|finding| {
        finding["what"]
            .as_str()
            .is_some_and(|what| what.starts_with("sandbox"))
    });
    let seals: Vec<_> = seals.collect();
    assert_eq!(seals.len(), 10, "{answer}");
    for seal in seals {
        assert!(
            seal["verdict"] == "ok" || seal["remedy"].is_string(),
            "what is missing has a remedy: {seal}"
        );
    }
}

#[test]
fn it_warns_about_programs_in_the_daemons_process() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    let config = place.home().join("config.toml");
    let text = fs::read_to_string(&config)
        .unwrap()
        .replace("# executor = \"sealed\"", "executor = \"in-process\"");
    fs::write(&config, text).unwrap();
    let answer = place.run(&["doctor", "--json"]).json();
    assert_eq!(
        (verdict(&answer, "data folder"), verdict(&answer, "sandbox")),
        ("ok".into(), "lacks".into())
    );
}

#[test]
fn it_fails_if_others_can_enter_the_data_folder() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    fs::set_permissions(place.home(), fs::Permissions::from_mode(0o755)).unwrap();
    let ended = place.run(&["doctor"]);
    assert_eq!(ended.code, 1);
    assert_contains(&ended.stdout, "FAILS  data folder");
    assert_contains(&ended.stdout, "chmod 700");
}

#[test]
fn a_phone_without_its_sensors_is_told_what_to_install() {
    let place = Place::new();
    place.run(&["init", "--profile", "phone"]).succeeds();
    let output = place
        .command(&["doctor"])
        .env("PATH", place.path("empty"))
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    for part in [
        "sharing is paused: see",
        "on Wi-Fi",
        "pkg install termux-api",
        "config set rules.network_wifi_only false",
    ] {
        assert!(text.contains(part), "{text}");
    }
    assert!(!text.contains("ok     sandbox:"), "{text}");
    assert!(text.matches("warn   sensor").count() <= 1, "{text}");
}

#[test]
fn too_many_cores_and_a_price_that_nobody_pays_get_a_remedy() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    let keys = ["provide.cores", "provide.price"];
    for key in keys {
        place.run(&["config", "set", key, "1024"]).succeeds();
    }
    let said = place.run(&["doctor"]).stdout;
    assert!(said.contains("most jobs pay at most"), "{said}");
    for key in keys {
        assert!(said.contains(&format!("config set {key}")), "{said}");
    }
}
