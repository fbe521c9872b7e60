//! What keeps a closed mesh from working well.

use super::declare;

declare! {
    MESH_APART = "mesh_apart":
        "no other member is connected",
        "if one is on, send it what `pocketmesh mesh reply` prints";
    NONE_REACHABLE = "none_reachable":
        "no member is known to be reachable from the internet, so phones on mobile data cannot \
         connect, and a home with a new address needs `pocketmesh mesh reply`",
        "switch UPnP on in the routers of two homes, or forward their ports";
    ONE_REACHABLE = "one_reachable":
        "only one member is reachable from the internet, so newcomers and phones depend on it",
        "switch UPnP on in the router of a second home, or forward its port";
    MEMBERS_AS_STRANGERS = "members_as_strangers":
        "this device gives members no more than strangers",
        "`pocketmesh config set provide.members true` allows them long tasks and all of \
         `keep.space`, and connects them while this device is private or paused";
}
