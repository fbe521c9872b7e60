//! Commands that need a daemon, when none is running.

use crate::program::{MODULE, Place};

#[test]
fn commands_without_a_daemon_exit_with_4() {
    let place = Place::new();
    let program = place.file("a.wasm", MODULE);
    let commands: [&[&str]; 15] = [
        &["status"],
        &["status", "--json"],
        &["stop"],
        &["peers", "list"],
        &["peers", "connect", "/ip4/127.0.0.1/tcp/1"],
        &["fleet", "list"],
        &["job", "list"],
        &["job", "describe", "abcdef01"],
        &["job", "get", "abcdef01", "-o", "out"],
        &["job", "stop", "abcdef01"],
        &["job", "rm", "abcdef01"],
        &["job", "rerun", "abcdef01", "--failed"],
        &["exec", "--job", "abcdef01", "--task", "7"],
        &["run", &program],
        &["run", &program, "--range", "0..5", "-o", "out"],
    ];
    for args in commands {
        place.run(args).fails(
            4,
            &[
                "no daemon is running for ",
                "start it with `pocketmesh daemon",
            ],
        );
    }
    assert_eq!(place.names(), ["a.wasm"], "nothing is left behind");
}

#[test]
fn commands_on_an_initialised_folder_exit_with_4_too() {
    let place = Place::new();
    place.run(&["init"]).succeeds();
    place
        .run(&["status"])
        .fails(4, &["no daemon is running for "]);
}

#[test]
fn invalid_job_ids_are_reported_without_a_daemon() {
    let place = Place::new();
    place.refuses("job describe ../status", &["`../status` is not a job id"]);
    place
        .run(&["peers", "connect", "nowhere"])
        .fails(2, &["`nowhere` is not the address of a peer"]);
}
