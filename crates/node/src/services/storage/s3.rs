//! The port and the keys of S3, which stay the same across restarts. specs/s3.md.

use parking_lot::Mutex;
use pocketmesh_api::storage::S3Settings;
use pocketmesh_storage::Storage;
use pocketmesh_store::atomic_file::{self, Access};
use serde::{Deserialize, Serialize};
use std::{fs, io, net::Ipv4Addr, ops::Range, path::PathBuf, sync::Arc};
use tokio::{net::TcpListener, task::JoinSet};

/// Below the ports that the system hands out, so that none is taken by chance at the next start.
const PORTS: Range<u16> = 9555..9655;

pub struct Door {
    file: PathBuf,
    serving: Mutex<Option<(Saved, JoinSet<()>)>>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Saved {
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

impl Door {
    pub fn new(file: PathBuf) -> Self {
        Self {
            file,
            serving: Mutex::default(),
        }
    }

    fn saved(&self) -> Option<Saved> {
        serde_json::from_slice(&fs::read(&self.file).ok()?).ok()
    }

    /// The port of an earlier run. A failure does not stop the daemon.
    pub fn bind_saved(&self) -> Option<Port> {
        let warn = |error: &_| tracing::warn!("no S3: {error}; see `pocketmesh storage s3`");
        Port::bind(self.saved()?).inspect_err(warn).ok()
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
                atomic_file::replace(&self.file, &serde_json::to_vec(&port.0)?, Access::Owner)?;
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
        if let Some(saved) = self.saved() {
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

    pub fn close(&self) -> io::Result<()> {
        self.stop();
        if self.file.exists() {
            fs::remove_file(&self.file)
        } else {
            Ok(())
        }
    }
}
