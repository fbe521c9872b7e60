//! `edge`: this device as a public server of others' sites.

use super::{
    config::apply,
    run::consent::confirm,
    storage::{report, status::findings},
};
use crate::{
    cli::site::{Edge, Enable, name_in},
    context::Context,
    exit::{Error, Exit, Outcome},
    output, quantity,
    terminal::one_line,
};
use pocketmesh_api::site::{EdgeStatus, GET_EDGE, HostedSite};
use pocketmesh_types::{
    BlobId,
    site::{Domain, EdgePrices},
    size::Size,
};
use serde_json::{Value, json};
use std::{net::SocketAddr, path::PathBuf};

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Edge) -> Outcome {
    match command {
        Edge::Enable(args) => enable(context, args).await,
        Edge::Disable => {
            let _lock = context.lock_settings();
            change(
                context,
                json!({ "listen": null }),
                "the edge is off; the list of accepted sites stays",
            )
            .await
        }
        Edge::Allow { what, domain } => admit(context, &what, true, domain).await,
        Edge::Deny { what } => admit(context, &what, false, None).await,
        Edge::List => {
            let edge = context.client().call(GET_EDGE, ()).await?;
            if context.json {
                return output::json(&edge).map(|()| Exit::Complete);
            }
            let sites = String::from_iter(edge.sites.iter().map(lines));
            let denied = String::from_iter(edge.denied.iter().map(|it| format!("deny  {it}\n")));
            output::text(format!(
                "edge  {}\n{sites}{denied}{}",
                line(&edge),
                findings(&edge.findings)
            ))
            .map(|()| Exit::Complete)
        }
    }
}

/// Returns when the settings are in force.
async fn change(context: &Context, settings: Value, done: &str) -> Outcome {
    if !apply(context, "edge", &settings).await? {
        return report(
            context,
            settings,
            format!("{done}\nthat holds from the start of the daemon on"),
        );
    }
    let edge = context.client().call(GET_EDGE, ()).await?;
    if let Some(closed) = edge
        .findings
        .first()
        .filter(|_| edge.listens.is_none() && settings["listen"].is_string())
    {
        return Err(Error::failed(format!(
            "{}: name another --listen, or the daemon tries again each minute",
            closed.text
        )));
    }
    report(
        context,
        settings,
        format!("{done}\n{}", findings(&edge.findings)).trim_end(),
    )
}

async fn enable(context: &Context, args: Enable) -> Outcome {
    let mut edge = context.home()?.config().edge.clone();
    // The daemon has another current folder. Links stay, because a renewal changes their targets.
    let absolute = |path: Option<PathBuf>| path.map(|it| std::path::absolute(&it).unwrap_or(it));
    edge.cert = absolute(args.cert).or(edge.cert);
    edge.key = absolute(args.key).or(edge.key);
    if let Some(certificate) = edge.certificate() {
        certificate
            .acceptor()
            .map_err(|why| Error::usage(format!("{why}: correct --cert and --key")))?;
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
             It serves only sites that you accept, but their publishers can change them at any time.\n\
             Readers see your address. You may be liable for what it serves, and get the complaints.\n\
             The pay is credit by the hour, whatever the traffic; your rules on hours and data hold."
        ));
        confirm("enable the edge?", args.yes)?;
    }
    let _lock = context.lock_settings();
    let text = |path: Option<PathBuf>| path.map(|it| it.display().to_string());
    let settings = json!({
        "listen": listen,
        "public": args.public.or(edge.public),
        "domain": args.domain.or(edge.domain),
        "cert": text(edge.cert),
        "key": text(edge.key),
        "space": space.0,
    });
    change(context, settings, &format!("the edge is on at {listen}")).await
}

async fn admit(context: &Context, what: &str, is_allowed: bool, domain: Option<Domain>) -> Outcome {
    let _lock = context.lock_settings();
    let mut edge = context.home()?.config().edge.clone();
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
    let name = name_in(what).ok_or_else(|| Error::usage("give the 52 characters of a name that `site publish` has printed, or the 64 of a file's hash"))?;
    edge.own_domains
        .retain(|(site, _)| *site != name || (is_allowed && domain.is_none()));
    edge.own_domains.extend(domain.map(|domain| (name, domain)));
    let done = if is_allowed {
        edge.denied_sites.remove(&name);
        edge.sites.insert(name);
        "the site is accepted; it is served once its publisher hires this edge"
    } else {
        edge.sites.remove(&name);
        edge.denied_sites.insert(name);
        "the site is not served, and its files are deleted"
    };
    let settings = json!({ "sites": edge.sites, "own_domains": edge.own_domains, "denied_sites": edge.denied_sites });
    change(context, settings, done).await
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

/// What one edge gets for a site of these bytes.
pub fn cost(prices: EdgePrices, bytes: u64) -> String {
    let rent = (prices.rent as f64 * bytes as f64 / f64::from(1 << 30)).round() as u64;
    match prices == EdgePrices::default() {
        true => "free of charge".into(),
        false => format!(
            "for {} nano-credits an hour",
            quantity::grouped(prices.fee.saturating_add(rent))
        ),
    }
}

fn lines(site: &HostedSite) -> String {
    let state = match (&site.obstacle, site.published) {
        _ if !site.is_hired => {
            return format!(
                "site  {}\n      not hired: its publisher is off, has its edges, or has removed it\n",
                site.name
            );
        }
        (Some(why), _) => format!("earns nothing: {}", one_line(why)),
        (None, None) => "being fetched".into(),
        (None, Some(_)) => format!(
            "served {}",
            cost(site.prices.unwrap_or_default(), site.bytes)
        ),
    };
    let paid = site.last_paid.map_or("not paid yet".into(), |at| {
        format!("last paid {} UTC", quantity::utc(at))
    });
    format!(
        "site  {}\n      {}\n      {}, {state}; {paid}\n      {} and {} since the start, by this edge's own account\n",
        site.name,
        site.url,
        Size(site.bytes),
        quantity::count(site.hits, "hit"),
        Size(site.sent),
    )
}
