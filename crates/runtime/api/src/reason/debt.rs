//! A limit of debt is reached.
//!
//! Numbers and names in the sentences are examples. The daemon reports the real ones.

use crate::declare;

declare! {
    DEBT_LIMIT = "debt_limit":
        "this device has reached its limit of debt for relay at PEER, and gets only what is free \
         there",
        "work for them, or use other peers; `pocketmesh wallet balance` shows the debts";
    DEBTOR_LIMIT = "debtor_limit":
        "the limit of debt for relay is reached for PEER, so this device gives only what is free",
        "use their work, which repays it; `pocketmesh wallet balance` shows the debts";
}
