//! Large jobs that are paused, resumed, stopped and continued, and their budgets.

use crate::program::{assert_contains, list, text_of, typed};
use crate::rig::{LIMIT, Testnet};
use serde_json::Value;
use std::collections::BTreeSet;

const WORKER: usize = 0;
const REQUESTER: usize = 1;
const TASKS: u64 = 200_000;

fn number(value: &Value) -> u64 {
    value.as_u64().expect("a number")
}

/// A job of [`TASKS`] tasks with one worker, which therefore runs each task once.
struct Campaign {
    mesh: Testnet,
    job: String,
}

impl Campaign {
    /// Each task counts the primes among `span` numbers.
    fn start(span: u32) -> Self {
        let mesh = Testnet::start(2);
        let run =
            format!("run builtin:primes --detach --range 0..{TASKS} -- {{index}} 0 {span} --text");
        let job = text_of(&mesh.json(REQUESTER, &typed(&run, &[]))["id"]);
        Self { mesh, job }
    }

    fn ask(&self, command: &str) -> Value {
        self.mesh.json(REQUESTER, &typed(command, &[&self.job]))
    }

    fn delivered(&self) -> u64 {
        let job = self.mesh.only_job(REQUESTER);
        number(&job["done"]) + number(&job["held"])
    }

    fn wait_for_more(&self, results: u64) {
        let wanted = self.delivered() + results;
        self.mesh
            .wait_within(5 * LIMIT, "results arrive", || self.delivered() >= wanted);
    }

    /// Pauses the job, and returns its results once all are final.
    fn pause(&self) -> BTreeSet<String> {
        assert_eq!(self.ask("job pause {}")["paused"], true);
        self.mesh.wait_until("the job rests", || {
            let job = self.mesh.only_job(REQUESTER);
            job["held"] == 0 && job["running"] == 0 && number(&job["done"]) >= self.executed()
        });
        self.results()
    }

    /// Stops the job, and checks that it has kept all that was delivered or paid.
    fn stop(&self) -> BTreeSet<String> {
        let delivered = self.delivered();
        assert_eq!(self.ask("job stop {}")["state"], "stopped");
        let results = self.results();
        let kept = results.len() as u64;
        let paid = self.paid();
        println!("{delivered} results had arrived, {paid} are paid, and {kept} are kept");
        assert!(paid > 0 && kept >= paid && kept >= delivered);
        results
    }

    /// The output of each final task, after its number.
    fn results(&self) -> BTreeSet<String> {
        let mut get = self
            .mesh
            .command(REQUESTER, &["job", "get", "--tag", &self.job]);
        let output = get.output().expect("it runs");
        assert_eq!(output.status.code(), Some(3), "{output:?}");
        String::from_utf8_lossy(&output.stdout)
            .lines()
            .map(String::from)
            .collect()
    }

    fn paid(&self) -> u64 {
        let file = self.mesh.dir().join("receipts").display().to_string();
        self.mesh
            .ok(REQUESTER, &["receipts", "export", &self.job, "-o", &file]);
        let verified = self.mesh.json(REQUESTER, &["receipts", "verify", &file]);
        list(&verified["paid"])
            .iter()
            .map(|row| number(&row["tasks"]))
            .sum()
    }

    fn executed(&self) -> u64 {
        number(&self.mesh.json(WORKER, &["status"])["work"]["executed"])
    }

    /// Lets `step` results arrive before each of two pauses and a stop. The requester is killed
    /// during the first pause. Calls `then` with the results, while its new daemon runs.
    fn interrupt(&self, step: u64, then: impl FnOnce(BTreeSet<String>)) {
        self.wait_for_more(step);
        let first = self.pause();
        self.mesh.kill(REQUESTER);
        let _daemon = self.mesh.restart_beside(REQUESTER, WORKER);
        assert_eq!(self.mesh.only_job(REQUESTER)["paused"], true);
        assert!(self.results().is_superset(&first));

        let poor = ["job", "resume", &self.job, "--budget", "5000"];
        assert_contains(&self.mesh.fails(REQUESTER, 2, &poor), "covers no task");
        self.ask("job resume {} --budget 900000000");
        self.wait_for_more(step);
        let second = self.pause();
        assert!(second.is_superset(&first));
        assert!(self.executed() <= second.len() as u64, "no task ran again");

        self.ask("job resume {}");
        self.wait_for_more(step);
        let last = self.stop();
        assert!(last.is_superset(&second));
        then(last);
    }
}

#[test]
fn a_stopped_job_keeps_its_paid_results() {
    let campaign = Campaign::start(5_000);
    campaign.wait_for_more(300);
    campaign.stop();
    campaign.ask("job rm {}");
}

#[test]
fn a_job_is_paused_restarted_resumed_and_stopped() {
    let campaign = Campaign::start(2_000);
    campaign.interrupt(100, |_| {
        let spending = &campaign.ask("job describe {}")["spending"];
        assert_eq!(spending["budget"], "900000000000000000");
    });
}

#[test]
#[ignore = "runs all 200,000 tasks: `just long campaign`"]
fn a_whole_campaign_is_interrupted_and_completed() {
    let campaign = Campaign::start(10);
    campaign.interrupt(TASKS / 5, |kept| {
        let before = campaign.executed();
        let rerun = ["job", "rerun", &campaign.job, "--failed", "--tag"];
        let all = String::from_utf8(campaign.mesh.ok(REQUESTER, &rerun).stdout).expect("text");
        assert!(BTreeSet::from_iter(all.lines().map(String::from)).is_superset(&kept));
        let counts = all.lines().filter_map(|line| line.split_once('\t'));
        let primes: u64 = counts
            .map(|(_, count)| count.parse::<u64>().expect("a count"))
            .sum();
        assert_eq!(primes, 148_933, "the primes below two million");
        let further = campaign.executed() - before;
        println!("the rest took {further} executions");
        assert!(further <= TASKS - kept.len() as u64);
    });
}

#[test]
fn a_budget_that_seats_no_task_is_refused_with_an_amount_that_does() {
    let mesh = Testnet::start(3);
    let run = "run builtin:primes --range 0..10 --budget {} -- {index} 0 1000";
    let refusal = mesh.fails(REQUESTER, 3, &typed(run, &["5000"]));
    assert!(mesh.jobs(REQUESTER).is_empty());
    let advice = refusal
        .split('`')
        .find_map(|it| it.strip_prefix("--budget "));
    let job = text_of(&mesh.json(REQUESTER, &typed(run, &[advice.expect(&refusal)]))["job"]);

    let rerun = |budget| ["job", "rerun", &job, "--budget", budget];
    assert_contains(&mesh.fails(REQUESTER, 3, &rerun("5000")), "covers no task");
    let report = mesh.json(REQUESTER, &rerun("1000000"));
    assert_eq!(report["spending"]["budget"], "1000000000000000");
}
