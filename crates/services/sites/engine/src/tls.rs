//! Certificates with their keys, and the server's side of TLS.

use pocketmesh_types::UnixTime;
use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::ResolvesServerCert,
    sign::CertifiedKey,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio_rustls::TlsAcceptor;

pub const HTTP2: &[u8] = b"h2";
const PEM_BYTES_MAX: u64 = 1 << 20;

/// The PEM files of a certificate chain and its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    pub chain: PathBuf,
    pub key: PathBuf,
}

/// Why a [`Certificate`] cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error("cannot read {}: {cause}", path.display())]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error("{} has no certificate in PEM", .0.display())]
    NoCertificate(PathBuf),
    #[error("{} has no unencrypted private key in PEM", .0.display())]
    NoKey(PathBuf),
    #[error("the key does not match the certificate ({0})")]
    Mismatch(rustls::Error),
}

fn read(path: &Path) -> Result<String, CertificateError> {
    let bytes = fs::metadata(path).and_then(|about| {
        match about.is_file() && about.len() <= PEM_BYTES_MAX {
            true => fs::read(path),
            false => Err(io::Error::other("it is not a file of at most 1 MiB")),
        }
    });
    let bytes = bytes.map_err(|cause| CertificateError::Unreadable {
        path: path.into(),
        cause,
    })?;
    let text = pocketmesh_text::clean(&bytes).unwrap_or_default();
    Ok(text.lines().flat_map(|line| [line.trim(), "\n"]).collect())
}

impl Certificate {
    /// Reads the files, and checks that the key fits the certificate.
    pub fn load(&self) -> Result<Identity, CertificateError> {
        let no_certificate = || CertificateError::NoCertificate(self.chain.clone());
        let chain = chain_in(&read(&self.chain)?).ok_or_else(no_certificate)?;
        let key = PrivateKeyDer::from_pem_slice(read(&self.key)?.as_bytes())
            .map_err(|_| CertificateError::NoKey(self.key.clone()))?;
        let key = CertifiedKey::from_der(chain, key, &default_provider());
        Identity::new(key.map_err(CertificateError::Mismatch)?).ok_or_else(no_certificate)
    }
}

fn chain_in(pem: &str) -> Option<Vec<CertificateDer<'static>>> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    chain.ok().filter(|it| !it.is_empty())
}

/// A chain of certificates with the key that fits it.
#[derive(Clone)]
pub struct Identity {
    pub(crate) key: Arc<CertifiedKey>,
    pub(crate) expires: UnixTime,
    pub(crate) lifetime: Duration,
}

impl Identity {
    fn new(key: CertifiedKey) -> Option<Self> {
        let (_, first) = x509_parser::parse_x509_certificate(key.cert.first()?).ok()?;
        let validity = first.validity();
        let [from, until] = [validity.not_before, validity.not_after]
            .map(|it| u64::try_from(it.timestamp()).unwrap_or(0));
        Some(Self {
            key: Arc::new(key),
            expires: UnixTime(until * 1000),
            lifetime: Duration::from_secs(until.saturating_sub(from)),
        })
    }

    /// Reads a text that has both the key and the chain.
    pub(crate) fn from_pem(pem: &str) -> Option<Self> {
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).ok()?;
        Self::new(CertifiedKey::from_der(chain_in(pem)?, key, &default_provider()).ok()?)
    }

    /// Whether it names this host.
    pub fn covers(&self, host: &str) -> bool {
        let covers = || {
            let first = self.key.cert.first()?.try_into().ok()?;
            rustls::client::verify_server_name(&first, &host.try_into().ok()?).ok()
        };
        covers().is_some()
    }

    pub(crate) fn left(&self, now: UnixTime) -> Duration {
        Duration::from_millis(self.expires.0.saturating_sub(now.0))
    }
}

/// It asks `certificates` at each handshake, so a renewal needs no restart.
pub fn acceptor(certificates: Arc<dyn ResolvesServerCert>) -> TlsAcceptor {
    let mut config = ServerConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .expect("the default provider has the default versions")
        .with_no_client_auth()
        .with_cert_resolver(certificates);
    config.alpn_protocols = vec![HTTP2.into(), b"http/1.1".into()];
    Arc::new(config).into()
}
