//! For `invite --install` and `testnet --open`: one line of shell that installs pocketmesh from a
//! site, and joins.
//!
//! The line carries the hash of an installer, and that has the hashes of the packages. So nobody
//! trusts an edge or the network. specs/guides/install.md.

use crate::services;
use pocketmesh_api::mesh::Scope;
use pocketmesh_cli::{context::Context, outcome::Error};
use pocketmesh_home::address;
use pocketmesh_types::text::quoted;
use std::net::SocketAddr;

/// Its arguments are the hash, the links, and those of `join`. A bare Debian
/// has neither curl nor wget, but apt's helper. Interactive shells differ, so all is left to `sh`.
const FETCH: &str = concat!(
    r#"set -f; f=$(mktemp); trap "rm \"$f\"" 0; for u in $2; do s=${u}install-$1.sh; "#,
    r#"for g in "curl $s -fgo" "wget $s -O" "/usr/lib/apt/apt-helper download-file $s"; "#,
    r#"do :>"$f"; timeout 20 $g "$f" && break; done >/dev/null 2>&1; "#,
    r#"case $(sha256sum <"$f") in $1*) shift; sh "$f" "$@"; exit; esac; done; "#,
    r#"echo "error: no download matches this line at $2: check the network, or ask for a new line" >&2; exit 1"#,
);

/// One edge may be off. More would only lengthen the line.
const LINKS_MAX: usize = 3;

/// The installer of a release, and where it is served.
pub struct Installer {
    sha256: String,
    /// Those that work from furthest away come first.
    links: Vec<String>,
}

impl Installer {
    /// A shell must take each link as one word.
    pub fn new(sha256: String, mut links: Vec<String>) -> Self {
        links.sort_by_key(|link| scope_of(link));
        links.truncate(LINKS_MAX);
        Self { sha256, links }
    }

    /// That of the newest own site which has one, beside a tar file.
    pub async fn find(context: &Context) -> Result<Self, Error> {
        services::require("site")?;
        for service in &context.services {
            if let Some((sha256, links)) = service.published(context, installer_in).await? {
                return Ok(Self::new(sha256, links));
            }
        }
        Err(Error::failed(format!(
            "no site of this device has `install-*.sh` and a tar file for Linux at its top: publish \
             the folder of a release with `{} site publish FOLDER --as software`",
            context.program
        )))
    }

    /// The warning for a download that cannot be reached from wherever the mesh can.
    pub fn warning(&self, of_mesh: Scope) -> Option<String> {
        let scope = self.links.iter().map(|link| scope_of(link)).min()?;
        let place = match scope {
            Scope::Machine => "on this machine",
            _ => "on your local network",
        };
        (scope > of_mesh).then(|| {
            format!(
                "warning: the download works only {place}. For others, forward the ports of an \
                 edge, and name its outer side with `edge enable --public`"
            )
        })
    }

    /// The line that gives these arguments to `join`.
    pub fn line(&self, join: &[String]) -> String {
        let links = self.links.join(" ");
        let words = ["sh", "-c", FETCH, "sh", &self.sha256, &links];
        format!("{} {}", words.map(quoted).join(" "), arguments(join))
    }

    /// The same for a QR code that fits a terminal. It tries one link, and only with Termux's curl.
    pub fn line_for_termux(&self, join: &[String]) -> String {
        let link = quoted(self.links.first().map_or("", String::as_str));
        format!(
            "h={} u={link} f=$(mktemp); curl -fgo $f \"${{u}}install-$h.sh\" && \
             echo \"$h  $f\" | sha256sum -c && sh $f \"$u\" {}",
            self.sha256,
            arguments(join)
        )
    }
}

fn arguments(words: &[String]) -> String {
    Vec::from_iter(words.iter().map(|word| quoted(word))).join(" ")
}

fn installer_in(paths: &[String]) -> Option<String> {
    let sha256 = paths.iter().find_map(|path| hash_in(path))?;
    let has_package = paths.iter().any(|path| is_package(path));
    has_package.then(|| sha256.into())
}

fn scope_of(link: &str) -> Scope {
    let authority = link.split('/').nth(2).unwrap_or_default();
    let ip = authority.parse().map(|socket: SocketAddr| socket.ip());
    let host = ip.map_or(authority.trim_matches(['[', ']']).into(), |ip| {
        ip.to_string()
    });
    address::scope(&format!("/ip/{host}"))
}

/// The source package is a tar file too, but has no system in its name.
fn is_package(path: &str) -> bool {
    let name = path.strip_prefix("pocketmesh-").unwrap_or_default();
    name.contains("-linux-") && name.ends_with(".tar.gz") && !name.contains('/')
}

/// `dist/pack` names the installer after its SHA-256.
fn hash_in(path: &str) -> Option<&str> {
    let hash = path.strip_prefix("install-")?.strip_suffix(".sh")?;
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    (hash.len() == 64 && hash.bytes().all(is_digit)).then_some(hash)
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
    fn a_download_with_less_reach_than_the_mesh_is_warned_of() {
        let warning = |link: &str, of_mesh| {
            let (sha256, links) = (String::new(), vec![link.into()]);
            Installer { sha256, links }
                .warning(of_mesh)
                .unwrap_or_default()
        };
        assert!(warning("http://127.0.0.1:18100/", Scope::LocalNetwork).contains("this machine"));
        assert!(warning("http://[fd00::1]/a/", Scope::Internet).contains("local network"));
        assert_eq!(warning("http://10.0.0.1:18100/", Scope::LocalNetwork), "");
        assert_eq!(warning("https://example.org/", Scope::Internet), "");
    }
}
