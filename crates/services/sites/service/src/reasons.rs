//! Why a site is not served as its publisher wants, and why an edge is idle.

use pocketmesh_api::declare;

declare! {
    SITE_DOWN = "site_down": "no edge serves the site", "see `pocketmesh site status`";
    SITES_DAMAGED = "sites_damaged":
        "no site is published or served, because their state cannot be read",
        "`pocketmesh doctor` names the damaged file";
    MOVED = "moved":
        "another device with your words publishes and pays now",
        "publish here to take the site back";
    FILES_MISSING = "files_missing":
        "this device lacks the newest version, so no edge is paid",
        "publish the folder again";
    OFFLINE = "offline":
        "your rules keep this device offline, so nothing is sent or paid",
        "see `pocketmesh status --why`";
    CUT_OFF = "cut_off":
        "this device is offline, as no peer on the internet answers",
        "check its line, and that a public peer of the mesh runs";
    REMOVING = "removing":
        "these edges have not confirmed the removal, and may still serve the site",
        "keep the daemon running";
    FEW_EDGES = "few_edges":
        "the site has fewer edges than you want",
        "have the owner of an edge run `pocketmesh edge allow NAME`";
    EDGE_UNFIT = "edge_unfit":
        "a peer has accepted the site, but lacks space, asks too much or fails --require",
        "see its `edge.space`, your `site.max_rent` and `site.max_fee`, and `peers list --wide`";
    EDGE_FAILING = "edge_failing":
        "a failing edge earns nothing, and is replaced after `site.patience` if another has \
         accepted the site",
        "tell its owner";
    EDGE_ALTERED = "edge_altered":
        "an edge has altered a file, so it was dropped without pay",
        "stop using its links, and name the edges that you trust with --with";
    EDGE_SANDBOXED = "edge_sandboxed":
        "an edge serves the site only in a sandbox, where storage, workers and links from / fail",
        "have its owner update it, and open `edge.site_ports` in the firewall";
    HTTPS_ORDERED = "https_ordered":
        "the certificate for a domain is ordered",
        "ask again with `pocketmesh site status`";
    NO_HTTPS = "no_https":
        "no edge serves a domain of the site, or none has a certificate for it",
        "have an edge's owner add it with `edge allow --domain`, and point it at that edge's ports \
         80 and 443";
    EDGE_OFF = "edge_off":
        "this device serves no sites",
        "`pocketmesh edge enable` says what that would mean";
    PORT_CLOSED = "port_closed":
        "this device cannot open its ports as an edge",
        "correct that with `pocketmesh edge enable`";
    PAUSED = "paused":
        "your rules pause this device, so readers get error 503",
        "see `pocketmesh status --why`";
    NO_SITES = "no_sites":
        "you have accepted no site",
        "publish one in your fleet, or run `pocketmesh edge allow NAME`";
    NO_SITE_PORT = "no_site_port":
        "a site that this device serves has no port of its own",
        "free the port, or change `edge.site_ports`";
    CERTIFICATE_MISSING = "certificate_missing":
        "a certificate of this edge was not issued",
        "check that the domain leads to port 80 of this device";
    CERTIFICATE_EXPIRING = "certificate_expiring":
        "a certificate of this edge is not renewed, and expires soon",
        "check that the domain leads to port 80 of this device, or renew your own certificate";
    CERTIFICATE_EXPIRED = "certificate_expired":
        "a certificate of this edge has expired, so browsers refuse it",
        "check that the domain leads to port 80 of this device, or renew your own certificate";
}
