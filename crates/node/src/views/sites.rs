//! How the own sites and this edge stand, and why.

use crate::{clock::wall, driver::Driver};
use pocketmesh_api::{
    Finding,
    site::{self as api, EdgeState, EdgeStatus, HostedSite, OpenedSite, Site, SiteEdge},
};
use pocketmesh_protocol::services::sites::Publisher;
use pocketmesh_sites::{Hosted, Own, Sites};
use pocketmesh_types::{
    UnixTime,
    site::{Edge, SiteName, Verdict},
};

pub fn sites(driver: &Driver, sites: &Sites, is_enrolling: bool) -> api::Sites {
    let all = sites
        .publisher
        .all()
        .into_iter()
        .filter(|(_, own)| !own.is_gone());
    let mut own = Vec::from_iter(all.map(|(name, own)| site(driver, name, &own, is_enrolling)));
    own.sort_by(|a, b| a.label.cmp(&b.label));
    let opened = sites.gateway.opened().into_iter();
    api::Sites {
        own,
        opened: opened
            .map(|(name, liars)| OpenedSite {
                name,
                url: sites.gateway.url(name),
                liars,
            })
            .collect(),
    }
}

fn site(driver: &Driver, name: SiteName, own: &Own, is_enrolling: bool) -> Site {
    let publisher = driver.peer().services().sites.publishers().get(&name);
    let head = &own.head.body;
    let edges = Vec::from_iter(
        head.roster
            .iter()
            .map(|it| site_edge(name, head.serial, publisher, it)),
    );
    let is_unasked = own.is_tended_by(driver.peer().me())
        && edges.iter().any(|it| it.state == EdgeState::Unasked);
    Site {
        label: own.label.clone(),
        name,
        published: UnixTime(head.serial),
        is_removed: head.content.is_none(),
        files: own.files().unwrap_or(0) as u64,
        bytes: head.content.as_ref().map_or(0, |it| it.bytes),
        earlier: own.earlier() as u32,
        wanted: head.wanted as u32,
        is_visiting: is_enrolling || is_unasked || publisher.is_some_and(Publisher::is_visiting),
        is_searching: publisher.is_some_and(Publisher::is_canvassing),
        findings: publisher
            .map(|it| findings(driver, name, own, it, &edges))
            .unwrap_or_default(),
        edges,
    }
}

fn site_edge(
    name: SiteName,
    newest: u64,
    publisher: Option<&Publisher>,
    Edge { peer, address }: &Edge,
) -> SiteEdge {
    let verdict = publisher.and_then(|it| it.verdict(peer));
    let (state, reason) = match verdict {
        Some(Verdict::Serving { serial, .. }) if *serial == newest => (EdgeState::Serving, None),
        None | Some(Verdict::Serving { .. }) => (EdgeState::Unasked, None),
        Some(Verdict::Fetching(_)) => (EdgeState::Fetching, None),
        Some(Verdict::Failing(why)) => (EdgeState::Failing, Some(why.clone())),
        Some(Verdict::Lost) => (EdgeState::Failing, Some("it has lost a file".into())),
        Some(Verdict::Altered) => (EdgeState::Failing, Some("it has altered a file".into())),
    };
    SiteEdge {
        peer: *peer,
        url: address.url(name),
        near_url: format!("{}/_near/{name}/", address.origin()),
        state,
        reason,
        left: if let Some(&Verdict::Fetching(left)) = verdict {
            left
        } else {
            0
        },
        prices: publisher.and_then(|it| it.tabs().get(peer)?.prices),
    }
}

fn findings(
    driver: &Driver,
    name: SiteName,
    own: &Own,
    publisher: &Publisher,
    edges: &[SiteEdge],
) -> Vec<Finding> {
    let head = &own.head.body;
    let only = |code, text, remedy| vec![Finding::new(code, text, remedy)];
    if head.publisher != driver.peer().me() {
        return only(
            "moved",
            "another device with your words publishes and pays now",
            "publish here to take the site back",
        );
    } else if !own.is_tended_by(head.publisher) {
        return only(
            "files_missing",
            "this device lacks the newest version, so no edge is paid",
            "publish the folder again",
        );
    } else if driver.rules().device().verdict().is_offline {
        return only(
            "offline",
            "your rules keep this device offline, so nothing is sent or paid",
            "see `pocketmesh status --why`",
        );
    } else if head.content.is_none() {
        return only(
            "removing",
            "these edges have not confirmed the removal, and may still serve the site",
            "keep the daemon running",
        );
    }
    let mut findings = Vec::from_iter(publisher.tabs().struck_off(wall()).map(|edge| {
        let text = format!(
            "{} has altered a file, so it was dropped without pay",
            edge.short()
        );
        Finding::new(
            "edge_altered",
            text,
            "stop using its links, and name the edges that you trust with --with",
        )
    }));
    if edges.iter().any(|it| it.state == EdgeState::Failing) {
        let text = "a failing edge earns nothing, \
         and is replaced after `site.patience` if another has accepted the site";
        findings.push(Finding::new("edge_failing", text, "tell its owner"));
    }
    if edges.len() < head.wanted {
        let who = if head.chosen.is_empty() {
            "the owner of an edge"
        } else {
            "a peer of --with"
        };
        let text = format!(
            "the site has {} of the {} edges that you want",
            edges.len(),
            head.wanted
        );
        findings.push(Finding::new(
            "few_edges",
            text,
            &format!("have {who} run `pocketmesh edge allow {name}`"),
        ));
        if publisher.unfit() > 0 {
            let text =
                "a peer has accepted the site, but lacks space, asks too much or fails --require";
            findings.push(Finding::new(
                "edge_unfit",
                text,
                "see its `edge.space`, your `site.max_rent` and `site.max_fee`, \
                 and `peers list --wide`",
            ));
        }
    }
    findings
}

pub fn edge(driver: &Driver, sites: Option<&Sites>, is_paused: bool) -> EdgeStatus {
    let config = &driver.config().edge;
    let row = |it: Hosted| {
        let sale = driver.peer().services().sites.sales().get(&it.name);
        HostedSite {
            name: it.name,
            url: it.url,
            is_hired: it.is_hired,
            published: it.serial.map(UnixTime),
            obstacle: it.obstacle,
            bytes: it.bytes,
            prices: sale.map(|sale| sale.prices),
            last_paid: sale.and_then(|sale| sale.last_paid),
            hits: it.hits,
            sent: it.sent,
        }
    };
    let hosted = Vec::from_iter(sites.into_iter().flat_map(|it| it.edge.hosted()).map(row));
    let port = sites
        .filter(|_| config.listen.is_some())
        .map(|it| it.edge.port());
    let finding = match &port {
        None => Some(Finding::new(
            "edge_off",
            "this device serves no sites",
            "`pocketmesh edge enable` says what that would mean",
        )),
        Some(Err(why)) => Some(Finding::new(
            "port_closed",
            why,
            "correct that with `pocketmesh edge enable`",
        )),
        _ if is_paused => Some(Finding::new(
            "paused",
            "your rules pause this device, so readers get error 503",
            "see `pocketmesh status --why`",
        )),
        _ if hosted.is_empty() => Some(Finding::new(
            "no_sites",
            "you have accepted no site",
            "run `pocketmesh edge allow NAME`",
        )),
        _ => None,
    };
    EdgeStatus {
        is_on: config.listen.is_some(),
        listens: port.and_then(Result::ok).map(|it| it.to_string()),
        space: config.space.0,
        used: hosted.iter().map(|it| it.bytes).sum(),
        sites: hosted,
        denied: config
            .denied_sites
            .iter()
            .map(ToString::to_string)
            .chain(config.denied_files.iter().map(ToString::to_string))
            .collect(),
        findings: Vec::from_iter(finding),
    }
}
