//! How this device could earn more, and why a project gets no gift.

use crate::declare;

declare! {
    MORE_CORES = "more_cores":
        "there is work, and this device shares only some of its cores",
        "share more with `pocketmesh config set provide.cores N`";
    STAY_ONLINE = "stay_online":
        "no setting has cost this device an offer lately",
        "keep it online, because clients prefer a steady one";
    SUPPORT_ON_CHAIN = "support_on_chain":
        "this device has joined a chain, so its projects are served like anybody else",
        "give from another data folder";
    DENIED_HERE = "denied_here":
        "you have denied a project that you support, so it gets nothing",
        "see `pocketmesh deny list`";
}
