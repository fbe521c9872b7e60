//! Finds files among the own sites, and the links at which others can download them.

use super::site::await_edge;
use crate::{
    api::{EdgeState, GET_SITES, LIST_SITE_FILES, Site},
    settings::Edge,
};
use pocketmesh_cli::{
    context::{Context, Published, Search},
    outcome::Error,
};

pub async fn find(context: &Context, search: Search) -> Result<Option<Published>, Error> {
    let mut sites = context.client().call(GET_SITES, ()).await?.own;
    sites.retain(|site| !site.is_removed && site.files > 0);
    sites.sort_by_key(|site| site.published);
    for site in sites.iter().rev() {
        let files = context.client().call(LIST_SITE_FILES, &site.name).await?;
        if let Some(found) = search(&files.paths) {
            return Ok(Some((found, links_to(context, site).await?)));
        }
    }
    Ok(None)
}

async fn links_to(context: &Context, site: &Site) -> Result<Vec<String>, Error> {
    let site_now = await_edge(context, site.name).await?;
    let edges = site_now.into_iter().flat_map(|site| site.edges);
    let serving = edges.filter(|edge| edge.state == EdgeState::Serving);
    let links = Vec::from_iter(serving.map(|edge| edge.url).filter(|url| is_plain(url)));
    if links.is_empty() {
        let program = &context.program;
        let advice = match context.home()?.config().table::<Edge>().listen {
            Some(_) => format!(
                "at home, forward the ports of this device's edge, and name their outer side with \
                 `{program} edge enable --public`"
            ),
            None => format!("`{program} edge enable` makes this device one"),
        };
        return Err(Error::failed(format!(
            "no edge serves the packages yet: {advice}, and `{program} site status {}` shows how the \
             edges stand",
            site.label
        )));
    }
    Ok(links)
}

/// An edge names its own address, and `invite --install` hands that to curl as one word.
fn is_plain(link: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-./:[]".contains(&byte);
    link.starts_with("http") && link.ends_with('/') && link.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_cannot_add_a_word_to_the_download() {
        assert!(is_plain("http://203.0.113.7:18100/") && is_plain("https://[2001:db8::1]/a/"));
        for link in [
            "http://a/ -o .profile/",
            "-K/",
            "http://$(id)/",
            "http://a\n/",
        ] {
            assert!(!is_plain(link), "{link}");
        }
    }
}
