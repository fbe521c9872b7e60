//! Results that were final until their worker was refuted. specs/protocol/api.md §4.

use crate::program::{Ended, assert_contains, list, typed};
use crate::rig::{Killed, Testnet, guest, report_in};
use serde_json::Value;
use std::{fs, process::Stdio};

const REQUESTER: usize = 0;
const CHEAT: usize = 1;
const HONEST: usize = 2;
const TASKS: usize = 200;
const JOB: &str = "run {} --range 0..200 --replicas 1 --id-only -- {index} 2000000 40000";

/// A paused job, some of whose results are final on the word of a cheat.
struct Scene {
    mesh: Testnet,
    job: String,
    _cheat: Killed,
}

impl Scene {
    fn new() -> Self {
        let mesh = Testnet::start(3);
        mesh.kill(HONEST);
        mesh.kill(CHEAT);
        let mut daemon = mesh.daemon_beside(CHEAT, REQUESTER);
        daemon.args(["--sabotage", "wrong"]);
        let cheat = Testnet::started(daemon);
        // The job must not end before it is paused.
        mesh.ok(CHEAT, &["config", "set", "rules.cpu_usage_limit", "5"]);
        let job = mesh.ok(REQUESTER, &typed(JOB, &[&guest("primes")])).stdout;
        let job = String::from_utf8(job).expect("text").trim().to_owned();
        mesh.wait_for_done(REQUESTER, 3);
        mesh.ok(REQUESTER, &["job", "pause", &job]);
        mesh.wait_until("no task runs", || mesh.only_job(REQUESTER)["running"] == 0);
        Self {
            mesh,
            job,
            _cheat: cheat,
        }
    }

    fn run(&self, line: &str) -> Ended {
        let mut command = self.mesh.command(REQUESTER, &typed(line, &[&self.job]));
        let mut output = command
            .current_dir(self.mesh.dir())
            .output()
            .expect("it runs");
        output.stdout.clear();
        output.into()
    }

    fn detail(&self) -> Value {
        self.mesh.json(REQUESTER, &["job", "describe", &self.job])
    }

    /// Catches the cheat in another job. Returns the number of results that it has lost by that.
    fn refute(&self) -> u64 {
        let done = self.detail()["summary"]["done"].as_u64().expect("a number");
        let other = "run {} --id-only -- 0 1000 10";
        self.mesh.ok(REQUESTER, &typed(other, &[&guest("primes")]));
        self.mesh.wait_until("its results are taken back", || {
            self.detail()["summary"]["done"] == 0
        });
        assert!(self.detail()["cost"]["reopened"].as_u64() >= Some(done));
        self.detail()["cost"]["reopened"]
            .as_u64()
            .expect("a number")
    }

    /// Lets an honest peer go on with the job.
    fn resume(&self) -> Killed {
        let honest = Testnet::started(self.mesh.daemon_beside(HONEST, REQUESTER));
        self.mesh.ok(REQUESTER, &["job", "resume", &self.job]);
        honest
    }

    fn assert_right(&self, folder: &str) -> Value {
        let folder = self.mesh.dir().join(folder);
        let stdout = fs::read(folder.join("stdout")).expect("a result");
        assert!(stdout == super::primes_expected(TASKS));
        report_in(&folder)
    }
}

#[test]
fn wrong_results_that_nobody_has_fetched_are_replaced_and_the_exit_code_is_0() {
    let scene = Scene::new();
    let mut watch = scene
        .mesh
        .command(REQUESTER, &["job", "watch", &scene.job, "-o", "out"]);
    let watch = watch.current_dir(scene.mesh.dir()).stderr(Stdio::piped());
    let watch = watch.spawn().expect("it runs");
    let wrong = scene.refute();
    let _honest = scene.resume();
    let ended = Ended::from(watch.wait_with_output().expect("it ends"));
    ended.succeeds();
    assert_contains(&ended.stderr, "warning: tasks run again for ");
    assert_contains(&ended.stderr, "proved wrong later: tasks ");
    assert_contains(&ended.stderr, &format!("{TASKS} results ran only once"));
    let report = scene.assert_right("out");
    assert_eq!(report["retracted"]["results"], wrong);
    assert_eq!(report["retracted"]["handed_out"], 0);
}

#[test]
fn wrong_results_that_were_fetched_are_named_after_any_restart_and_the_exit_code_is_5() {
    let scene = Scene::new();
    let mesh = &scene.mesh;
    assert_eq!(scene.run("job get {} -o early").code, 3);
    let early = report_in(&mesh.dir().join("early"));
    let finals = list(&early["results"])
        .iter()
        .filter(|it| it["state"] == "final");
    let fetched = Value::from_iter(finals.map(|it| it["index"].clone()));
    scene.refute();
    mesh.kill(REQUESTER);
    let daemon = mesh.restart(REQUESTER);
    let _honest = scene.resume();

    let ended = scene.run("job watch {} -o out");
    assert_eq!(ended.code, 5, "{ended:?}");
    assert_contains(&ended.stderr, "RETRACTED: ");
    let retracted = &scene.assert_right("out")["retracted"];
    assert_eq!(retracted["handed_out_tasks"], fetched);

    mesh.wait_until("the job is compacted", || {
        let journal = fs::read(mesh.home(REQUESTER).join("journal")).expect("read");
        journal.windows(9).any(|name| name == b"Compacted")
    });
    drop(daemon);
    let _daemon = mesh.restart(REQUESTER);
    assert_eq!(&scene.detail()["retracted"], retracted);
    assert_eq!(scene.run("job get {}").code, 5);
}
