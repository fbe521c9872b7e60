//! Relays, and cheats with many keys at one address. `pocketmesh-sim addresses` is the long form.

use pocketmesh_sim::addresses::{Race, Threat};

/// If the relayed homes counted as one bidder, about ten of these lies would become final.
#[test]
fn no_relay_and_no_further_key_breaks_the_bound() {
    for threat in Threat::ALL {
        let wrong = threat.wrong(1..=10).unwrap();
        assert!(wrong <= 4.0, "{threat:?}: {wrong} of 1,000");
    }
}

#[test]
fn relayed_homes_speed_a_job_up_and_one_address_cannot_undo_that() {
    for race in Race::ALL {
        let speedup = race.speedup(2).unwrap();
        assert!(speedup >= race.required, "{race:?}: {speedup:.2}");
    }
}
