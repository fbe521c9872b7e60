//! Why debts are not settled on the chain.

use pocketmesh_api::declare;

declare! {
    SETTLEMENT_HELD = "settlement_held":
        "settlement on the chain is held up",
        "keep the daemon running: it tries again";
}
