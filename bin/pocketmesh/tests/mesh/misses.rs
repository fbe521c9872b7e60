//! Misses in the results of other peers. specs/protocol/working-folder.md §3.

use crate::program::{Ended, assert_contains, list, text_of, typed};
use crate::rig::{Testnet, report_in};
use std::fs;

/// Asks whether the path in its argument of one character exists, and succeeds in any case. With a
/// second argument, it prints 3 MiB.
const TESTS_PATH: &str = r#"(module
    (import "wasi_snapshot_preview1" "args_get" (func $args (param i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "path_filestat_get"
        (func $stat (param i32 i32 i32 i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
    (memory (export "memory") 48)
    (data (i32.const 32) "\00\00\00\00\00\00\30\00")
    (func (export "_start")
        (drop (call $args (i32.const 0) (i32.const 1024)))
        (drop (call $stat
            (i32.const 3) (i32.const 0) (i32.load (i32.const 4)) (i32.const 1) (i32.const 64)))
        (if (i32.load (i32.const 8)) (then
            (drop (call $write (i32.const 1) (i32.const 32) (i32.const 1) (i32.const 40)))))))"#;

#[test]
fn a_miss_at_a_worker_fails_its_task_and_the_worker_is_paid() {
    let net = Testnet::start(3);
    let module = wat::parse_str(TESTS_PATH).expect("a module");
    fs::write(net.dir().join("test.wasm"), module).expect("written");
    fs::write(net.dir().join("7"), "").expect("written");
    let run = |line: &str| {
        let mut command = net.command(0, &typed(line, &[]));
        Ended::from(command.current_dir(net.dir()).output().expect("it runs"))
    };
    let ended = run("run test.wasm --range 0..10 -o result -- {index}");
    assert_eq!(ended.code, 3, "{ended:?}");
    assert_contains(&ended.stderr, "task 7: it has looked for \"7\"");
    assert_eq!(net.only_job(0)["failed_tasks"], 1);
    let report = report_in(&net.dir().join("result"));
    let sum = |field: &str| -> u64 {
        let workers = list(&report["workers"]).iter();
        workers
            .map(|it| it[field].as_u64().expect("a number"))
            .sum()
    };
    assert!(sum("accepted") >= 10, "{report}");
    assert_ne!(text_of(&report["owed"]), "0");
    assert_eq!(sum("voided"), 0);

    // So much output is merged on the mesh, in a level of one run.
    let line = "run test.wasm --range 0..4 --reduce test.wasm --fan-in 4 --quiet --reduce-args";
    run(&format!("{line} 8 -- {{index}} print")).succeeds();
    run(&format!("{line} 7 -- {{index}} print")).fails(1, &["on the mesh", "`--send 7`"]);
}
