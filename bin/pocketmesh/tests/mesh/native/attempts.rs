//! Attempts and their live output, as a user has them. specs/protocol/native.md §6 and §7.

use super::{device::Device, pair, submit};
use crate::program::{assert_contains, list, names, text_of};
use crate::rig::{Killed, LIMIT, poll};
use std::{
    fs,
    io::{BufRead, BufReader},
    process::Stdio,
};

#[test]
fn a_running_task_shows_its_output_and_a_stop_keeps_it() {
    let (laptop, _server) = pair();
    let script = "trap 'echo bye; exit 1' TERM; echo half >out/part; echo hello; sleep 999 & wait";
    let job = submit(&laptop, script);
    let mut follow = laptop.command(&["job", "logs", "-f", &job]);
    let mut follow = Killed(follow.stdout(Stdio::piped()).spawn().expect("it runs"));
    let mut lines = BufReader::new(follow.0.stdout.take().expect("a pipe")).lines();
    assert_eq!(lines.next().expect("a line").expect("text"), "0| hello");
    assert_contains(&laptop.run("job logs {}", &[&job]).stderr, "0| hello");

    laptop.ok("job stop {}", &[&job]);
    assert_eq!(Vec::from_iter(lines.map_while(Result::ok)), ["0| bye"]);
    laptop.run("job get {} -o got", &[&job]);
    let read = |path| fs::read_to_string(laptop.place.path(path)).expect(path);
    assert_eq!(
        ["got/stdout", "got/tasks/0/part"].map(read),
        ["hello\nbye\n", "half\n"]
    );
}

#[test]
fn output_that_is_followed_stays_exact_however_fast_it_comes() {
    let (laptop, _server) = pair();
    let script = "echo first; sleep 2; seq 300000; sleep 2; echo last";
    let numbers = String::from_iter((1..=300_000).map(|number| format!("{number}\n")));
    let whole = format!("first\n{numbers}last\n");
    let job = submit(&laptop, script);
    assert!(laptop.ok("job logs -f --task 0 {}", &[&job]) == whole);
    let ended = laptop.run("run --native -- sh -c {}", &[script]);
    assert!(ended.succeeds() == whole);
    assert_contains(&ended.stderr, "first\n");
}

#[test]
fn a_small_job_has_no_folder_and_keeps_its_attempts_in_the_journal() {
    let mut device = Device::allowed();
    let attempts = |device: &Device, job: &str| device.json(&format!("job attempts {job}"));
    let small = text_of(&device.json("run --native -- echo hello")["job"]);
    assert!(!device.place.home().join("results").exists());
    // The first attempts of this job are in the journal, and the others in a file.
    let larger = text_of(&device.json("run --native --range 0..12 -- true")["job"]);
    let before = [&small, &larger].map(|job| attempts(&device, job));
    assert_eq!(before.each_ref().map(|all| list(all).len()), [1, 12]);
    assert_eq!(names(&device.place.home().join("results")), [&*larger]);

    device.restart();
    assert_eq!([&small, &larger].map(|job| attempts(&device, job)), before);
    assert_eq!(device.ok("job get {}", &[&small]), "hello\n");
}

#[test]
fn each_attempt_is_kept_and_continues_from_the_checkpoint() {
    let (mut laptop, _server) = pair();
    let script = "echo x >>checkpoint/steps; n=$(wc -l <checkpoint/steps); echo try $n >&2; \
                  touch out/$n; [ $n = 3 ]";
    let line = "run --native --id-only --checkpoint --retries 1 -- sh -c {}";
    let job = laptop.ok(line, &[script]).trim().to_owned();
    laptop.fails("job watch {}", &[&job]);
    laptop.restart();
    let attempts = laptop.json(&format!("job attempts {job} -o tried"));
    let devices = list(&attempts).iter().map(|it| text_of(&it["device_name"]));
    assert_eq!(Vec::from_iter(devices), ["server"; 2]);
    let read = |path| fs::read_to_string(laptop.place.path(path)).expect(path);
    assert_eq!(
        ["tried/0/1/stderr", "tried/0/1/files/1"].map(read),
        ["try 1\n", ""]
    );
    assert_eq!(read("tried/0/2/files/checkpoint/steps"), "x\nx\n");

    laptop.ok("native allow self --yes", &[]);
    let line = "job rerun {} --failed --retries 0 --exclude server --needs memory=1GiB -o got";
    laptop.ok(line, &[&job]);
    assert_eq!(read("got/tasks/0/3"), "");
}

#[test]
fn a_broken_job_ends_at_its_limit_on_failures_and_shows_the_error() {
    let device = Device::allowed();
    let line = "run --native --range 0..1000 --max-failures 3 -- sh -c {}";
    let ended = device.run(line, &["echo no such sample >&2; sleep 0.2; exit 1"]);
    assert_eq!(ended.code, 3);
    assert_contains(&ended.stderr, "--max-failures has ended the job");
    assert_contains(&ended.stderr, "no such sample");
    let done = device.json("job list")[0]["done"].as_u64();
    assert!(done.is_some_and(|done| (3..500).contains(&done)));
}

#[test]
fn a_checkpoint_that_cannot_be_saved_is_reported_while_its_task_runs() {
    let device = Device::allowed();
    let line = "run --native --id-only --checkpoint -- sh -c {}";
    let job = device.ok(line, &["exec 3>checkpoint/state; echo half >&3; sleep 999"]);
    poll(LIMIT, "the job has a warning", || {
        let described = device.json(&format!("job describe {}", job.trim()));
        described["summary"]["warnings"][0]["code"] == "task_warns"
    });
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn the_ended_tasks_of_a_running_job_share_a_request_for_their_logs() {
    use std::collections::BTreeSet;
    let device = Device::allowed();
    let script = "[ {index} != 20 ] || sleep 999; echo out; echo err >&2";
    let line = "run --native --id-only --range 0..21 -- sh -c {}";
    let job = device.ok(line, &[script]);
    let job = job.trim();
    poll(LIMIT, "all but one task have ended", || {
        device.json("job list")[0]["done"] == 20
    });
    let library = crate::cli::unsealed::imitation("counting", &device.place);
    let calls = device.place.path("calls");
    let mut follow = device.command(&["job", "logs", "-f", job]);
    follow.env("LD_PRELOAD", library).env("CALLS", &calls);
    follow.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut follow = Killed(follow.spawn().expect("it runs"));
    let mut stdout = BufReader::new(follow.0.stdout.take().expect("a pipe"));
    let mut stderr = BufReader::new(follow.0.stderr.take().expect("a pipe"));
    let streams: [&mut dyn BufRead; 2] = [&mut stdout, &mut stderr];
    for (stream, word) in streams.into_iter().zip(["out", "err"]) {
        let lines = stream.lines().map_while(Result::ok);
        let shown = BTreeSet::from_iter(lines.filter(|line| line.contains('|')).take(20));
        let expected = (0..20).map(|index| format!("{index}| {word}"));
        assert_eq!(shown, expected.collect::<BTreeSet<_>>());
    }
    let requests = fs::read(calls).expect("counted").len();
    device.ok("job stop {}", &[job]);
    assert!(requests < 20, "{requests} requests");
}
