//! Why an exit or a proxy does not work.

use pocketmesh_api::declare;

declare! {
    CONSENT_VOID = "consent_void":
        "the exit is off, because your consent to it is damaged or a copy",
        "give it again with `pocketmesh exit enable`";
    PROXIES_DAMAGED = "proxies_damaged":
        "the list of kept proxies is damaged",
        "remove exit/proxies.json, and run `pocketmesh proxy --keep` again";
    PROXY_PORT_TAKEN = "proxy_port_taken":
        "a kept proxy cannot listen on its port",
        "free that port, or run `pocketmesh proxy stop PORT`";
}
