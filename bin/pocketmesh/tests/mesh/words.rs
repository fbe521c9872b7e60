//! What tasks have said reaches the person who asked, whatever became of them. Also what happens to
//! a job after its end: its results are kept, released or removed, and its tasks repeated.

use crate::program::{assert_contains, typed};
use crate::rig::{Testnet, guest};
use crate::text::module;
use serde_json::Value;
use std::fs;

const SAID: &str = "row 17 has no date\n";

/// Writes a program that copies its input to its output. If it judges, its exit code is the last
/// digit of its last argument, and if that is odd, it complains on standard error. Otherwise it
/// succeeds, and writes everything twice.
fn program(mesh: &Testnet, name: &str, judges: bool) -> String {
    let write = "(drop (call $fd_write (i32.const 1) (i32.const 40) (i32.const 1) (i32.const 48)))";
    let (mask, again) = if judges { (15, "") } else { (0, write) };
    let text = module(&format!(
        r#"(memory (export "memory") 1)
        (data (i32.const 16) "row 17 has no date\0a")
        (func (export "_start") (local $code i32)
            (drop (call $args_sizes_get (i32.const 0) (i32.const 4)))
            (drop (call $args_get (i32.const 64) (i32.const 1024)))
            (local.set $code (i32.and (i32.const {mask})
                (i32.load8_u (i32.add (i32.const 1022) (i32.load (i32.const 4))))))
            (i32.store (i32.const 40) (i32.const 4096))
            (i32.store (i32.const 44) (i32.const 4096))
            (drop (call $fd_read (i32.const 0) (i32.const 40) (i32.const 1) (i32.const 44)))
            {write} {again}
            (if (i32.and (local.get $code) (i32.const 1)) (then
                (i32.store (i32.const 40) (i32.const 16))
                (i32.store (i32.const 44) (i32.const 19))
                (drop (call $fd_write (i32.const 2) (i32.const 40) (i32.const 1) (i32.const 48)))))
            (call $proc_exit (local.get $code)))"#
    ));
    let path = mesh.dir().join(format!("{name}.wasm"));
    fs::write(&path, wat::parse_str(text).expect("well-formed text")).expect("written");
    path.display().to_string()
}

/// Writes two input files, of which the second one makes the program complain.
fn inputs(mesh: &Testnet) -> String {
    let folder = mesh.dir().join("people");
    fs::create_dir(&folder).expect("made");
    fs::write(folder.join("anna.txt"), "anna\n").expect("written");
    fs::write(folder.join("bert.txt"), "bert\n").expect("written");
    folder.display().to_string()
}

fn read(mesh: &Testnet, path: &str) -> String {
    fs::read_to_string(mesh.dir().join(path)).expect(path)
}

fn report(mesh: &Testnet, folder: &str) -> Value {
    serde_json::from_str(&read(mesh, &format!("{folder}/report.json"))).expect("JSON")
}

fn id_of(job: &Value) -> String {
    job["id"].as_str().expect("an id").to_owned()
}

/// The ids of a peer's jobs, sorted.
fn ids(mesh: &Testnet, peer: usize) -> Vec<String> {
    let mut ids: Vec<_> = mesh.jobs(peer).iter().map(id_of).collect();
    ids.sort();
    ids
}

#[test]
fn a_failed_task_has_one_number_everywhere_and_is_quoted() {
    let mesh = Testnet::start(3);
    let judge = program(&mesh, "judge", true);
    let out = mesh.dir().join("out").display().to_string();
    let range = ["--range", "107..109", "--ok-codes", "0,8", "-o", &out];
    let args = [&["run", &judge][..], &range, &["--", "{index}"]].concat();
    let said = mesh.fails(1, 3, &args);
    for part in ["task 107: exit code 7", SAID.trim_end(), "--task 107"] {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert!(!said.contains("task 108"), "8 is an answer: {said}");
    assert_eq!(read(&mesh, "out/tasks/107/stderr"), SAID);
    let report = report(&mesh, "out");
    assert_eq!(report["failed"][0]["index"], 107, "{report}");
    assert_eq!(report["failed"][0]["stderr"], SAID, "{report}");
    assert_eq!(report["results"][1]["exit_code"], 8, "{report}");
    let states = [&report["results"][0], &report["results"][1]]
        .map(|row| (row["index"].as_u64(), row["state"].as_str()));
    assert_eq!(
        states,
        [(Some(107), Some("failed")), (Some(108), Some("final"))]
    );

    let id = id_of(&mesh.only_job(1));
    let described = mesh.ok(1, &["job", "describe", &id]).stdout;
    let described = String::from_utf8_lossy(&described).into_owned();
    assert_contains(&described, "task 107: exit code 7");
    assert!(described.contains(SAID.trim_end()), "{described}");
    let repeat = |number| {
        let mut exec = mesh.command(1, &["exec", "--job", &id, "--task", number]);
        let output = exec.env("XDG_CACHE_HOME", mesh.dir()).output();
        let output = output.expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(said.contains("the same outcome as in the job"), "{said}");
        (output.status.code(), said.contains(SAID))
    };
    assert_eq!(repeat("107"), (Some(1), true));
    assert_eq!(repeat("108"), (Some(0), false));
}

#[test]
fn a_failed_task_names_its_file_and_can_be_run_again_alone() {
    let mesh = Testnet::start(3);
    let judge = program(&mesh, "judge", true);
    let fixed = program(&mesh, "fixed", false);
    let people = inputs(&mesh);
    let place = |name: &str| mesh.dir().join(name).display().to_string();
    let out = place("out");
    let args = ["run", &judge, "-i", &people, "-o", &out, "--", "{index}"];
    let said = mesh.fails(1, 3, &args);
    assert_contains(&said, "task 1: exit code 1");
    assert_contains(&said, "bert.txt");
    let first = report(&mesh, "out");
    let file = first["failed"][0]["input"]["file"].as_str();
    assert!(
        file.is_some_and(|file| file.ends_with("people/bert.txt")),
        "{first}"
    );

    let id = id_of(&mesh.only_job(1));
    let again = place("again");
    mesh.ok(1, &["job", "rerun", &id, &fixed, "--failed", "-o", &again]);
    let stdout = read(&mesh, "again/stdout");
    assert_eq!(stdout, "anna\nbert\nbert\n", "only one task ran again");
}

#[test]
fn the_outputs_of_failed_tasks_are_merged_only_on_request() {
    let mesh = Testnet::start(3);
    let judge = program(&mesh, "judge", true);
    let merge = program(&mesh, "merge", false);
    let people = inputs(&mesh);
    let run = ["run", &judge, "-i", &people, "--reduce", &merge];
    let is_refused = |more: &[&str]| {
        let said = mesh.fails(1, 3, &[&run[..], more, &["--", "{index}"]].concat());
        assert!(said.contains("task 1: exit code 1"), "{said}");
        said.contains("the outputs are not merged")
    };
    assert!(is_refused(&[]));
    assert!(!is_refused(&["--reduce-partial"]));
}

#[test]
fn fetched_results_make_room_and_removed_jobs_stay_removed() {
    let mesh = Testnet::start(3);
    mesh.kill(1);
    let config = mesh.home(1).join("config.toml");
    let settings = fs::read_to_string(&config).expect("a configuration");
    let settings = settings.replace("[storage]", "[storage]\nquota = \"4 MiB\"");
    fs::write(&config, settings).expect("written");
    let daemon = mesh.restart_beside(1, 0);
    let textgen = guest("textgen");
    for number in 0..6 {
        let name = format!("out-{number}");
        let out = mesh.dir().join(&name).display().to_string();
        let index = number.to_string();
        let program_args = ["--", &index, "900000"];
        mesh.ok(
            1,
            &[&["run", &textgen, "-o", &out][..], &program_args].concat(),
        );
        assert!(read(&mesh, &format!("{name}/stdout")).len() > 800_000);
    }
    let all = ids(&mesh, 1);
    assert_eq!(all.len(), 6);
    mesh.ok(1, &["job", "rm", &all[0], &all[1]]);
    assert_eq!(ids(&mesh, 1), all[2..]);
    mesh.kill(1);
    drop(daemon);
    let daemon = mesh.restart_beside(1, 0);
    assert_eq!(ids(&mesh, 1), all[2..]);
    let said = mesh.fails(1, 2, &["job", "describe", &all[0]]);
    assert!(said.contains(&all[0][..6]), "{said}");
    drop(daemon);
}

#[test]
fn the_cost_at_the_end_of_a_job_includes_fees_that_are_not_paid_yet() {
    let mesh = Testnet::start(3);
    let nano = |amount: &Value| {
        amount
            .as_str()
            .expect("an amount")
            .parse::<f64>()
            .expect("a number")
            / 1e9
    };
    for _ in 0..10 {
        let report = mesh.json(1, &["run", &guest("primes"), "--replicas", "2", "--", "0"]);
        let told = nano(&report["spending"]["owed"]);
        assert!(told > nano(&report["owed"]), "no fees: {report}");
        let id = report["job"].as_str().expect("an id");
        mesh.wait_until("what was told is paid", || {
            let paid = nano(&mesh.json(1, &["job", "describe", id])["spending"]["paid"]);
            (paid - told).abs() < 0.001
        });
    }
}

#[test]
fn a_task_without_an_outcome_says_why() {
    let mesh = Testnet::start(3);
    let path = mesh.dir().join("endless.wasm").display().to_string();
    for (body, why) in [
        ("(loop (br 0))", "raise `--timeout`"),
        ("(call 0) (call 0)", "call stack is too deep"),
    ] {
        let text = format!(r#"(module (func (export "_start") {body}))"#);
        fs::write(&path, wat::parse_str(text).expect("well-formed")).expect("written");
        let said = mesh.fails(1, 3, &["run", &path, "--timeout", "300ms"]);
        assert_contains(&said, "1 task failed");
        assert!(said.contains(why), "{said}");
    }
}

#[test]
fn the_outputs_of_tasks_outlive_a_failed_reduction() {
    let mesh = Testnet::start(3);
    let twice = program(&mesh, "twice", false);
    let judge = program(&mesh, "judge", true);
    let people = inputs(&mesh);
    let run = typed(
        "run {} -i {} --reduce {} --reduce-args 7",
        &[&twice, &people, &judge],
    );
    let said = mesh.fails(1, 1, &run);
    assert!(said.contains(SAID.trim_end()), "{said}");
    assert_contains(&said, "job get");
    let out = mesh.dir().join("out").display().to_string();
    mesh.fails(1, 3, &["job", "get", &id_of(&mesh.only_job(1)), "-o", &out]);
    assert_eq!(read(&mesh, "out/stdout"), "anna\nanna\nbert\nbert\n");
}

#[test]
fn a_job_whose_outputs_are_lost_is_not_complete() {
    let mesh = Testnet::start(3);
    mesh.ok(
        1,
        &["run", &guest("textgen"), "--detach", "--", "1", "200000"],
    );
    let id = id_of(&mesh.wait_for_end(1));
    mesh.kill(1);
    fs::remove_dir_all(mesh.home(1).join("blobs")).expect("removed");
    let _daemon = mesh.restart_beside(1, 0);
    let said = mesh.fails(1, 3, &["job", "get", &id]);
    assert!(said.contains("the disk has lost 1 result"), "{said}");
}
