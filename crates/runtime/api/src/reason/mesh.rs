//! What keeps a closed mesh from working well.

use crate::declare;

declare! {
    JOIN_UNDECIDED = "join_undecided":
        "ben/pc@kU13XHfT has joined while its invitation was being withdrawn, and gets no service",
        "ask its owner whether that is their device; the founder or a deputy then runs `pocketmesh \
         mesh admit NAME` or `pocketmesh mesh remove NAME`";
    AWAITS_CONFIRMATION = "awaits_confirmation":
        "ben/pc lacks permissions that its owner had here before",
        "ask its owner whether that is their device, then run `pocketmesh grants confirm NAME` or \
         `pocketmesh grants decline NAME`";
    MESH_APART = "mesh_apart":
        "no other member is connected",
        "if one is on, send it what `pocketmesh mesh reply` prints";
    LOOKUP_SILENT = "lookup_silent":
        "the lookup gets no answer, so this device cannot find members whose addresses have changed",
        "check that it is online, that its network lets UDP out, and the setting `lookup_nodes`; \
         meanwhile, send a member what `pocketmesh mesh reply` prints";
    MEMBER_UNREACHED = "member_unreached":
        "ben/pc is online, but this device has found no way to it",
        "let the port in the addresses of `pocketmesh status` through the firewall or router of either \
         device; between homes, a third member that is reachable also helps";
    CLOCKS_DIFFER = "clocks_differ":
        "the clock of ben/pc is 1 h 00 min ahead of this device's",
        "compare them with a phone's clock, and correct the wrong one: until then they run no \
         sandboxed jobs for each other";
    OTHER_RELEASE = "other_release":
        "ben/pc (0.6.0) has another release: backups, relays, payments and removals still work, but \
         no jobs, models, studies, sites or exits are shared",
        "upgrade the devices with the older release; `pocketmesh mesh members` shows the versions";
    NONE_REACHABLE = "none_reachable":
        "no member is known to be reachable from the internet, so phones on mobile data cannot \
         connect, and a home with a new address needs `pocketmesh mesh reply`",
        "switch UPnP on in the routers of two homes, or forward their ports";
    ONE_REACHABLE = "one_reachable":
        "only one home is reachable from the internet, so newcomers and phones depend on it",
        "switch UPnP on in the router of a second home, or forward its port";
    MEMBERS_AS_STRANGERS = "members_as_strangers":
        "this device gives members no more than strangers",
        "`pocketmesh config set provide.members true` allows them long tasks and all of \
         `keep.space`, and connects them while this device is private or paused";
}
