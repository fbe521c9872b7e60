//! Why a relay carries no traffic.

use crate::declare;

declare! {
    RELAY_LIMIT = "relay_limit":
        "a relay has reached its daily limit for this device, or for a peer that it calls",
        "wait, add another public peer with `pocketmesh bootstrap add`, or ask the relay's owner \
         to raise `provide.relay_per_peer` and `provide.relay_per_day`";
    RELAY_DAMAGED = "relay_damaged":
        "nothing is relayed, because the file with today's counts is damaged",
        "wait a day, or remove it, so that today's limits begin again";
}
