//! Peers are restored from backups: nothing is paid twice, new work is paid, and no job stalls.

use crate::passes;

/// Runs one seed after another until there were this many restores.
fn restore(times: f64) {
    let figures = [
        "restores",
        "clients_caught_up",
        "payees_caught_up",
        "new_seats_paid",
    ];
    let mut sums = [0.0; 4];
    let mut seed = 0;
    while sums[0] < times {
        seed += 1;
        let report = passes("restores", seed);
        for (sum, figure) in sums.iter_mut().zip(figures) {
            *sum += report.figure(figure);
        }
    }
    println!("{seed} seeds: {figures:?} = {sums:?}");
    assert!(
        sums[3] > times,
        "work was done and paid between the restores"
    );
}

#[test]
fn fifty_restores_break_no_rule() {
    restore(50.0);
}

#[test]
#[ignore = "a long form: `just restores`"]
fn a_thousand_restores_break_no_rule() {
    restore(1_000.0);
}
