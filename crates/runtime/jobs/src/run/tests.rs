//! What `run` says about five kinds of jobs, as a person sees it on a terminal of 80 columns.

use crate::run::{
    ending,
    forecast::{Forecast, opening},
};
use pocketmesh_api::{CheckedBy, Estimate, JobState, JobSummary, Promise, Spending};
use pocketmesh_cli::format::spending::REDEEMABLE;
use pocketmesh_types::{Auditors, Credits, JobId, PerGib, Price, Regime, UnixTime};
use std::path::Path;
use std::time::Duration;

/// The widest line that fits a usual terminal.
const COLUMNS: usize = 80;
/// The most lines before the progress line, and after it.
const BEFORE_MAX: usize = 6;
const AFTER_MAX: usize = 4;

const ALONE: Estimate = Estimate {
    task_us: 1_000_000,
    runs: 8,
    here_ms: 0,
    fleet_ms: None,
    mesh_ms: None,
    strangers_ms: 0,
};

fn nano(amount: u128) -> Credits {
    Credits(amount * 1_000_000_000)
}

fn job(tasks: u32, regime: Regime, estimate: Estimate) -> JobSummary {
    JobSummary {
        id: JobId::default(),
        name: "n".into(),
        state: JobState::Running,
        tasks,
        done: 0,
        held: 0,
        running: 2,
        voided: 0,
        failed_tasks: 0,
        first_index: 0,
        native: false,
        owed: Credits(0),
        executions: 0,
        own_runs: 0,
        regime: CheckedBy::Audits(regime),
        created: UnixTime(0),
        finished: None,
        message: String::new(),
        disk: None,
        waits_for: None,
        refused_for: None,
        uploaded: None,
        alone_ms: None,
        native_ms: None,
        paused: false,
        ending: false,
        suspensions: Vec::new(),
        warnings: Vec::new(),
        transfer: None,
        estimate: Some(estimate),
    }
}

/// The promise for a job in which at most this share of the results is wrong.
fn promise(regime: Regime, error: f64) -> Promise {
    Promise {
        regime: CheckedBy::Audits(regime),
        error: (regime != Regime::Middle).then_some(error),
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error: (regime == Regime::Middle).then_some(error),
        saboteurs: 0.2,
        auditors: Some(Auditors::Own),
        window: 0,
        audits: 0,
        executions: 1.0,
    }
}

fn spending(expected: Option<u128>, budget: Option<u128>, owed: u128) -> Spending {
    Spending {
        max_price: Price(1_000),
        per_gib: PerGib(25_000),
        budget: budget.map(nano),
        owed: nano(owed),
        paid: nano(0),
        levels: nano(0),
        may_follow: Some(nano(0)),
        per_result: None,
        expected: expected.map(nano),
    }
}

/// Checks everything that is said before the progress line.
fn assert_before(job: &JobSummary, promise: &Promise, spending: &Spending, expected: &[&str]) {
    let mut forecast = Forecast::default();
    assert!(forecast.is_outdated(job));
    let mut lines = vec![opening(&job.id.to_string(), job.tasks)];
    lines.extend(forecast.update(job, promise, spending));
    assert_eq!(lines, expected);
    assert!(!forecast.is_outdated(job), "it was told");
    // There is room for a line that says what has changed.
    assert!(lines.len() < BEFORE_MAX);
    assert_fits(&lines);
}

/// Checks everything that is said after the progress line. `executions` are those here, elsewhere,
/// and void ones.
fn assert_after(
    job: &JobSummary,
    executions: [u32; 3],
    promise: &Promise,
    spending: &Spending,
    expected: &[&str],
) {
    let [here, elsewhere, voided] = executions;
    let ended = JobSummary {
        state: JobState::Complete,
        done: job.tasks,
        own_runs: here.into(),
        executions: elsewhere.into(),
        voided,
        ..job.clone()
    };
    let mut lines = vec![ending::done(&ended, Duration::from_secs(75))];
    lines.extend(ending::quality(promise, &[], voided.min(1), None, spending));
    lines.push(ending::place(None, Path::new("out"), 0));
    assert_eq!(lines, expected);
    assert!(lines.len() <= AFTER_MAX);
    assert_fits(&lines);
}

fn assert_fits(lines: &[String]) {
    for line in lines {
        assert!(line.chars().count() <= COLUMNS, "{line}");
    }
}

#[test]
fn a_small_job_is_done_here() {
    let estimate = Estimate {
        task_us: 210_000,
        here_ms: 42_000,
        ..ALONE
    };
    let job = job(400, Regime::Unknown, estimate);
    let promise = promise(Regime::Unknown, 0.0);
    let free = spending(None, None, 0);
    let before = [
        "job     000000000000, 400 tasks",
        "task    about 210 ms, measured on 8 runs here",
        "expect  42 s on this device",
        "        no cost",
        "checks  no wrong results: only your own devices run tasks",
    ];
    assert_before(&job, &promise, &free, &before);
    let after = [
        "done    400 tasks in 1 min 15 s; runs: 400 here",
        "checks  no wrong results: only your own devices run tasks",
        "result  in ./out/",
    ];
    assert_after(&job, [400, 0, 0], &promise, &free, &after);
}

#[test]
fn a_job_that_misses_its_target_states_the_bound_for_a_clique() {
    let estimate = Estimate {
        task_us: 2_000_000,
        here_ms: 2_400_000,
        mesh_ms: Some(480_000),
        strangers_ms: 7_680_000,
        ..ALONE
    };
    let job = job(2_400, Regime::Middle, estimate);
    let promise = promise(Regime::Middle, 0.0042);
    let before = [
        "job     000000000000, 2400 tasks",
        "task    about 2.0 s, measured on 8 runs here",
        "expect  40 min on this device, 8.0 min with the mesh",
        "        2.1 h of others' processor time, about 768k nano-credits",
        "checks  up to 0.42 % wrong on average if 20 % of bidders cheat",
    ];
    let expected = spending(Some(768_000), None, 0);
    assert_before(&job, &promise, &expected, &before);
    let after = [
        "done    2400 tasks in 1 min 15 s; runs: 480 here, 3840 elsewhere",
        "checks  up to 0.42 % wrong on average if 20 % of bidders cheat",
        &format!("cost    771k nano-credits: credit between peers, {REDEEMABLE}"),
        "result  in ./out/",
    ];
    let paid = spending(None, None, 771_234);
    assert_after(&job, [480, 3_840, 0], &promise, &paid, &after);
}

#[test]
fn a_forecast_of_little_gain_says_why_and_what_would_help() {
    let estimate = Estimate {
        here_ms: 120_000,
        mesh_ms: Some(114_000),
        strangers_ms: 60_000,
        ..ALONE
    };
    for (regime, executions, cause, remedy) in [
        (Regime::Middle, 2.8, "about 2.8 times", "other addresses"),
        (Regime::Small, 2.0, "repeats every task", "shorter tasks"),
        (Regime::Big, 1.1, "few cores", "more devices"),
    ] {
        let promise = Promise {
            executions,
            ..promise(regime, 0.001)
        };
        let job = job(100, regime, estimate);
        let lines = Forecast::default().update(&job, &promise, &spending(None, None, 0));
        assert!(lines[3].contains(cause), "{lines:?}");
        assert!(lines[4].contains(remedy), "{lines:?}");
        assert_fits(&lines);
    }
}

#[test]
fn the_last_lines_say_what_the_mesh_gave_and_explain_a_small_gain() {
    let lines = |regime, alone_ms| {
        let begun = job(100, regime, ALONE);
        let ended = JobSummary {
            done: 100,
            own_runs: 30,
            executions: 170,
            alone_ms: Some(alone_ms),
            finished: Some(begun.created + Duration::from_secs(200)),
            ..begun
        };
        let text = ending::done(&ended, Duration::from_secs(200));
        text.lines().skip(1).map(String::from).collect::<Vec<_>>()
    };
    let gain = [
        "gain    3.6 times as fast as this device alone (about 12 min)",
        "        50 % of the runs were checks or repeats",
        "        more and shorter tasks need fewer checks, and `pocketmesh trust NAME` none",
    ];
    assert_eq!(lines(Regime::Middle, 720_000), gain);
    assert!(lines(Regime::Middle, 240_000)[2].contains("more and shorter tasks"));
    assert!(lines(Regime::Middle, 59_000)[0].contains("0.3 times"));
    assert!(lines(Regime::Unknown, 59_000).is_empty());
}

#[test]
fn the_gain_of_python_is_also_given_over_native_python() {
    let ended = JobSummary {
        alone_ms: Some(540_000),
        native_ms: Some(200_000),
        finished: Some(UnixTime(250_000)),
        ..job(100, Regime::Middle, ALONE)
    };
    let native = "0.8 times as fast as native Python here, assuming the sandbox's typical \
                  slowdown of 2.7";
    assert_eq!(crate::summary::gain::lines(&ended)[1], native);
}

#[test]
fn a_large_job_is_audited() {
    let estimate = Estimate {
        task_us: 200_000,
        here_ms: 100_000_000,
        fleet_ms: Some(33_333_333),
        mesh_ms: Some(970_874),
        strangers_ms: 194_174_757,
        ..ALONE
    };
    let job = job(1_000_000, Regime::Big, estimate);
    let promise = promise(Regime::Big, 0.001);
    let before = [
        "job     000000000000, 1000000 tasks",
        "task    about 200 ms, measured on 8 runs here",
        "expect  28 h on this device, 9.3 h with your fleet, 16 min with the mesh",
        "        2.2 days of others' processor time, about 19M nano-credits, at most 50M",
        "checks  up to 0.1 % wrong on average if 20 % of bidders cheat",
    ];
    let expected = spending(Some(19_417_475), Some(50_000_000), 0);
    assert_before(&job, &promise, &expected, &before);
    let after = [
        "done    1000000 tasks in 1 min 15 s; runs: 9709 here, 998291 elsewhere, 7 void",
        "checks  1 claim refuted; up to 0.1 % wrong on average if 20 % of bidders cheat",
        &format!("cost    19M nano-credits: credit between peers, {REDEEMABLE}"),
        "result  in ./out/",
    ];
    let paid = spending(None, None, 19_500_000);
    assert_after(&job, [9_709, 998_291, 7], &promise, &paid, &after);
}

#[test]
fn the_last_lines_say_what_ran_once_and_what_holds_for_a_merged_answer() {
    let below = |merged, answer_risk, ran_once| {
        let promise = Promise {
            merged,
            answer_risk,
            ..promise(Regime::Big, 0.001)
        };
        let said = ending::quality(&promise, &[], 0, ran_once, &spending(None, None, 0));
        Vec::from_iter(said[0].lines().skip(1).map(|line| line.trim().to_owned()))
    };
    let once = "920 results ran only once, outside your fleet; --answer-risk checks all";
    let twice = "every result from outside your fleet ran at least twice";
    let bound =
        "chance that colluders changed the merged answer: at most 30 %; --answer-risk lowers it";
    let no_bound = "one wrong result can change the merged answer";
    assert_eq!(below(false, None, Some(920)), [once]);
    assert_eq!(below(true, Some(0.3), Some(0)), [twice, bound]);
    assert_eq!(below(true, None, Some(920)), [once, no_bound]);
    assert_eq!(below(true, None, None), [no_bound]);
}

#[test]
fn a_fleet_works_for_nothing() {
    let estimate = Estimate {
        here_ms: 1_800_000,
        fleet_ms: Some(600_000),
        ..ALONE
    };
    let job = job(3_600, Regime::Unknown, estimate);
    let promise = promise(Regime::Unknown, 0.0);
    let free = spending(None, None, 0);
    let before = [
        "job     000000000000, 3600 tasks",
        "task    about 1.0 s, measured on 8 runs here",
        "expect  30 min on this device, 10 min with your fleet",
        "        no cost",
        "checks  no wrong results: only your own devices run tasks",
    ];
    assert_before(&job, &promise, &free, &before);
    let after = [
        "done    3600 tasks in 1 min 15 s; runs: 1200 here, 2400 elsewhere",
        "checks  no wrong results: only your own devices run tasks",
        "result  in ./out/",
    ];
    assert_after(&job, [1_200, 2_400, 0], &promise, &free, &after);
}

#[test]
fn a_lonely_job_takes_as_long_as_it_takes() {
    let estimate = Estimate {
        runs: 1,
        here_ms: 12_000_000,
        ..ALONE
    };
    let job = job(12_000, Regime::Unknown, estimate);
    let promise = promise(Regime::Unknown, 0.0);
    let free = spending(None, None, 0);
    let before = [
        "job     000000000000, 12000 tasks",
        "task    about 1.0 s, measured on 1 run here",
        "expect  3.3 h on this device",
        "        no cost",
        "checks  no wrong results: only your own devices run tasks",
    ];
    assert_before(&job, &promise, &free, &before);
    let after = [
        "done    12000 tasks in 1 min 15 s; runs: 12000 here",
        "checks  no wrong results: only your own devices run tasks",
        "result  in ./out/",
    ];
    assert_after(&job, [12_000, 0, 0], &promise, &free, &after);
}

#[test]
fn a_change_takes_one_line_that_says_why() {
    let free = spending(None, None, 0);
    let mut forecast = Forecast::default();
    let first = Estimate {
        here_ms: 400_000,
        ..ALONE
    };
    let alone = job(400, Regime::Unknown, first);
    forecast.update(&alone, &promise(Regime::Unknown, 0.0), &free);

    let helped = job(400, Regime::Middle, first);
    assert!(forecast.is_outdated(&helped));
    let promise = promise(Regime::Middle, 0.0042);
    let lines = forecast.update(&helped, &promise, &free);
    assert_eq!(
        lines,
        ["checks  others help now: up to 0.42 % wrong on average if 20 % of bidders cheat"]
    );
    assert_fits(&lines);

    let longer = |task_us| Estimate {
        task_us,
        here_ms: 400 * task_us / 1_000,
        ..ALONE
    };
    assert!(!forecast.is_outdated(&job(400, Regime::Middle, longer(1_900_000))));
    let slow = job(400, Regime::Middle, longer(3_000_000));
    assert!(forecast.is_outdated(&slow));
    let lines = forecast.update(&slow, &promise, &free);
    assert_eq!(
        lines,
        ["expect  now 20 min for the job; a task takes 3.0 s, longer than at first"]
    );
    assert_fits(&lines);
}

#[test]
fn how_results_are_checked_is_said_before_a_task_has_ended() {
    let free = spending(None, None, 0);
    let mut forecast = Forecast::default();
    let begun = |regime| JobSummary {
        estimate: None,
        ..job(24, regime, ALONE)
    };
    assert!(!forecast.is_outdated(&begun(Regime::Unknown)));
    let small = begun(Regime::Small);
    assert!(forecast.is_outdated(&small));
    assert_eq!(
        forecast.update(&small, &promise(Regime::Small, 0.0), &free),
        ["checks  no wrong results: this device checks every task"]
    );
    assert_eq!(
        forecast.update(
            &begun(Regime::Middle),
            &promise(Regime::Middle, 0.01),
            &free
        ),
        ["checks  too long to check: up to 1 % wrong on average if 20 % of bidders cheat"]
    );
}

#[test]
fn a_cost_that_is_not_final_says_so() {
    let said = |owed, may_follow| {
        let spending = Spending {
            may_follow,
            ..spending(None, None, owed)
        };
        let lines = ending::quality(&promise(Regime::Small, 0.0), &[], 0, None, &spending);
        assert_fits(&lines);
        lines[1..].to_vec()
    };
    let late = [
        &format!("cost    0.000 nano-credits: credit between peers, {REDEEMABLE}"),
        "        up to 7884.000 more, if slower workers deliver in the next seconds",
    ];
    assert_eq!(said(0, Some(nano(7_884))), late);
    assert_eq!(said(20, None)[1], "        not final: the job continues");
}

#[test]
fn the_terms_are_held_back_only_while_a_job_is_short_and_at_home() {
    let short = job(8, Regime::Unknown, ALONE);
    let long = Estimate {
        here_ms: 90_000,
        ..ALONE
    };
    for (later, seconds) in [
        (job(8, Regime::Unknown, long), 0),
        (job(8, Regime::Small, ALONE), 0),
        (short.clone(), 60),
    ] {
        let mut told = Forecast::brief("terms".into(), false);
        assert!(told.due_terms(&short, Duration::ZERO).is_empty());
        assert!(!told.is_outdated(&short));
        assert_eq!(
            told.due_terms(&later, Duration::from_secs(seconds)),
            ["terms"]
        );
        assert!(told.is_outdated(&later) && !told.is_brief());
    }
}
