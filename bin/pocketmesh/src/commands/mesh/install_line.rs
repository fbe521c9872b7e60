//! `invite --install`: one line of shell that installs pocketmesh from a site, and joins.
//!
//! The line carries the hash of an installer, and that has the hashes of the packages. So nobody
//! trusts an edge or the network. specs/guides/install.md.

use crate::context::Context;
use crate::exit::Error;
use pocketmesh_api::site::{EdgeState, GET_SITES, LIST_SITE_FILES, Site};
use pocketmesh_types::text::quoted;

/// Its arguments are the hash, the links, the invitation, and further flags of `join`. A bare Debian
/// has neither curl nor wget, but apt's helper. Interactive shells differ, so all is left to `sh`.
const FETCH: &str = concat!(
    r#"set -f; f=$(mktemp); trap "rm \"$f\"" 0; for u in $2; do s=${u}install-$1.sh; "#,
    r#"for g in "curl $s -fgo" "wget $s -O" "/usr/lib/apt/apt-helper download-file $s"; "#,
    r#"do :>"$f"; timeout 20 $g "$f" && break; done >/dev/null 2>&1; "#,
    r#"case $(sha256sum <"$f") in $1*) shift; sh "$f" "$@"; exit; esac; done; "#,
    r#"echo "error: no download matches this line: ask for a new one" >&2; exit 1"#,
);

/// One edge may be off. More would only lengthen the line.
const LINKS_MAX: usize = 3;

/// The installer of a release, and where it is served.
pub struct Installer {
    sha256: String,
    links: Vec<String>,
}

impl Installer {
    /// That of the newest own site which has one.
    pub async fn find(context: &Context) -> Result<Self, Error> {
        let mut sites = context.client().call(GET_SITES, ()).await?.own;
        sites.retain(|site| !site.is_removed && site.files > 0);
        sites.sort_by_key(|site| site.published);
        for site in sites.iter().rev() {
            let files = context.client().call(LIST_SITE_FILES, &site.name).await?;
            if let Some(sha256) = files.paths.iter().find_map(|path| hash_in(path)) {
                return Self::at(context, site, sha256);
            }
        }
        Err(Error::failed(format!(
            "no site of this device has the packages: publish the folder of a release with \
             `{} site publish FOLDER --as software`",
            context.program
        )))
    }

    fn at(context: &Context, site: &Site, sha256: &str) -> Result<Self, Error> {
        let edges = site.edges.iter();
        let serving = edges.filter(|edge| edge.state == EdgeState::Serving && is_plain(&edge.url));
        let links = Vec::from_iter(serving.take(LINKS_MAX).map(|edge| edge.url.clone()));
        if links.is_empty() {
            return Err(Error::failed(format!(
                "no edge serves the packages yet: `{} site status {}` says why",
                context.program, site.label
            )));
        }
        let sha256 = sha256.into();
        Ok(Self { sha256, links })
    }

    /// The line for one invitation.
    pub fn line(&self, invitation: &str) -> String {
        let links = self.links.join(" ");
        let words = ["sh", "-c", FETCH, "sh", &self.sha256, &links, invitation];
        words.map(quoted).join(" ")
    }
}

/// `dist/pack` names the installer after its SHA-256.
fn hash_in(path: &str) -> Option<&str> {
    let hash = path.strip_prefix("install-")?.strip_suffix(".sh")?;
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    (hash.len() == 64 && hash.bytes().all(is_digit)).then_some(hash)
}

/// An edge names its own address, and the line hands that to curl as one word.
fn is_plain(link: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-./:[]".contains(&byte);
    link.starts_with("http") && link.ends_with('/') && link.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_hash_at_the_top_names_an_installer() {
        let hash = "0a".repeat(32);
        assert_eq!(hash_in(&format!("install-{hash}.sh")), Some(&*hash));
        assert_eq!(hash_in(&format!("old/install-{hash}.sh")), None);
        assert_eq!(hash_in("install-0a.sh"), None);
        assert_eq!(hash_in(&format!("install-{}.sh", "*".repeat(64))), None);
    }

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
