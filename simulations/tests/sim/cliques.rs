//! Cheats that game the auction. `pocketmesh-sim cliques` is the long form.

use crate::passes;
use pocketmesh_sim::{Report, Scenario, World, cliques::Attack, report::RunInfo};

/// Wrong results are too rare to count in a short run. So the clique is honest here, and the test
/// counts how many of its results nobody else has run.
#[test]
fn no_attack_gets_more_results_past_the_checks_than_the_plan_allows() {
    // cross-checks.md §3, for 100 tasks.
    let may_pass = 0.072 / 1.072;
    for attack in Attack::ALL {
        let figures = ["clique_results", "clique_confirmed"];
        let [results, confirmed] = attack.sums((100, 0.0), 1..=12, figures).unwrap();
        let allowed = may_pass * results;
        println!("{attack:?}: {confirmed} of {results}");
        assert!(results > 400.0, "{attack:?}");
        assert!(confirmed <= allowed + 2.0 * allowed.sqrt(), "{attack:?}");
    }
}

#[test]
fn each_attack_is_caught_and_its_job_ends() {
    for attack in Attack::ALL {
        let figures = ["windows_voided_drawn", "jobs_settled"];
        let [voided, ended] = attack.sums((100, 1.0), 1..=2, figures).unwrap();
        assert!(voided > 0.0 && ended == 2.0, "{attack:?}");
    }
}

#[test]
fn a_clique_that_owes_work_is_invited_until_it_lies() {
    let invited = |lies| {
        Attack::OweWork
            .sums((100, lies), 1..=1, ["invitations"; 2])
            .unwrap()[0]
    };
    assert_eq!([invited(0.0), invited(1.0)], [10.0; 2]);
}

#[test]
fn bidders_that_are_late_or_too_dear_count_for_the_share_of_a_clique() {
    passes("cliques", 1);
}

/// One of five workers lies now and then, in a job whose results mostly run once.
fn with_one_liar(merged: &str, seed: u64) -> Report {
    let scenario = format!(
        r#"
        about = "one liar"
        overlay = {{ hub = 0 }}
        peers = [
          {{ name = "laptop", count = 1, slots = 4, per_prefix = 1 }},
          {{ name = "workers", count = 4, per_prefix = 1 }},
          {{ name = "liar", count = 1, per_prefix = 1, behaviour = {{ sometimes = 0.02 }} }},
        ]
        phases = [{{ name = "work", seconds = 20 }}]
        [[jobs]]
        by = "laptop"
        count = 1
        tasks = 2000
        task_ms = 1000
        own_slots = 4
        policy = {{ audited = {{ error = 1e-3, saboteurs = 0.2 }} }}
        {merged}
        "#
    );
    let mut world = World::new(Scenario::parse(&scenario).expect("a scenario"), seed, None);
    world.run();
    let report = Report::of(&world, RunInfo::default());
    assert!(report.passed(), "{}", report.table());
    report
}

#[test]
fn one_liar_changes_no_merged_answer() {
    for seed in 1..=5 {
        let report = with_one_liar("fan_in = 0", seed);
        assert_eq!(report.figure("accepted_wrong"), 0.0);
        assert_eq!(report.figure("tasks_reopened"), 0.0);
    }
}

#[test]
fn no_lie_of_a_refuted_worker_stays() {
    // In most runs, the liar is caught before one of its lies is final.
    let reports = (1..=100).map(|seed| with_one_liar("", seed));
    let corrected = reports
        .filter(|report| report.figure("tasks_reopened") > 0.0)
        .inspect(|report| assert_eq!(report.figure("accepted_wrong"), 0.0))
        .find(|report| report.figure("tasks_corrected") > 0.0);
    assert!(corrected.is_some(), "no lie was ever final");
}
