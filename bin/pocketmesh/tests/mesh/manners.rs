//! A daemon among other programs: signals, its lock, its socket, and what it leaves behind.

use crate::program::{Ended, Place};
use crate::rig::{BINARY, DAEMON, LIMIT, Testnet, Turn, command, poll};
use std::fs;
use std::process::Command;

/// A place whose data folder has to be quoted in a shell.
fn place() -> (Turn, Place) {
    (Testnet::turn(), Place::new().with_home("my data"))
}

#[test]
fn a_signal_that_was_ignored_at_the_start_stays_ignored() {
    let (_turn, place) = place();
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "trap '' HUP; exec \"$@\"", "sh", BINARY, "--data-dir"])
        .arg(place.home())
        .args(DAEMON);
    let daemon = Testnet::started(shell);
    let before = place.uptime_ms().expect("it runs");
    let pid = daemon.0.id().to_string();
    let sent = Command::new("kill").args(["-HUP", &pid]).status();
    assert!(sent.expect("kill runs").success());
    // A daemon that obeys the signal has stopped long before.
    poll(LIMIT, "the daemon has run for two seconds more", || {
        place.uptime_ms() >= Some(before + 2_000)
    });
}

#[test]
fn another_daemon_can_start_as_soon_as_stop_returns() {
    let (_turn, place) = place();
    for _ in 0..3 {
        let _daemon = Testnet::started(place.command(&DAEMON));
        place.ok(&["stop"]);
    }
}

#[test]
fn a_second_daemon_leaves_the_folder_of_the_first_alone() {
    let (_turn, place) = place();
    let _first = Testnet::started(place.command(&DAEMON));
    let second = place.run(&DAEMON);
    let said = second.stderr;
    assert_eq!(second.code, 1, "{said}");
    assert!(said.contains("another pocketmesh daemon"), "{said}");
    assert!(place.home().join("identity.key").exists());
    assert!(place.uptime_ms().is_some());
}

#[test]
fn a_peer_whose_first_daemon_fails_is_removed_and_nothing_else() {
    let (_turn, place) = place();
    let fail = || {
        // Nobody has this address: it is reserved for documentation.
        let output = place.run(&["daemon", "--no-mdns", "--listen", "/ip4/192.0.2.1/tcp/4001"]);
        let said = output.stderr;
        assert_eq!(output.code, 1, "{said}");
        assert!(said.contains("removed the unused peer"), "{said}");
    };
    fail();
    assert!(!place.home().exists());
    fs::create_dir(place.home()).expect("made");
    let config = place.home().join("config.toml");
    let text = "network = \"lab\"\nlisten = []\n";
    fs::write(&config, text).expect("written");
    fail();
    let left = fs::read_dir(place.home()).expect("listed").count();
    assert_eq!(left, 1, "only what was there before");
    assert_eq!(fs::read_to_string(config).expect("read"), text);
}

#[test]
fn a_removed_socket_comes_back() {
    let (_turn, place) = place();
    let _daemon = Testnet::started(place.command(&DAEMON));
    fs::remove_file(place.home().join("api.sock")).expect("removed");
    poll(LIMIT, "the daemon can be reached again", || {
        place.uptime_ms().is_some()
    });
}

#[test]
fn the_command_of_a_hint_can_be_copied() {
    let (_turn, place) = place();
    // With the variables of the place, the hint would not have to name the folder.
    let status = command()
        .args(["status", "--data-dir"])
        .arg(place.home())
        .output();
    let said = Ended::from(status.expect("it runs")).stderr;
    let hint = said.split('`').nth(1).expect("a command");
    let hint = hint.strip_prefix("pocketmesh ").expect("ours");
    let mut shell = Command::new("sh");
    let options = DAEMON[1..].join(" ");
    shell.args(["-c", &format!("exec {BINARY} {hint} {options}")]);
    drop(Testnet::started(shell));
    assert!(place.home().join("identity.key").exists());
}

#[test]
fn a_damaged_folder_is_named_by_every_command() {
    let (_turn, place) = place();
    drop(Testnet::started(place.command(&DAEMON)));
    fs::remove_file(place.home().join("identity.key")).expect("removed");
    let commands: [&[&str]; 3] = [&DAEMON, &["id"], &["init"]];
    for args in commands {
        let output = place.run(args);
        let said = output.stderr;
        assert_eq!(output.code, 2, "{said}");
        assert!(said.contains("lacks identity.key: restore"), "{said}");
    }
}
