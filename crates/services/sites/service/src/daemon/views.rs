//! How the own sites and this edge stand, and why.

use super::{certificates, host::Host, links::Serving};
use crate::{
    api::{self, EdgeState, EdgeStatus, HostedSite, OpenedSite, Site, SiteEdge},
    reasons, settings,
};
use pocketmesh_api::{Answer, Finding, Reason, reason, transfer::Transfer};
use pocketmesh_host::{Health, View, transfer};
use pocketmesh_io::now;
use pocketmesh_network::{Handle, Hindrance};
use pocketmesh_protocol::services::sites::Publisher;
use pocketmesh_sites::{Download, Hosted, Own, PortError, Sites};
use pocketmesh_types::{
    UnixTime,
    site::{Edge, SiteName, Verdict},
};
use std::sync::Arc;

/// The sites that this device publishes, and those that it has opened.
pub fn sites(view: View<'_>, network: &Handle, sites: &Sites, is_enrolling: bool) -> api::Sites {
    let all = sites
        .publisher
        .all()
        .into_iter()
        .filter(|(_, own)| !own.is_gone());
    let mut own =
        Vec::from_iter(all.map(|(name, own)| site(view, network, name, &own, is_enrolling)));
    own.sort_by(|a, b| a.label.cmp(&b.label));
    let opened = sites.gateway.opened().into_iter();
    api::Sites {
        own,
        restoring: None,
        opened: opened
            .map(|(name, liars)| OpenedSite {
                name,
                url: sites.gateway.url(name),
                liars,
            })
            .collect(),
    }
}

fn site(view: View<'_>, network: &Handle, name: SiteName, own: &Own, is_enrolling: bool) -> Site {
    let publisher = view.peer.services().sites.publishers().get(&name);
    let head = &own.head.body;
    let edges = Vec::from_iter(
        head.roster
            .iter()
            .map(|edge| site_edge(name, own, publisher, edge)),
    );
    let is_unasked = own.is_tended_by(view.peer.me())
        && edges.iter().any(|edge| edge.state == EdgeState::Unasked);
    Site {
        label: own.label.clone(),
        name,
        published: UnixTime(head.serial),
        is_removed: head.content.is_none(),
        files: own.files().unwrap_or(0) as u64,
        bytes: head.content.as_ref().map_or(0, |content| content.bytes),
        earlier: own.earlier() as u32,
        wanted: head.wanted as u32,
        is_visiting: is_enrolling || is_unasked || publisher.is_some_and(Publisher::is_visiting),
        is_searching: publisher.is_some_and(Publisher::is_requesting_quotes),
        findings: publisher
            .map(|publisher| findings(view, network, name, own, publisher, &edges))
            .unwrap_or_default(),
        links: Serving::new(own, &edges).links(),
        notes: own.notes.clone(),
        transfer: None,
        edges,
    }
}

/// How much of a site has reached its edges, while any is fetching it.
pub fn upload(network: &Handle, own: &Own) -> Option<Transfer> {
    let head = &own.head.body;
    let mut fetching = own.upload.fetching(head.serial);
    fetching.retain(|&edge, _| head.has_edge(edge));
    let total = head.content.as_ref()?.bytes;
    let unsent = fetching
        .keys()
        .map(|&edge| own.upload.unsent(edge, head.roster.len()));
    let done = total.saturating_sub(unsent.max()?);
    Some(transfer::view(
        network,
        own.upload.uplink.activity(),
        done,
        total,
        fetching.into_keys(),
    ))
}

/// How far a restore is.
pub fn download(network: &Handle, download: &Download) -> Transfer {
    transfer::view(
        network,
        &download.activity,
        download.bytes_done(),
        download.bytes_total(),
        download.edges.iter().copied(),
    )
}

fn site_edge(
    name: SiteName,
    own: &Own,
    publisher: Option<&Publisher>,
    Edge { peer, address }: &Edge,
) -> SiteEdge {
    let newest = own.head.body.serial;
    let origins = own.origins.lock().get(peer).cloned().unwrap_or_default();
    let verdict = publisher.and_then(|publisher| publisher.verdict(peer));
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
        url: origins.url(address, name),
        near_url: format!("{}/_near/{name}/", address.origin()),
        state,
        reason,
        left: if let Some(&Verdict::Fetching(left)) = verdict {
            left
        } else {
            0
        },
        prices: publisher.and_then(|publisher| publisher.tabs().get(peer)?.prices),
    }
}

fn findings(
    view: View<'_>,
    network: &Handle,
    name: SiteName,
    own: &Own,
    publisher: &Publisher,
    edges: &[SiteEdge],
) -> Vec<Finding> {
    let head = &own.head.body;
    if head.publisher != view.peer.me() {
        return vec![reasons::MOVED.finding()];
    } else if !own.is_tended_by(head.publisher) {
        return vec![reasons::FILES_MISSING.finding()];
    } else if view.is_offline {
        return vec![reasons::OFFLINE.finding()];
    } else if is_cut_off(view, network, edges) {
        return vec![transfer::offline(reasons::CUT_OFF)];
    } else if head.content.is_none() {
        return vec![reasons::REMOVING.finding()];
    }
    let mut findings = edge_findings(name, own, publisher, edges);
    if view.peer.admission().lacks_mesh && head.chosen.is_empty() {
        let few_edges = reasons::FEW_EDGES.code();
        for finding in findings
            .iter_mut()
            .filter(|finding| finding.code == few_edges)
        {
            finding.remedy += &format!(
                "; you have chosen no mesh, so name others' edges with --with, or {}",
                reason::CHOOSE_MESH
            );
        }
    }
    findings
}

fn edge_findings(
    name: SiteName,
    own: &Own,
    publisher: &Publisher,
    edges: &[SiteEdge],
) -> Vec<Finding> {
    let head = &own.head.body;
    let mut findings = Vec::from_iter(publisher.tabs().struck_off(now()).map(|edge| {
        let text = format!(
            "{} has altered a file, so it was dropped without pay",
            edge.short()
        );
        reasons::EDGE_ALTERED.saying(text)
    }));
    if edges.iter().any(|edge| edge.state == EdgeState::Failing) {
        findings.push(reasons::EDGE_FAILING.finding());
    }
    findings.extend(Serving::new(own, edges).findings());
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
        let otherwise = match edges.len() {
            _ if !head.chosen.is_empty() => String::new(),
            0 => ", or serve it from here with `pocketmesh edge enable`".into(),
            enough => format!(", or publish with `--edges {enough}`"),
        };
        findings.push(Finding::new(
            reasons::FEW_EDGES,
            text,
            &format!("have {who} run `pocketmesh edge allow {name}`{otherwise}"),
        ));
        if publisher.unfit() > 0 {
            findings.push(reasons::EDGE_UNFIT.finding());
        }
    }
    findings
}

/// Whether an outage of our own explains that an edge does not serve, or that there is none.
fn is_cut_off(view: View<'_>, network: &Handle, edges: &[SiteEdge]) -> bool {
    if edges.is_empty() {
        return network.is_offline() && view.peer.peers().next().is_none();
    }
    edges.iter().any(|edge| {
        edge.state != EdgeState::Serving
            && edge.peer != view.peer.me()
            && network.hindrance(edge.peer) == Some(Hindrance::Offline)
    })
}

/// This device as an edge. `sites` is `None` if the service was never used.
pub fn edge(view: View<'_>, sites: Option<&Sites>, is_paused: bool) -> EdgeStatus {
    let config = view.config.table::<settings::Edge>();
    let row = |site: Hosted| {
        let sale = view.peer.services().sites.sales().get(&site.name);
        HostedSite {
            name: site.name,
            url: site.url,
            domains: site.domains,
            is_hired: site.is_hired,
            published: site.serial.map(UnixTime),
            obstacle: site.obstacle,
            bytes: site.bytes,
            prices: sale.map(|sale| sale.prices),
            last_paid: sale.and_then(|sale| sale.last_paid),
            hits: site.hits,
            sent: site.sent,
        }
    };
    let edge = sites.filter(|_| config.listen.is_some()).map(|it| &it.edge);
    let hosted = edge.map(|it| it.hosted()).unwrap_or_default();
    let states = edge.map(|it| it.certificates()).unwrap_or_default();
    let port = edge.map(|it| it.port());
    let ports = edge.map(|it| it.port().err().or(it.web_failure()).map_or(Ok(()), Err));
    let mut findings = Vec::from_iter(why_idle(ports, is_paused, &hosted));
    findings.extend(
        states
            .iter()
            .filter_map(|it| certificates::finding(it, config)),
    );
    findings.extend(hosted.iter().filter_map(why_sandboxed));
    EdgeStatus {
        is_on: config.listen.is_some(),
        listens: port.and_then(Result::ok).map(|address| address.to_string()),
        space: config.space.0,
        used: hosted.iter().map(|site| site.bytes).sum(),
        sites: hosted.into_iter().map(row).collect(),
        certificates: states
            .iter()
            .map(|it| certificates::view(it, config))
            .collect(),
        denied: config
            .denied_sites
            .iter()
            .map(ToString::to_string)
            .chain(config.denied_files.iter().map(ToString::to_string))
            .collect(),
        findings,
    }
}

/// `ports` is `None` while the edge is off.
fn why_idle(
    ports: Option<Result<(), PortError>>,
    is_paused: bool,
    hosted: &[Hosted],
) -> Option<Finding> {
    match ports {
        None => Some(reasons::EDGE_OFF.finding()),
        Some(Err(why)) => Some(reasons::PORT_CLOSED.saying(why.to_string())),
        _ if is_paused => Some(reasons::PAUSED.finding()),
        _ if hosted.is_empty() => Some(reasons::NO_SITES.finding()),
        _ => None,
    }
}

fn why_sandboxed(site: &Hosted) -> Option<Finding> {
    let why = site.port_failure.as_ref()?;
    Some(reasons::NO_SITE_PORT.saying(format!(
        "the site {} has no port of its own ({why})",
        site.name
    )))
}

const EDGE_FAILURES: [Reason; 2] = [reasons::PORT_CLOSED, reasons::CERTIFICATE_EXPIRED];
const EDGE_WARNINGS: [Reason; 3] = [
    reasons::NO_SITE_PORT,
    reasons::CERTIFICATE_EXPIRING,
    reasons::CERTIFICATE_MISSING,
];

/// The findings of `site status` and `edge list` that are no choice of the owner.
pub async fn health(host: Arc<Host>) -> Answer<Health> {
    let mut health = Health::default();
    let opened = match host.opened() {
        None => return Ok(health),
        Some(Ok(opened)) => opened,
        Some(Err(error)) => {
            let text = "no site is published or served";
            health.failures.push(Finding::new(
                reasons::SITES_DAMAGED,
                text,
                &error.to_string(),
            ));
            return Ok(health);
        }
    };
    let network = host.context.network.clone();
    let look = move |view: View<'_>| {
        for site in sites(view, &network, &opened, false).own {
            add_site(&mut health, site, view.is_offline);
        }
        for finding in edge(view, Some(&opened), false).findings {
            if finding.is_any(&EDGE_FAILURES) {
                health.failures.push(finding);
            } else if finding.is_any(&EDGE_WARNINGS) {
                health.warnings.push(finding);
            }
        }
        health
    };
    host.context.event_loop.ask(look).await
}

fn add_site(health: &mut Health, site: Site, is_offline: bool) {
    let label = &site.label;
    let all_fail = site
        .edges
        .iter()
        .all(|edge| edge.state == EdgeState::Failing);
    // A device that its rules keep offline cannot know how its edges are.
    if all_fail && !site.edges.is_empty() && !site.is_removed && !is_offline {
        // If the edges are its only peers on the internet, their end looks like an outage here.
        let text = if site.findings.iter().any(|it| it.is(reasons::CUT_OFF)) {
            format!("this device is offline, or no edge serves the site {label}")
        } else {
            format!("no edge serves the site {label}")
        };
        let remedy = format!("see `pocketmesh site status {label}`");
        return health
            .failures
            .push(Finding::new(reasons::SITE_DOWN, text, &remedy));
    }
    for finding in site
        .findings
        .into_iter()
        .filter(|finding| !finding.is(reasons::MOVED))
    {
        let text = format!("{label}: {}", finding.text);
        health.warnings.push(Finding { text, ..finding });
    }
}
