//! The requests that publish, open and watch sites.

use super::{host::Host, views};
use crate::api::{self, EdgeStatus, OpenedSite, PublishSite, RestoreSite};
use pocketmesh_api::{Answer, Api, Blob, Chunks, Code, Failure};
use pocketmesh_host::{
    answers::{on_disk, put_into},
    transfer,
};
use pocketmesh_io::Words;
use pocketmesh_protocol::services::sites::Input;
use pocketmesh_sites::{Draft, Error, Sites};
use pocketmesh_types::{Output, site::SiteName};
use std::sync::{Arc, atomic::Ordering::Relaxed};

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    api.on(api::GET_SITES, host, list);
    api.on(api::STAGE_SITE, host, stage);
    api.on(api::PUT_SITE_BLOB, host, put);
    api.on(api::PUBLISH_SITE, host, publish);
    api.on(api::LIST_SITE_FILES, host, files);
    api.on(api::CHECK_SITE, host, check);
    api.on(api::ROLL_BACK_SITE, host, roll_back);
    api.on(api::REMOVE_SITE, host, remove);
    api.on(api::RESTORE_SITE, host, restore);
    api.on(api::OPEN_SITE, host, open);
    api.on(api::CLOSE_SITE, host, close);
    api.on(api::GET_EDGE, host, edge);
}

fn failure(error: Error) -> Failure {
    let code = match error {
        Error::NotFound | Error::Removed => Code::NotFound,
        Error::Invalid(_) | Error::Missing(_) => Code::Invalid,
        Error::NotServed | Error::Fetch(_) => Code::Unreachable,
        Error::Disk(_) => Code::Internal,
    };
    Failure::new(code, error.to_string())
}

/// The failure of a request that needs other peers.
fn remote_failure(host: &Host, error: Error) -> Failure {
    match error {
        Error::NotServed | Error::Fetch(_) => {
            transfer::unreached(&host.context.network, failure(error))
        }
        _ => failure(error),
    }
}

async fn sites(host: &Host) -> Answer<Arc<Sites>> {
    host.configured().await.map_err(Failure::internal)
}

async fn list(host: &Host, (): ()) -> Answer<api::Sites> {
    if !host.is_used() {
        return Ok(api::Sites::default());
    }
    let sites = sites(host).await?;
    let enrolments = Arc::clone(&host.enrolments);
    let publisher = Arc::clone(&sites.publisher);
    let network = host.context.network.clone();
    let mut list = host
        .context
        .event_loop
        .ask(move |view| views::sites(view, &network, &sites, enrolments.load(Relaxed) > 0))
        .await?;
    for site in &mut list.own {
        let own = publisher.get(site.name).ok();
        site.transfer = own.and_then(|own| views::upload(&host.context.network, &own));
    }
    list.restoring = publisher
        .restoring()
        .map(|download| views::download(&host.context.network, &download));
    Ok(list)
}

async fn stage(host: &Host, blobs: Vec<Output>) -> Answer<Vec<Output>> {
    let sites = sites(host).await?;
    on_disk(move || sites.publisher.stage(blobs)).await
}

async fn put(host: &Host, bytes: Chunks) -> Answer<Blob> {
    host.context.event_loop.require_room().await?;
    put_into(sites(host).await?.store(), bytes).await
}

async fn publish(host: &Host, request: PublishSite) -> Answer<SiteName> {
    let PublishSite {
        label,
        trees,
        spa,
        edges,
        chosen,
        require,
        domains,
        fresh,
        patterns,
    } = request;
    let draft = Draft {
        label,
        trees,
        is_spa: spa,
        domains,
        is_fresh: fresh.unwrap_or(false),
        require,
        wanted: edges.map(usize::from),
        chosen,
        patterns,
    };
    let words = host
        .context
        .words()
        .transpose()
        .unwrap_or_else(Words::generate);
    let words = words.map_err(|error| failure(error.into()))?;
    let name = sites(host)
        .await?
        .publisher
        .publish(draft, words)
        .await
        .map_err(failure)?;
    check(host, name).await.map(|()| name)
}

async fn files(host: &Host, name: SiteName) -> Answer<api::SiteFiles> {
    let sites = sites(host).await?;
    let own = sites.publisher.get(name).map_err(failure)?;
    Ok(api::SiteFiles {
        paths: own.paths(),
        front: sites.publisher.front(&own).await,
    })
}

async fn check(host: &Host, name: SiteName) -> Answer<()> {
    sites(host).await?.publisher.get(name).map_err(failure)?;
    host.tell(Input::Check(name)).await;
    Ok(())
}

async fn roll_back(host: &Host, name: SiteName) -> Answer<()> {
    sites(host)
        .await?
        .publisher
        .roll_back(name)
        .await
        .map_err(failure)
}

async fn remove(host: &Host, name: SiteName) -> Answer<()> {
    sites(host)
        .await?
        .publisher
        .remove(name)
        .await
        .map_err(failure)
}

async fn restore(host: &Host, request: RestoreSite) -> Answer<SiteName> {
    let words = request
        .words
        .parse::<Words>()
        .map_err(|error| Failure::new(Code::Invalid, error.to_string()))?;
    sites(host)
        .await?
        .publisher
        .restore(&request.label, words)
        .await
        .map_err(|error| remote_failure(host, error))
}

async fn open(host: &Host, name: SiteName) -> Answer<OpenedSite> {
    let gateway = Arc::clone(&sites(host).await?.gateway);
    gateway
        .open(name)
        .await
        .map_err(|error| remote_failure(host, error))?;
    Ok(OpenedSite {
        name,
        url: gateway.url(name),
        liars: gateway.opened().remove(&name).unwrap_or_default(),
    })
}

async fn close(host: &Host, name: SiteName) -> Answer<()> {
    sites(host).await?.gateway.close(name).map_err(failure)
}

async fn edge(host: &Host, (): ()) -> Answer<EdgeStatus> {
    let sites = if host.is_used() {
        Some(sites(host).await?)
    } else {
        None
    };
    let is_paused = host.is_paused();
    host.context
        .event_loop
        .ask(move |view| views::edge(view, sites.as_deref(), is_paused))
        .await
}
