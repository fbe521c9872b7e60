//! `edge`: this device as a public server of others' sites.

use super::site::{self, page::at_edge};
use crate::{
    api::{EdgeCertificate, EdgeStatus, GET_EDGE, HostedSite},
    args::{Edge, Enable, name_in},
    reasons,
    settings::Edge as EdgeSettings,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output, settings,
    ui::{
        question::confirm,
        report::{findings, report},
    },
};
use pocketmesh_types::{
    BlobId,
    site::{Domain, EdgePrices, SiteName},
    size::Size,
};
use serde_json::{Value, json};
use std::{net::SocketAddr, path::PathBuf};

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Edge) -> Outcome {
    match command {
        Edge::Enable(args) => enable(context, args).await,
        Edge::Disable => {
            let _lock = context.lock_settings();
            change(
                context,
                json!({ "listen": null }),
                "the edge is off, and its files are deleted; the accepted names stay",
            )
            .await
        }
        Edge::Allow { what, domain } => admit(context, &what, true, domain).await,
        Edge::Deny { what } => admit(context, &what, false, Vec::new()).await,
        Edge::List => {
            let edge = context.client().call(GET_EDGE, ()).await?;
            if context.json {
                return output::json(&edge).map(|()| Exit::Complete);
            }
            let sites = String::from_iter(edge.sites.iter().map(lines));
            let certificates = String::from_iter(edge.certificates.iter().map(certificate_line));
            let denied = String::from_iter(edge.denied.iter().map(|it| format!("deny  {it}\n")));
            output::text(format!(
                "edge  {}\n{sites}{certificates}{denied}{}",
                line(&edge),
                findings(&edge.findings)
            ))
            .map(|()| Exit::Complete)
        }
    }
}

/// Returns when the settings are in force.
async fn change(context: &Context, settings: Value, done: &str) -> Outcome {
    if !settings::apply(context, "edge", &settings).await? {
        return report(
            context,
            settings,
            format!("{done}\nthat holds from the start of the daemon on"),
        );
    }
    let edge = context.client().call(GET_EDGE, ()).await?;
    report(
        context,
        settings,
        format!("{done}\n{}", findings(&edge.findings)).trim_end(),
    )
}

async fn enable(context: &Context, args: Enable) -> Outcome {
    let before = context.home()?.config().table::<EdgeSettings>().clone();
    let mut edge = before.clone();
    edge.public = args.public.or(edge.public);
    edge.domain = args.domain.or(edge.domain);
    // The daemon has another current folder. Links stay, because a renewal changes their targets.
    let absolute = |path: Option<PathBuf>| path.map(|it| std::path::absolute(&it).unwrap_or(it));
    edge.cert = absolute(args.cert).or(edge.cert);
    edge.key = absolute(args.key).or(edge.key);
    edge.acme = args
        .acme
        .or(edge.acme)
        .or(args.https.then(|| LETS_ENCRYPT.into()));
    check_certificate(&edge)?;
    if edge.cert.is_some() && edge.domain.is_none() {
        context.note(
            "without --domain, the certificate must cover this device's address, \
             or each site's own domain",
        );
    }
    let space = args.space.unwrap_or(edge.space);
    if space.0 < 1 << 20 {
        return Err(Error::usage(format!(
            "{space} hold no site: add a unit, as in 10GiB"
        )));
    }
    let listen = args
        .listen
        .or(edge.listen)
        .unwrap_or(SocketAddr::from(([0; 4], 8080)));
    if edge.listen.is_none() {
        output::note(format!(
            "This device becomes a PUBLIC web server on {listen}, with up to {space} of its disk.\n\
             It serves your fleet's sites and those that you accept, which can change at any time.\n\
             Readers see your address. You may be liable for what it serves, and get the complaints.\n\
             {}Your rules on hours and data hold.",
            spending::if_priced("The pay is credit by the hour, whatever the traffic. ")
        ));
        if let [first, last] = edge.site_ports[..] {
            output::note(format!(
                "A site without a domain gets a port from {first} to {last}: let readers reach these.\n\
                 Such a site shares its cookies with all that browsers use at this IP address."
            ));
        }
        confirm("enable the edge?", args.yes)?;
    }
    if let Some(directory) = edge.acme.as_ref().filter(|_| edge.acme != before.acme) {
        agree_to_authority(directory, &edge, args.yes)?;
    }
    let _lock = context.lock_settings();
    let settings = port_settings(EdgeSettings {
        listen: Some(listen),
        space,
        ..edge
    });
    if settings::apply(context, "edge", &settings).await? {
        let status = context.client().call(GET_EDGE, ()).await?;
        if let Some(closed) = status
            .findings
            .iter()
            .find(|it| it.is(reasons::PORT_CLOSED))
        {
            settings::apply(context, "edge", &port_settings(before)).await?;
            let remedy = match status.listens {
                None => "name another --listen",
                Some(_) => "correct that, or set `edge.http_port` and `edge.https_port`",
            };
            return Err(Error::failed(format!(
                "{}, so nothing was changed: {remedy}",
                closed.text
            )));
        }
        if before.listen.is_none() {
            site::fill_places(context).await?;
        }
    }
    change(context, settings, &format!("the edge is on at {listen}")).await
}

fn agree_to_authority(directory: &str, edge: &EdgeSettings, yes: bool) -> Result<(), Error> {
    let (authority, terms) = match directory {
        LETS_ENCRYPT => ("Let's Encrypt", "https://letsencrypt.org/repository/"),
        other => (other, "its directory links to them"),
    };
    output::note(format!(
        "The edge opens ports {} and {}, and asks {authority} for certificates.\n\
         You agree to that authority's terms ({terms}).\n\
         It learns this device's address, and may list each domain in PUBLIC logs.",
        edge.http_port.unwrap_or(80),
        edge.https_port,
    ));
    confirm("agree, and use this authority?", yes)
}

/// Those that `enable` changes.
fn port_settings(edge: EdgeSettings) -> Value {
    let text = |path: Option<PathBuf>| path.map(|it| it.display().to_string());
    json!({
        "listen": edge.listen,
        "public": edge.public,
        "domain": edge.domain,
        "cert": text(edge.cert),
        "key": text(edge.key),
        "acme": edge.acme,
        "space": edge.space.0,
    })
}

fn check_certificate(edge: &EdgeSettings) -> Result<(), Error> {
    let Some(certificate) = edge.certificate() else {
        return Ok(());
    };
    let certificate = certificate
        .load()
        .map_err(|why| Error::usage(format!("{why}: correct --cert and --key")))?;
    let own = edge
        .own_domains
        .iter()
        .map(|(_, domain)| domain.to_string());
    let mut hosts = edge
        .domain
        .iter()
        .map(|domain| format!("NAME.{domain}"))
        .chain(own);
    match hosts.find(|host| edge.acme.is_none() && !certificate.covers(host)) {
        Some(host) => Err(Error::usage(format!(
            "the certificate does not cover {host}: get one that does, or use `edge enable --https`"
        ))),
        None => Ok(()),
    }
}

async fn admit(context: &Context, what: &str, is_allowed: bool, domains: Vec<Domain>) -> Outcome {
    let _lock = context.lock_settings();
    let mut edge = context.home()?.config().table::<EdgeSettings>().clone();
    if let Ok(file) = what.trim().trim_matches('"').parse::<BlobId>() {
        edge.denied_files.remove(&file);
        edge.denied_files.extend((!is_allowed).then_some(file));
        let done = if is_allowed {
            "the file may be served again"
        } else {
            "the file is not served; a site that has it pays this edge no more"
        };
        return change(context, json!({ "denied_files": edge.denied_files }), done).await;
    }
    let name = name_in(what).ok_or_else(|| {
        Error::usage(
            "give the 52 characters of a name that `site publish` has printed, \
             or the 64 of a file's hash",
        )
    })?;
    let path = what
        .trim()
        .rsplit(&name.to_string())
        .next()
        .and_then(|rest| rest.split_once('/'));
    if path.is_some_and(|(_, file)| !file.is_empty()) {
        return Err(Error::usage(format!(
            "that is the link of one file: give its hash, \
             which `curl -I LINK` shows as `etag`, or {name} for the whole site"
        )));
    }
    if !is_allowed
        && !edge.sites.contains(&name)
        && !edge.denied_sites.contains(&name)
        && !is_hosted(context, name).await
    {
        return Err(Error::usage(format!(
            "this edge has not accepted a site of that name: compare it with `{} edge list`",
            context.program
        )));
    }
    set_domains(context, &mut edge, name, domains);
    let done = if is_allowed {
        edge.denied_sites.remove(&name);
        edge.sites.insert(name);
        check_certificate(&edge)?;
        "the site is accepted; it is served once its publisher hires this edge"
    } else {
        edge.sites.remove(&name);
        edge.denied_sites.insert(name);
        "the site is not served, and its files are deleted"
    };
    let settings = json!({
        "sites": edge.sites,
        "own_domains": edge.own_domains,
        "denied_sites": edge.denied_sites,
    });
    change(context, settings, done).await
}

/// The sites of the fleet are in no setting.
async fn is_hosted(context: &Context, name: SiteName) -> bool {
    let edge = context.client().call(GET_EDGE, ()).await;
    edge.is_ok_and(|edge| edge.sites.iter().any(|site| site.name == name))
}

/// Adds these domains to a site. Without any, it takes the site's domains away.
fn set_domains(context: &Context, edge: &mut EdgeSettings, name: SiteName, domains: Vec<Domain>) {
    if domains.is_empty() {
        for (_, domain) in edge.own_domains.extract_if(.., |(site, _)| *site == name) {
            context.note(format!("the site no longer has {domain}"));
        }
    }
    for domain in domains {
        if !edge.domains_of(name).contains(&domain) {
            edge.own_domains.push((name, domain));
        }
    }
}

fn certificate_line(certificate: &EdgeCertificate) -> String {
    let state = match certificate.expires {
        Some(at) => format!("valid until {} UTC", quantity::utc(at)),
        None => "not issued yet".into(),
    };
    format!("cert  {}: {state}\n", one_line(&certificate.name))
}

pub fn line(edge: &EdgeStatus) -> String {
    let sites = quantity::count(edge.sites.len() as u64, "site");
    match &edge.listens {
        Some(address) => format!(
            "public on {address}: {sites}, {} of {}",
            Size(edge.used),
            Size(edge.space)
        ),
        None if edge.is_on => "on, but its port is not open".into(),
        None => "off".into(),
    }
}

fn lines(site: &HostedSite) -> String {
    let state = match (&site.obstacle, site.published) {
        _ if !site.is_hired => {
            return format!(
                "site  {}\n      not served: its publisher has no place for this edge, or is off\n",
                site.name
            );
        }
        (Some(why), _) => format!("earns nothing: {}", one_line(why)),
        (None, None) => "being fetched".into(),
        (None, Some(_)) => format!(
            "served {}",
            at_edge(site.prices.unwrap_or_default(), site.bytes)
        ),
    };
    let paid = match site.last_paid {
        _ if spending::are_gifts() => String::new(),
        Some(at) => format!("; last paid {} UTC", quantity::utc(at)),
        None if site.prices.unwrap_or_default() == EdgePrices::default() => String::new(),
        None => "; not paid yet".into(),
    };
    format!(
        "site  {}\n      {}\n      {}, {state}{paid}\n      \
         {} and {} since the start, by this edge's own account\n",
        site.name,
        site.url,
        Size(site.bytes),
        quantity::count(site.hits, "hit"),
        Size(site.sent),
    )
}
