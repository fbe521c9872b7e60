//! The port and the keys of S3, which stay the same across restarts. specs/protocol/s3.md.

use crate::reasons;
use parking_lot::Mutex;
use pocketmesh_api::Finding;
use pocketmesh_io::{OnDamage, StateFile, atomic_file, files::unless_absent};
use pocketmesh_storage::Storage;
use pocketmesh_storage_api::storage::S3Settings;
use serde::{Deserialize, Serialize};
use std::{io, net::Ipv4Addr, ops::Range, path::PathBuf, sync::Arc};
use tokio::{net::TcpListener, task::JoinSet};

/// Below the ports that the system hands out, so that none is taken by chance at the next start.
const PORTS: Range<u16> = 9555..9655;

/// Serves the own storage to S3 clients on this machine.
pub struct Server {
    file: StateFile<Option<Saved>>,
    /// Why the port of an earlier run is not served.
    failure: Mutex<Option<Finding>>,
    serving: Mutex<Option<(Saved, JoinSet<()>)>>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Saved {
    port: u16,
    access_key: String,
    secret_key: String,
}

/// A port that is bound, and not served yet.
pub struct Port(Saved, TcpListener);

impl Port {
    fn bind(saved: Saved) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, saved.port))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        Ok(Self(
            Saved { port, ..saved },
            TcpListener::from_std(listener)?,
        ))
    }

    fn serve(self, storage: &Arc<Storage>) -> (Saved, JoinSet<()>) {
        let Saved {
            access_key,
            secret_key,
            ..
        } = self.0.clone();
        let serving = pocketmesh_s3::serve(self.1, Arc::clone(storage), access_key, secret_key);
        (self.0, JoinSet::from_iter([serving]))
    }
}

impl Server {
    pub fn new(file: PathBuf) -> Self {
        Self {
            file: StateFile::new(
                file,
                OnDamage::Refuse {
                    remedy: "its keys are lost",
                },
            ),
            failure: Mutex::default(),
            serving: Mutex::default(),
        }
    }

    /// Whether the owner has turned S3 on, even if its port is taken.
    pub fn is_on(&self) -> bool {
        self.file.path().exists()
    }

    /// Why S3 is not served, although the owner has turned it on.
    pub fn failure(&self) -> Option<Finding> {
        self.failure.lock().clone()
    }

    /// The port of an earlier run. A failure does not stop the daemon.
    pub fn bind_saved(&self) -> Option<Port> {
        let saved = self.file.load().map_err(io::Error::from).transpose()?;
        let note = |error: &io::Error| {
            tracing::warn!("no S3: {error}; see `pocketmesh storage s3`");
            let text = format!("S3 is not served: {error}");
            *self.failure.lock() = Some(reasons::S3_DOWN.saying(text));
        };
        saved.and_then(Port::bind).inspect_err(note).ok()
    }

    pub fn serve(&self, storage: &Arc<Storage>, port: Port) {
        *self.serving.lock() = Some(port.serve(storage));
    }

    /// Serves from now on, if it does not yet.
    pub fn open(&self, storage: &Arc<Storage>, port: Option<u16>) -> io::Result<S3Settings> {
        let mut serving = self.serving.lock();
        let (saved, _) = match &mut *serving {
            Some(now) if port.is_none_or(|port| port == now.0.port) => now,
            other => {
                let port = self.bind(port)?;
                self.file.overwrite(&Some(port.0.clone()))?;
                self.failure.lock().take();
                other.insert(port.serve(storage))
            }
        };
        let Saved {
            port,
            access_key,
            secret_key,
        } = saved.clone();
        Ok(S3Settings {
            endpoint: format!("http://127.0.0.1:{port}"),
            access_key,
            secret_key,
        })
    }

    fn bind(&self, port: Option<u16>) -> io::Result<Port> {
        // The owner is about to see the keys, so damaged ones are replaced.
        if let Ok(Some(saved)) = self.file.load() {
            return Port::bind(Saved {
                port: port.unwrap_or(saved.port),
                ..saved
            });
        }
        let mut random = [0; 30];
        getrandom::fill(&mut random).map_err(io::Error::other)?;
        let (access, secret) = random.split_at(10);
        let bind = |port| {
            Port::bind(Saved {
                port,
                access_key: hex::encode_upper(access),
                secret_key: hex::encode(secret),
            })
        };
        port.map_or_else(
            || {
                PORTS
                    .flat_map(bind)
                    .next()
                    .ok_or(io::ErrorKind::AddrInUse.into())
            },
            bind,
        )
    }

    pub fn stop(&self) {
        self.serving.lock().take();
    }

    /// Stops serving, also after a restart, and forgets the keys.
    pub fn close(&self) -> io::Result<()> {
        self.stop();
        self.failure.lock().take();
        unless_absent(atomic_file::remove(self.file.path())).map(drop)
    }
}
