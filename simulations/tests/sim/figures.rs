//! The scenarios that tests run, and the figures they must reach. `just long simulations` runs the
//! long forms, which are ignored here.

use crate::{passes, scenario};
use pocketmesh_sim::{Report, World, report::RunInfo};

#[test]
fn the_smoke_scenario_passes() {
    passes("smoke", 1);
}

#[test]
fn a_hundred_peer_hours_with_all_faults_and_attackers_are_safe() {
    assert_eq!(passes("safety-short", 1).figure("honest_refuted"), 0.0);
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn a_thousand_peer_hours_with_all_faults_and_attackers_are_safe() {
    let report = passes("safety", 1);
    assert!(report.figure("peer_hours") >= 1_000.0);
    assert_eq!(report.figure("honest_refuted"), 0.0);
}

#[test]
fn traffic_per_peer_and_time_to_lease_do_not_grow_with_the_mesh() {
    costs_as_much_as_a_thousand_peers("scale-2500");
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn traffic_per_peer_and_time_to_lease_do_not_grow_up_to_ten_thousand_peers() {
    costs_as_much_as_a_thousand_peers("scale-10000");
}

fn costs_as_much_as_a_thousand_peers(scenario: &str) {
    let small = passes("scale-1000", 1);
    let large = passes(scenario, 1);
    for figure in [
        "bytes_per_peer_s",
        "direct_bytes_per_peer_s",
        "direct_messages_per_peer_s",
        "gossip_bytes_per_peer_s",
        "gossip_messages_per_peer_s",
        "bids_per_offer",
    ] {
        let ratio = large.figure(figure) / small.figure(figure);
        assert!((0.8..=1.2).contains(&ratio), "{figure}: {ratio}");
    }
    let ratio = large.figure("offer_to_lease_ms_p50") / small.figure("offer_to_lease_ms_p50");
    assert!(
        ratio < 4.0 / 3.0,
        "it grows no faster than the logarithm: {ratio}"
    );
}

#[test]
fn attackers_are_caught_and_honest_peers_are_not_blamed() {
    for name in [
        "wrong",
        "sometimes",
        "lazy",
        "copier",
        "sleeper",
        "whitewash",
        "no-show",
        "withholder",
        "underbid",
    ] {
        passes(name, 1);
    }
}

#[test]
fn requesters_that_take_bids_or_slots_do_not_delay_others() {
    passes("never-answers", 1);
    passes("long-tasks", 1);
}

#[test]
fn jobs_run_behind_one_router_one_relay_and_full_queues() {
    for name in ["room", "relayed", "late-bids", "village"] {
        passes(name, 1);
    }
}

#[test]
fn pools_keep_the_bound_through_crashes_if_half_of_the_workers_lie() {
    // The bound is on the mean. Most runs accept no lie, and a few accept all those of a pool.
    let wrong = (1..=20).map(|seed| passes("room-liars", seed).figure("accepted_wrong_share"));
    let mean = wrong.sum::<f64>() / 20.0;
    assert!(mean <= 1e-3, "{mean}");
}

#[test]
fn a_requester_restarts_while_it_audits_most_of_a_pool() {
    // With this seed, it then has thousands of audits and no lease.
    passes("room-liars", 31);
}

#[test]
fn a_campaign_delivers_as_it_goes_and_keeps_what_it_has() {
    passes("campaign", 1);
}

#[test]
fn most_small_jobs_need_no_auction() {
    passes("standing", 1);
}

#[test]
fn long_tasks_finish_on_busy_devices() {
    passes("loaded", 1);
}

#[test]
fn suspended_tasks_outlast_short_pauses() {
    let suspending = passes("short-pauses", 1).figure("job_s_p50");
    let mut plan = scenario("short-pauses");
    plan.provide.short_pause_s = 0;
    let mut world = World::new(plan, 1, None);
    world.run();
    let returning = Report::of(&world, RunInfo::default()).figure("job_s_p50");
    assert!(
        returning > 2.0 * suspending,
        "{returning} s and {suspending} s"
    );
}

#[test]
fn the_bound_for_strangers_holds_beside_the_owners_devices() {
    passes("local-first", 1);
    passes("fleet-mixed", 1);
}

#[test]
fn a_requester_that_voids_everything_refutes_nobody() {
    let report = passes("hostile-requester", 1);
    assert_eq!(report.figure("honest_refuted"), 0.0);
}

#[test]
fn audits_of_a_big_job_keep_the_error_below_the_target() {
    let report = passes("audited", 1);
    assert!(report.figure("accepted_wrong_share") <= 1e-3);
}

#[test]
fn a_clique_gains_nothing_by_speed_or_new_identities() {
    passes("instant-nothing", 1);
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn a_clique_gains_nothing_by_rare_lies_or_by_running_away() {
    for scenario in ["instant", "instant-names", "hit-and-run"] {
        passes(scenario, 1);
    }
}

#[test]
fn inflated_fuel_is_not_paid() {
    assert_eq!(passes("inflating", 1).figure("liars_pay"), 0.0);
}

#[test]
fn a_requester_without_credit_gets_only_the_allowance_and_friends_can_share() {
    let report = passes("credit-allowance", 1);
    assert!(report.figure("gigafuel_for_others") <= 50.0 * 200.0);
    let friends = passes("credit-idle", 1);
    assert_eq!(
        (
            friends.figure("seats_paid"),
            friends.figure("credits_under_way")
        ),
        (800.0, 0.0)
    );
}

#[test]
fn a_project_gets_its_shares_and_new_keys_gain_nothing() {
    passes("support", 1);
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn a_project_gets_its_shares_for_a_month_and_of_a_thousand_volunteers() {
    passes("support-month", 1);
    passes("support-1000", 1);
}

#[test]
fn the_devices_of_one_owner_share_a_job_without_audits_and_credit() {
    passes("fleet", 1);
}

#[test]
fn the_bound_holds_if_one_owner_has_half_of_the_devices_and_lies_on_all() {
    let wrong = (1..=5).map(|seed| passes("owners", seed).figure("accepted_wrong_share"));
    assert!(wrong.sum::<f64>() / 5.0 <= 1e-3);
}
