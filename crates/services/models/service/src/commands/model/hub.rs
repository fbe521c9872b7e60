//! Downloads files of a model hub. A download continues after a break, also in a later run.

use super::partial::{PIECE_BYTES_MAX, Partial};
use pocketmesh_api::transfer::Transfer;
use pocketmesh_cli::{format::progress, outcome::Error};
use pocketmesh_home::Size;
use pocketmesh_io::{Activity, dns};
use serde::Deserialize;
use std::cell::OnceCell;
use std::fs;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use ureq::config::RedirectAuthHeaders;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body, RequestBuilder, http::Response, typestate::WithoutBody};

const DEFAULT_HUB: &str = "https://huggingface.co";
const CONNECT_WITHIN: Duration = Duration::from_secs(20);
/// After an outage, a new connection brings data sooner than the old one. Nothing is fetched twice.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How long a download that has begun waits for a hub that cannot be reached.
const OUTAGE_MAX: Duration = Duration::from_secs(600);
const OUTAGE_PAUSE_SECONDS: u64 = 2;
/// The seconds between attempts that bring no further byte.
const PAUSES: [u64; 4] = [0, 1, 2, 4];
/// The hub counts requests in windows of five minutes.
const WAIT_SECONDS_MAX: u64 = 600;
const REDIRECTS_MAX: u32 = 10;

/// What the hub says about a revision.
#[derive(Deserialize)]
struct Listing {
    siblings: Vec<Listed>,
}

#[derive(Deserialize)]
struct Listed {
    rfilename: String,
}

/// What the hub says about a file. A mirror may say nothing.
#[derive(Default)]
struct Stated {
    commit: Option<String>,
    /// Only for large files, which are stored outside git.
    sha256: Option<String>,
}

/// One repository, and the folder for its files. All calls block.
pub struct Repository {
    agent: Agent,
    hub: String,
    name: String,
    pub revision: String,
    /// What the hub's first answer has said that the revision is. All files come from there.
    commit: OnceCell<Option<String>>,
    token: Option<String>,
    pub folder: PathBuf,
    /// What to show a person.
    progress: watch::Sender<String>,
    activity: Activity,
}

enum Setback {
    Final(Error),
    /// Worth another attempt, perhaps after the seconds that the hub has named.
    Passing(String, Option<u64>),
    /// The hub has not answered at all.
    Unreachable(String),
}

impl From<io::Error> for Setback {
    fn from(error: io::Error) -> Self {
        Self::Final(unwritable(error))
    }
}

fn unwritable(error: io::Error) -> Error {
    Error::failed(error).advise("make room, or name another place with XDG_CACHE_HOME")
}

fn passing(error: impl ToString) -> Setback {
    Setback::Passing(error.to_string(), None)
}

impl Repository {
    pub fn new(
        name: &str,
        revision: String,
        folder: PathBuf,
        progress: watch::Sender<String>,
    ) -> Self {
        let roots = rustls_native_certs::load_native_certs().certs;
        let roots = Vec::from_iter(
            roots
                .iter()
                .map(|der| Certificate::from_der(der).to_owned()),
        );
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(
                rustls::crypto::aws_lc_rs::default_provider(),
            ))
            .root_certs(if roots.is_empty() {
                RootCerts::WebPki
            } else {
                RootCerts::new_with_certs(&roots)
            });
        let config = Agent::config_builder()
            .tls_config(tls.build())
            .http_status_as_error(false)
            .redirect_auth_headers(RedirectAuthHeaders::SameHost)
            .timeout_connect(Some(CONNECT_WITHIN))
            .timeout_per_read(Some(SILENCE_MAX));
        let hub = variable("HF_ENDPOINT").unwrap_or_else(|| DEFAULT_HUB.into());
        Self {
            agent: dns::http_agent(config.build()),
            hub: hub.trim_end_matches('/').into(),
            name: name.into(),
            revision,
            commit: OnceCell::new(),
            token: token(),
            folder,
            progress,
            activity: Activity::default(),
        }
    }

    /// The commit from which the files came, unless the hub names none.
    pub fn into_commit(self) -> Option<String> {
        self.commit.into_inner().flatten()
    }

    /// The paths of all files. `None` if the hub does not tell, as some mirrors do not.
    pub fn files(&self) -> Option<Vec<String>> {
        let mut url = format!("{}/api/models/{}", self.hub, self.name);
        if self.revision != "main" {
            url += &format!("/revision/{}", pocketmesh_io::http::escape(&self.revision));
        }
        let mut body = self.send(self.agent.get(url)).ok()?.into_body();
        let listing: Listing = serde_json::from_slice(&body.read_to_vec().ok()?).ok()?;
        Some(
            listing
                .siblings
                .into_iter()
                .map(|it| it.rfilename)
                .collect(),
        )
    }

    /// Brings a file of at most `max` bytes up to date. Returns its length, if the hub has it.
    pub fn fetch(&self, name: &str, max: u64) -> Result<Option<u64>, Error> {
        let mut partial = Partial::find(self.folder.join(name)).map_err(unwritable)?;
        let mut best = 0;
        let mut pauses = PAUSES.into_iter();
        loop {
            let (why, wish) = match self.attempt(name, &mut partial, max) {
                Ok(len) => return Ok(len),
                Err(Setback::Final(error)) => return Err(error),
                Err(Setback::Passing(why, wish)) => (why, wish),
                Err(Setback::Unreachable(why)) if self.is_in_outage() => {
                    pauses = PAUSES.into_iter();
                    (why, Some(OUTAGE_PAUSE_SECONDS))
                }
                Err(Setback::Unreachable(why)) => (why, None),
            };
            if partial.len() > best {
                best = partial.len();
                pauses = PAUSES.into_iter();
            }
            let pause = pauses.next().map(|pause| wish.unwrap_or(pause));
            let Some(pause) = pause.filter(|&pause| pause <= WAIT_SECONDS_MAX) else {
                let error = Error::failed(format!("{name}: {why}"));
                return Err(
                    error.advise("check the network and HF_ENDPOINT; the same command continues")
                );
            };
            self.progress
                .send_replace(format!("{name}: {why}; waiting {pause} s"));
            #[expect(
                clippy::disallowed_methods,
                reason = "a download has a thread of its own"
            )]
            std::thread::sleep(Duration::from_secs(pause));
        }
    }

    fn is_in_outage(&self) -> bool {
        self.activity.bytes() > 0 && self.activity.idle() < OUTAGE_MAX
    }

    fn show(&self, name: &str, done: u64, total: u64) {
        let bytes_per_s = self.activity.rate();
        let left = total.checked_sub(done);
        let transfer = Transfer {
            bytes_done: done,
            bytes_total: left.map_or(0, |_| total),
            bytes_per_s,
            left_ms: left.and_then(|left| (left * 1000).checked_div(bytes_per_s)),
            wait: None,
        };
        self.progress
            .send_replace(format!("downloading {name}: {}", progress::line(&transfer)));
    }

    fn attempt(&self, name: &str, partial: &mut Partial, max: u64) -> Result<Option<u64>, Setback> {
        // With its last byte, the range exists even if the file is whole.
        let start = if partial.tag().is_empty() {
            0
        } else {
            partial.len().saturating_sub(1)
        };
        let stated = self.ask_about(name)?;
        self.commit.get_or_init(|| stated.commit);
        let response = self.get(name, start)?;
        let continues = start > 0
            && header(&response, "etag") == partial.tag()
            && header(&response, "content-range").starts_with(&format!("bytes {start}-"));
        let repeated = match response.status().as_u16() {
            200 => {
                partial.restart(header(&response, "etag"));
                0
            }
            206 if continues => 1,
            206 | 416 => {
                partial.restart("");
                return Err(passing("it has changed"));
            }
            404 => return Ok(partial.remove().map(|()| None)?),
            _ => return Err(refusal(name, &response)),
        };
        let too_large = || {
            Setback::Final(Error::usage(format!(
                "{name} has more than {}: choose a smaller model; or run it in another engine, \
                 and offer that with `pocketmesh model share NAME --from URL`",
                Size(max)
            )))
        };
        let promised = response.body().content_length().unwrap_or(0);
        let total = (partial.len() - repeated).saturating_add(promised);
        if total > max {
            return Err(too_large());
        }
        let mut file = partial.writer()?;
        let mut body = response.into_body().into_reader();
        let mut buffer = vec![0; PIECE_BYTES_MAX];
        body.read_exact(&mut buffer[..repeated as usize])
            .map_err(passing)?;
        while file.len() <= max {
            self.show(name, file.len(), total);
            let read = body.read(&mut buffer).map_err(passing)?;
            if read == 0 {
                if let Some(sha256) = &stated.sha256 {
                    self.check(name, partial, sha256)?;
                }
                return Ok(Some(partial.len()));
            }
            file.append(&buffer[..read])?;
            self.activity.note(read as u64);
        }
        Err(too_large())
    }

    /// Removes a file that differs from the hub's, so that no later command continues it.
    fn check(&self, name: &str, partial: &Partial, stated: &str) -> Result<(), Setback> {
        self.progress.send_replace(format!("checking {name}"));
        let found = partial.sha256()?;
        if found.eq_ignore_ascii_case(stated) {
            return Ok(());
        }
        partial.remove()?;
        let error = Error::failed(format!(
            "{name} has the SHA-256 {found}, but the hub states {stated}"
        ));
        Err(Setback::Final(error.advise(
            "repeat the command; if it fails again, check HF_ENDPOINT and any proxy",
        )))
    }

    fn url(&self, file: &str) -> String {
        let commit = self.commit.get().and_then(Option::as_ref);
        let revision = pocketmesh_io::http::escape(commit.unwrap_or(&self.revision));
        format!("{}/{}/resolve/{revision}/{file}", self.hub, self.name)
    }

    fn get(&self, name: &str, start: u64) -> Result<Response<Body>, Setback> {
        let mut request = self.agent.get(self.url(name));
        if start > 0 {
            request = request.header("range", format!("bytes={start}-"));
        }
        self.send(request)
    }

    /// The hub describes a file in its own answer, which for a large file is a redirect. Some
    /// mirrors do that only for `HEAD`.
    fn ask_about(&self, name: &str) -> Result<Stated, Setback> {
        let mut url = self.url(name);
        for _ in 0..REDIRECTS_MAX {
            let response = self.send(self.agent.head(&url).config().max_redirects(0).build())?;
            let commit = hash_in(&response, "x-repo-commit", 40);
            let mut sha256 = hash_in(&response, "x-linked-etag", 64);
            // A mirror that serves the file itself has it in `ETag`. That of another server, such
            // as the hub's own store, may be another hash of the same length.
            if sha256.is_none() && commit.is_some() && response.status().is_success() {
                sha256 = hash_in(&response, "etag", 64);
            }
            if commit.is_some() || sha256.is_some() {
                return Ok(Stated { commit, sha256 });
            }
            match (response.status().as_u16(), header(&response, "location")) {
                (429 | 500 | 502..=504, _) => return Err(refusal(name, &response)),
                // The repository has a new name.
                (300..400, path) if path.starts_with('/') => {
                    url = Vec::from_iter(self.hub.split('/').take(3)).join("/") + path;
                }
                _ => break,
            }
        }
        Ok(Stated::default())
    }

    fn send(&self, mut request: RequestBuilder<WithoutBody>) -> Result<Response<Body>, Setback> {
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        request.call().map_err(|error| match &error {
            // A refusal is an answer, so the line works.
            ureq::Error::Io(cause) if cause.kind() == io::ErrorKind::ConnectionRefused => {
                passing(error)
            }
            ureq::Error::Io(_)
            | ureq::Error::Timeout(_)
            | ureq::Error::HostNotFound
            | ureq::Error::ConnectionFailed => Setback::Unreachable(error.to_string()),
            _ => passing(error),
        })
    }
}

fn refusal(name: &str, response: &Response<Body>) -> Setback {
    let status = response.status();
    if matches!(status.as_u16(), 401 | 403) {
        return Setback::Final(Error::usage(format!(
            "the hub refuses {name}: check the name; for a gated or private model, run `hf auth \
             login` or set HF_TOKEN"
        )));
    }
    // Every answer says when the window ends: `"resolvers";r=0;t=55`.
    let mut limit = header(response, "ratelimit")
        .split(';')
        .filter(|_| status == 429);
    let reset = limit.find_map(|part| part.trim().strip_prefix("t="));
    let wish = reset
        .unwrap_or(header(response, "retry-after"))
        .parse::<u64>();
    Setback::Passing(
        format!("the hub answers {status}"),
        wish.ok().map(|seconds| seconds.saturating_add(1)),
    )
}

fn header<'a>(response: &'a Response<Body>, name: &str) -> &'a str {
    let value = response.headers().get(name);
    value
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// The value of a header without the quotes of an `ETag`, if it is so many hex digits.
fn hash_in(response: &Response<Body>, name: &str, digits: usize) -> Option<String> {
    let hash = header(response, name)
        .trim_start_matches("W/")
        .trim_matches('"');
    let is_hash = hash.len() == digits && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hash.then(|| hash.into())
}

/// The token that the hub's own client would use.
fn token() -> Option<String> {
    let places = [
        ("HF_TOKEN_PATH", ""),
        ("HF_HOME", "/token"),
        ("XDG_CACHE_HOME", "/huggingface/token"),
        ("HOME", "/.cache/huggingface/token"),
    ];
    let path = places
        .iter()
        .find_map(|(name, rest)| Some(variable(name)? + rest));
    let stored = || {
        Some(
            pocketmesh_text::clean(&fs::read(path?).ok()?)
                .ok()?
                .to_string(),
        )
    };
    let token = variable("HF_TOKEN").or_else(stored)?;
    token.split_whitespace().next().map(String::from)
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
