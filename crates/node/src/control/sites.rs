//! The requests that publish, open and watch sites.

use super::{ControlServer, blobs, on_disk};
use crate::views::sites as views;
use pocketmesh_api::{
    Answer, Api, Blob, Chunks, Code, Failure,
    site::{self as api, EdgeStatus, OpenedSite, PublishSite, RestoreSite},
};
use pocketmesh_protocol::services::sites::Input;
use pocketmesh_sites::{Draft, Error, Sites, saved_words};
use pocketmesh_storage::Words;
use pocketmesh_types::{Output, site::SiteName};
use std::sync::{Arc, atomic::Ordering::Relaxed};

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(api::GET_SITES, server, list);
    api.on(api::STAGE_SITE, server, stage);
    api.on(api::PUT_SITE_BLOB, server, put);
    api.on(api::PUBLISH_SITE, server, publish);
    api.on(api::CHECK_SITE, server, check);
    api.on(api::ROLL_BACK_SITE, server, roll_back);
    api.on(api::REMOVE_SITE, server, remove);
    api.on(api::RESTORE_SITE, server, restore);
    api.on(api::OPEN_SITE, server, open);
    api.on(api::CLOSE_SITE, server, close);
    api.on(api::GET_EDGE, server, edge);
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

async fn sites(server: &ControlServer) -> Answer<Arc<Sites>> {
    server.sites.configured().await.map_err(Failure::internal)
}

async fn list(server: &ControlServer, (): ()) -> Answer<api::Sites> {
    if !server.sites.is_used() {
        return Ok(api::Sites::default());
    }
    let sites = sites(server).await?;
    let host = Arc::clone(&server.sites);
    server
        .with_driver(move |driver| views::sites(driver, &sites, host.enrolments.load(Relaxed) > 0))
        .await
}

async fn stage(server: &ControlServer, blobs: Vec<Output>) -> Answer<Vec<Output>> {
    let sites = sites(server).await?;
    on_disk(move || sites.publisher.stage(blobs)).await
}

async fn put(server: &ControlServer, bytes: Chunks) -> Answer<Blob> {
    server.require_room().await?;
    blobs::put_into(sites(server).await?.store(), bytes).await
}

async fn publish(server: &ControlServer, request: PublishSite) -> Answer<SiteName> {
    let PublishSite {
        label,
        trees,
        spa,
        edges,
        chosen,
        require,
    } = request;
    let draft = Draft {
        label,
        trees,
        is_spa: spa,
        require,
        wanted: edges.map(usize::from),
        chosen,
    };
    let words = saved_words(server.home().dir())
        .transpose()
        .unwrap_or_else(Words::generate);
    let words = words.map_err(|error| failure(error.into()))?;
    let name = sites(server)
        .await?
        .publisher
        .publish(draft, words)
        .await
        .map_err(failure)?;
    check(server, name).await.map(|()| name)
}

async fn check(server: &ControlServer, name: SiteName) -> Answer<()> {
    sites(server).await?.publisher.get(name).map_err(failure)?;
    server.sites.tell(Input::Check(name)).await;
    Ok(())
}

async fn roll_back(server: &ControlServer, name: SiteName) -> Answer<()> {
    sites(server)
        .await?
        .publisher
        .roll_back(name)
        .await
        .map_err(failure)
}

async fn remove(server: &ControlServer, name: SiteName) -> Answer<()> {
    sites(server)
        .await?
        .publisher
        .remove(name)
        .await
        .map_err(failure)
}

async fn restore(server: &ControlServer, request: RestoreSite) -> Answer<SiteName> {
    let words = request.words.parse().map_err(super::storage::failure)?;
    sites(server)
        .await?
        .publisher
        .restore(&request.label, words)
        .await
        .map_err(failure)
}

async fn open(server: &ControlServer, name: SiteName) -> Answer<OpenedSite> {
    let gateway = Arc::clone(&sites(server).await?.gateway);
    gateway.open(name).await.map_err(failure)?;
    Ok(OpenedSite {
        name,
        url: gateway.url(name),
        liars: gateway.opened().remove(&name).unwrap_or_default(),
    })
}

async fn close(server: &ControlServer, name: SiteName) -> Answer<()> {
    sites(server).await?.gateway.close(name).map_err(failure)
}

async fn edge(server: &ControlServer, (): ()) -> Answer<EdgeStatus> {
    let sites = if server.sites.is_used() {
        Some(sites(server).await?)
    } else {
        None
    };
    let is_paused = server.sites.is_paused();
    server
        .with_driver(move |driver| views::edge(driver, sites.as_deref(), is_paused))
        .await
}
