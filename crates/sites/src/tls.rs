//! TLS with the certificate of an edge's owner, and its check in a challenge.

use pocketmesh_io::BoxStream;
use pocketmesh_types::site::Address;
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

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
    #[error("the key does not fit the certificate ({0})")]
    Mismatch(rustls::Error),
}

fn read(path: &Path) -> Result<String, CertificateError> {
    let bytes = fs::metadata(path).and_then(|about| {
        match about.is_file() && about.len() <= PEM_BYTES_MAX {
            true => fs::read(path),
            false => Err(io::Error::other("it is no file of at most 1 MiB")),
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
    /// Whether browsers would take it for this host.
    pub fn covers(&self, host: &str) -> bool {
        let covers = || {
            let first = CertificateDer::from_pem_slice(read(&self.chain).ok()?.as_bytes()).ok()?;
            rustls::client::verify_server_name(&(&first).try_into().ok()?, &host.try_into().ok()?)
                .ok()
        };
        covers().is_some()
    }

    /// Reads the files, and checks that the key fits the certificate.
    pub fn acceptor(&self) -> Result<TlsAcceptor, CertificateError> {
        let chain: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(read(&self.chain)?.as_bytes()).collect();
        let chain = chain.ok().filter(|it| !it.is_empty());
        let chain = chain.ok_or_else(|| CertificateError::NoCertificate(self.chain.clone()))?;
        let key = PrivateKeyDer::from_pem_slice(read(&self.key)?.as_bytes())
            .map_err(|_| CertificateError::NoKey(self.key.clone()))?;
        let mut config = ServerConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()
            .and_then(|it| it.with_no_client_auth().with_single_cert(chain, key))
            .map_err(CertificateError::Mismatch)?;
        config.alpn_protocols = vec![HTTP2.into(), b"http/1.1".into()];
        Ok(Arc::new(config).into())
    }
}

/// Does the TLS handshake of a client. It fails where a browser would warn.
pub async fn connect(socket: BoxStream, address: &Address) -> io::Result<BoxStream> {
    static ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
        let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots.into()
    });
    let config = ClientConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_root_certificates(Arc::clone(&ROOTS))
        .with_no_client_auth();
    let name = match &address.host {
        Some(host) => ServerName::try_from(host.to_string()).map_err(io::Error::other)?,
        None => address.socket.ip().into(),
    };
    Ok(Box::new(
        TlsConnector::from(Arc::new(config))
            .connect(name, socket)
            .await?,
    ))
}
