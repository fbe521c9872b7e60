//! What work buys. `pocketmesh-sim favours` is the long form.

use crate::passes;

#[test]
fn debtors_are_invited_and_check_nothing() {
    let report = passes("favours", 1);
    assert!(report.figure("invitations") > 10.0, "{}", report.table());
    // Its checker knows the upper bound.
    assert!(report.figure("precedence_of_work_most") > 1.0);
}
