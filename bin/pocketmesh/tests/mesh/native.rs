//! Native tasks on real daemons. specs/protocol/native.md.

mod attempts;
mod device;
mod paths;
mod released;
mod trust;

use crate::program::{assert_contains, guest, list, text_of};
use crate::rig::{LIMIT, Testnet, poll};
use device::Device;
use pocketmesh_api::{Client, SubmitJob, submit::SUBMIT_JOB};
use pocketmesh_home::{
    Home,
    grants::{Grant, Kind, Row, Table},
};
use pocketmesh_native as native;
use serde_json::json;
use std::{env, fs};

/// Three processes that never end.
const ENDLESS: &str = "sleep 999 & sleep 999 & wait";

/// A laptop, and a server that runs its native tasks.
fn pair() -> (Device, Device) {
    let laptop = Device::start();
    let server = Device::start();
    server.join(&laptop);
    server.ok("native allow laptop --yes", &[]);
    (laptop, server)
}

fn submit(device: &Device, script: &str) -> String {
    device
        .ok("run --native --id-only -- sh -c {}", &[script])
        .trim()
        .into()
}

fn allows_anybody(device: &Device) -> bool {
    let status = device.json("native list");
    list(&status["devices"])
        .iter()
        .any(|one| one["is_allowed"] == true)
}

#[test]
fn only_the_local_command_allows_native_tasks() {
    let laptop = Device::start();
    let server = Device::start();
    assert_contains(
        &laptop.fails("run --native -- true", &[]),
        "native allow self",
    );
    server.join(&laptop);
    let job = submit(&laptop, "echo hello");
    poll(LIMIT, "the job says why it waits", || {
        laptop
            .ok("job describe {}", &[&job])
            .contains("native allow")
    });
    assert_contains(
        &server.fails("native allow laptop", &[]),
        "can run any program on this device as you",
    );
    server.fails("native allow tablet --yes", &[]);
    assert!(!allows_anybody(&server));

    // The API has no request for it, and neither have the settings, which the API can change.
    let api: serde_json::Value =
        serde_json::from_str(include_str!("../../../../crates/runtime/api/openapi.json"))
            .expect("JSON");
    for (path, methods) in api["paths"].as_object().expect("paths") {
        let mut methods = methods.as_object().expect("methods").keys();
        assert!(!path.contains("native") || methods.all(|method| method == "get"));
    }
    let settings = || fs::read(server.place.path("data/config.toml")).expect("settings");
    let before = settings();
    server.ok("native allow laptop --yes", &[]);
    assert_eq!(settings(), before);
    assert_contains(&server.ok("status", &[]), "laptop may run any command here");
    laptop.ok("job watch {}", &[&job]);
    assert_eq!(laptop.ok("job get {}", &[&job]), "hello\n");
}

#[test]
fn no_backup_brings_a_consent_back() {
    let device = Device::allowed();
    device.ok("data-dir backup copy", &[]);
    assert!(!device.place.path("copy/native").exists());
    assert!(!device.place.path("copy/grants").exists());
    let me = text_of(&device.json("id")["peer"]);
    let file = device.place.path(&format!("data/grants/{me}.native"));
    device
        .place
        .file("saved", fs::read_to_string(&file).expect("a consent"));
    device.ok("native deny self", &[]);
    fs::rename(device.place.path("saved"), file).expect("restored");
    assert!(Table::of(&device.place.home()).read().0.is_empty());
}

#[test]
fn a_command_gets_the_names_of_inputs_and_can_be_repaired() {
    let (laptop, _server) = pair();
    laptop.place.file("task", "#!/bin/sh\necho old $1");
    laptop.place.file("a", "x");
    let job = text_of(&laptop.json("run --native -i ./a -- ./task {input.name}")["job"]);
    laptop.place.file("task", "#!/bin/sh\necho new $1");
    assert_eq!(
        laptop.ok("job rerun {} --changed --tag", &[&job]),
        "./a\tnew a\n"
    );
}

#[test]
fn what_a_task_writes_in_its_folder_comes_back_or_the_job_fails() {
    let device = Device::allowed();
    device.place.file("in", "old\n");
    device.place.file("kept", "kept\n");
    let script = "mkdir plots __pycache__; echo new | tee result.csv plots/a both __pycache__/a \
                  $TMPDIR/a; cp both out/";
    device.ok("run --native -i in -i kept: -o got -- sh -c {}", &[script]);
    let names = |path| crate::program::names(&device.place.path(path));
    assert_eq!(names("got/tasks/0"), ["both", "plots", "result.csv"]);
    let read = |name| fs::read_to_string(device.place.path(name)).expect(name);
    let texts = ["got/tasks/0/both", "got/tasks/0/plots/a"].map(read);
    assert_eq!(texts, ["new\n"; 2]);

    let line = "run --native -i in -o edited -- sh -c {} {input}";
    device.ok(line, &["echo more >>$0"]);
    assert_eq!(read("edited/tasks/0/input"), "old\nmore\n");

    for (line, script, reason) in [
        ("run --native -- sh -c {}", "echo >'a\tb'", "cannot travel"),
        (
            "run --native -- sh -c {}",
            "echo 1 >a; echo 2 >out/a",
            "under one name",
        ),
        (
            "run --native -- sh -c {}",
            "mkdir a; touch a/b out/a",
            "under one name",
        ),
        (
            "run --native --return a -- sh -c {}",
            "echo 1 >a; echo 2 >out/a",
            "under one name",
        ),
        (
            "run --native -o links -- sh -c {}",
            "ln -s /etc out/a",
            "partial: links",
        ),
    ] {
        assert_contains(&device.fails(line, &[script]), reason);
    }
}

#[test]
fn a_member_gets_files_and_inputs_and_returns_files() {
    let (laptop, server) = pair();
    // Each task finds the folder as it was sent, whatever the one before has done to it.
    let script = "#!/bin/sh\nset -e; mkdir new; cat word - $1; seq 500000 >out/$2; echo >word";
    laptop.place.file("task", script);
    laptop.place.file("word", "to ");
    laptop.place.file("lines", "a\nb\nc\n");
    laptop.ok(
        "run --native -i word: -i lines --split lines=1 -o got -- ./task {input} {index}",
        &[],
    );
    let read = |name| fs::read_to_string(laptop.place.path(name)).expect(name);
    assert_eq!(read("got/stdout"), "to a\na\nto b\nb\nto c\nc\n");
    let numbers = read("got/tasks/2/2");
    assert_eq!(numbers.lines().count(), 500_000);
    assert_contains(&server.ok("native log", &[]), "./task input 2");
    assert_eq!(laptop.json("native log"), json!([]));

    assert_eq!(
        laptop.ok("run --native -i lines -- echo {input.name}", &[]),
        "lines\n"
    );
    laptop.place.file("numbers", &numbers);
    assert!(laptop.ok("run --native -i numbers -- cat", &[]) == numbers);
    assert_eq!(laptop.ok("run --native -i numbers -- head -1", &[]), "1\n");
}

#[test]
fn a_native_task_runs_again_only_as_a_native_job() {
    let (laptop, server) = pair();
    let job = submit(&laptop, "echo hello");
    laptop.ok("job watch {}", &[&job]);
    assert_contains(
        &laptop.fails("exec --job {} --task 0", &[&job]),
        "cannot be replayed",
    );
    assert_eq!(laptop.ok("job rerun {}", &[&job]), "hello\n");
    assert_eq!(list(&server.json("native log")).len(), 2);

    laptop.install(guest("wordcount").as_ref());
    let reduced = "run --native --range 0..3 --reduce wordcount.wasm -- echo word";
    assert_contains(&laptop.ok(reduced, &[]), "3");
    // The sandbox never falls back.
    laptop.fails("run /bin/true", &[]);
    assert_eq!(list(&server.json("native log")).len(), 5);
}

#[test]
fn denial_pause_and_removal_kill_all_processes() {
    let (laptop, server) = pair();
    submit(&laptop, ENDLESS);
    for (end, begin) in [
        ("native deny laptop", "native allow laptop --yes"),
        ("provide never", "provide auto"),
    ] {
        server.wait_for_processes(3);
        server.ok(end, &[]);
        server.wait_for_processes(0);
        server.ok(begin, &[]);
    }
    server.wait_for_processes(3);
    laptop.ok("fleet remove server", &[]);
    server.wait_for_processes(0);
    poll(LIMIT, "it has left", || {
        server.json("fleet list")["members"] == json!([])
    });
    server.join(&laptop);
    server.ok("provide auto", &[]);
    assert!(!allows_anybody(&server));
    assert_eq!(list(&server.json("native log")).len(), 3);
}

#[test]
fn a_laptop_that_is_removed_as_stolen_loses_its_command_its_job_and_its_way_back() {
    let founder = trust::entered("mesh create lab --closed --owner ana");
    let invite = || founder.ok("invite ben", &[]).trim().to_owned();
    let [mut laptop, mut server] = ["laptop", "server"].map(|name| {
        let device = trust::entered(&format!("join {} --yes --name {name}", invite()));
        trust::connect(&device, &founder);
        device
    });
    let unused = invite();
    server.join(&laptop);
    server.ok("native allow laptop --yes", &[]);
    submit(&laptop, ENDLESS);
    server.wait_for_processes(3);
    let long =
        "run builtin:primes --range 0..100000 --custodian server --detach -- {index} 2000000 40000";
    laptop.ok(long, &[]);

    let removal = founder.run("mesh remove ben/laptop --stolen --yes", &[]);
    removal.succeeds();
    assert_contains(&removal.stderr, "fleet leave");
    server.wait_for_processes(0);
    poll(LIMIT, "the job is paused", || {
        server.json("job list")[0]["paused"] == true
    });
    assert!(Table::of(&server.place.home()).read().0.is_empty());
    assert_contains(&server.ok("fleet list", &[]), "removed from the mesh");

    // What a crash between the removal and the pause leaves: a running job, and no mark.
    let id = text_of(&laptop.json("id")["peer"]);
    let mark = server.place.home().join(format!("custody-{id}.paused"));
    poll(LIMIT, "the pause is noted", || mark.exists());
    server.ok(
        "job resume {}",
        &[&text_of(&server.json("job list")[0]["id"])],
    );
    server.daemon = None;
    fs::remove_file(mark).unwrap();
    server.restart();
    poll(LIMIT, "the job is paused again", || {
        server.json("job list")[0]["paused"] == true
    });

    laptop.daemon = None;
    let rejoined = laptop.run("-q join {} --yes --name laptop", &[&unused]);
    laptop.run("stop", &[]);
    rejoined.fails(1, &["removed as stolen"]);
}

#[test]
fn no_process_outlives_its_task_its_job_or_its_daemon() {
    let mut device = Device::allowed();
    device.ok("run --native -- sh -c {}", &["sleep 999 &"]);
    device.wait_for_processes(0);
    let job = submit(&device, ENDLESS);
    device.wait_for_processes(3);
    device.daemon = None;
    device.wait_for_processes(0);
    device.restart();
    device.wait_for_processes(3);
    device.ok("job stop {}", &[&job]);
    device.wait_for_processes(0);
}

#[test]
fn a_task_gets_neither_the_variables_nor_the_folder_of_its_daemon() {
    let device = Device::allowed();
    let variables = device.ok("run --native --env MINE=1 -- env", &[]);
    let names: Vec<&str> = variables
        .lines()
        .filter_map(|line| line.split('=').next())
        .collect();
    assert_eq!(
        names,
        ["HOME", "LANG", "MINE", "PATH", "POCKETMESH_CORES", "TMPDIR"]
    );

    let log = fs::read_to_string(device.place.path("data/daemon.log")).expect("a log");
    if log.contains("without landlock") {
        return crate::skip::because("needs a kernel with landlock");
    }
    device.place.file("beside", "open");
    let path = |name| device.place.path(name).display().to_string();
    assert_eq!(
        device.ok("run --native -- cat {}", &[&path("beside")]),
        "open"
    );
    for (command, name) in [
        ("cat", "data/identity.key"),
        ("rm", "data/native/log"),
        ("touch", "data/grants/new"),
    ] {
        assert_contains(
            &device.fails("run --native -- {} {}", &[command, &path(name)]),
            "denied",
        );
    }
}

#[test]
fn root_runs_no_native_task() {
    if !native::is_root() {
        return crate::skip::because("needs root");
    }
    let net = Testnet::start(2);
    assert_contains(
        &net.fails(0, 1, &["native", "allow", "self", "--yes"]),
        "root",
    );
    let me = text_of(&net.json(0, &["id"])["peer"])
        .parse()
        .expect("a peer");
    Table::of(&net.home(0))
        .give(&Grant::new(me, Kind::Native), &Row::default())
        .expect("written");
    net.ok(0, &["provide", "auto"]);
    assert_eq!(net.json(0, &["native", "list"])["slots"], 0);
    assert_contains(&net.fails(0, 2, &["run", "--native", "--", "true"]), "root");
}

#[test]
fn each_failure_says_what_to_do() {
    let device = Device::allowed();
    device.place.file("text", "no program");
    device.place.file("dies", "#!/bin/sh\nkill -9 $$");
    for (arguments, said) in [
        ("-- no-such-command", "install it"),
        ("-- ./text", "#!"),
        ("-- ./dies", "SIGKILL"),
        ("--timeout 1s -- sleep 999", "--timeout"),
        ("--output-limit 1MiB -- yes", "output"),
        (
            "--output-limit 1MiB -- truncate -s 2M out/large",
            "--output-limit",
        ),
        ("--return nothing -- true", "has not written"),
        ("--python latest -- python", "such as 3.12"),
        ("--replicas 2 -- true", "--replicas"),
    ] {
        assert_contains(
            &device.fails(&format!("run --native {arguments}"), &[]),
            said,
        );
    }
    device.wait_for_processes(0);
}

#[test]
fn no_more_tasks_run_at_once_than_the_owner_allows() {
    let device = Device::allowed();
    let alone = "mkdir ~/lock && sleep 0.2 && rmdir ~/lock";
    for job in [alone; 3].map(|script| submit(&device, script)) {
        device.ok("job watch {}", &[&job]);
        device.ok("job get {}", &[&job]);
    }
}

#[test]
fn uv_makes_each_environment_once() {
    let device = Device::allowed();
    let line = "run --native --range 0..3 --python 3 -- python -c {}";
    let code = ["import sys; print(sys.prefix)"];
    let folders = env::var_os("PATH").unwrap_or_default();
    let mut paths = env::split_paths(&folders).map(|folder| folder.join("uv"));
    let Some(uv) = paths.find(|path| fs::read(path).is_ok_and(|uv| !uv.starts_with(b"#!"))) else {
        return assert_contains(&device.fails(line, &code), "needs `uv`");
    };
    device.install(&uv);
    device
        .place
        .file("wanted.txt", "# for the test\r\nno-such-package\r\n");
    for _ in 0..2 {
        assert_contains(&device.ok(line, &code), "native/tasks/python");
    }
    let failing = "run --native --range 0..3 --requirements wanted.txt -- python";
    assert_contains(&device.fails(failing, &[]), "no-such-package");
    assert_eq!(device.ok("native log", &[]).matches("uv venv").count(), 2);
}

#[tokio::test]
async fn a_resident_process_serves_several_jobs_until_it_is_denied() {
    let device = Device::allowed();
    let dir = device.place.path("data");
    let client = Client::new(Home::socket_of(&dir), &dir);
    let run = async |script: &str| {
        let job = json!({
            "name": "resident",
            "native": { "resident": true },
            "args": ["sh", "-c", script],
            "input": { "range": { "start": 0, "end": 3 } },
        });
        let job: SubmitJob = serde_json::from_value(job).expect("a job");
        let id = client
            .call(SUBMIT_JOB, &job)
            .await
            .expect("submitted")
            .id
            .to_string();
        device
            .command(&["job", "watch", &id])
            .output()
            .expect("it ends");
        id
    };
    let counts = r"while head -c8 >/dev/null; do printf '\1\0\0\0\0\0\0\0%s' $((n+=1)); done";
    assert_eq!(device.ok("job get {}", &[&run(counts).await]), "123");
    assert_eq!(device.ok("job get {}", &[&run(counts).await]), "456");
    for (script, said) in [
        ("echo last words >&2", "last words"),
        ("echo stray text; sleep 999", "standard error"),
    ] {
        assert_contains(&device.fails("job get {}", &[&run(script).await]), said);
    }
    device.wait_for_processes(2);
    device.ok("native deny self", &[]);
    device.wait_for_processes(0);
}
