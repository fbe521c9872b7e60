//! The proxies and forwards of this device, and the file of those that outlast a restart.

use crate::{
    api::{ProxyPort, ProxyStatus},
    daemon::host::Host,
    entries,
    plan::Plan,
    reasons,
};
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure, Finding};
use pocketmesh_exit::{Mode, Proxy, Refusal};
use pocketmesh_host::{Health, answers::on_disk, transfer};
use pocketmesh_io::{OnDamage, StateFile, atomic_file};
use pocketmesh_types::PeerId;
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{net::TcpListener, sync::broadcast, task::JoinSet, time::sleep};

const FILE: &str = "proxies.json";
const KEPT_MAX: usize = 64;
const REBIND_EVERY: Duration = Duration::from_secs(2);

pub struct Proxies {
    pub host: Arc<Host>,
    folder: PathBuf,
    file: StateFile<Vec<Plan>>,
    /// By their ports. The lock is held while the file changes.
    kept: tokio::sync::Mutex<BTreeMap<u16, Running>>,
    /// Also those that belong to a request.
    all: Mutex<Vec<Weak<Port>>>,
}

/// A proxy serves until this is dropped.
pub struct Running {
    port: Arc<Port>,
    task: JoinSet<()>,
}

struct Port {
    plan: Plan,
    is_kept: bool,
    proxy: Arc<Proxy>,
    bind_error: Mutex<Option<String>>,
}

impl Proxies {
    /// Starts the kept proxies.
    pub fn new(host: Arc<Host>, folder: PathBuf) -> Self {
        let on_damage = OnDamage::Restrict {
            value: Vec::new,
            remedy: entries::PROXIES_REMEDY,
        };
        let mut proxies = Self {
            host,
            file: StateFile::new(folder.join(FILE), on_damage),
            folder,
            kept: tokio::sync::Mutex::default(),
            all: Mutex::default(),
        };
        for plan in proxies.file.load().unwrap_or_default() {
            let port = plan.listening.port;
            let running = proxies.start(plan, true, Proxy::bind(port).ok());
            proxies.kept.get_mut().insert(port, running);
        }
        proxies
    }

    /// Takes a port for a new proxy.
    pub async fn bind(&self, port: u16) -> Answer<TcpListener> {
        let why = if self.kept.lock().await.contains_key(&port) {
            format!("the daemon keeps a proxy there, until `pocketmesh proxy stop {port}`")
        } else {
            match Proxy::bind(port) {
                Ok(listener) => return Ok(listener),
                Err(error) => format!("{error}; name another"),
            }
        };
        Err(Failure::new(
            Code::Invalid,
            format!("cannot listen on port {port}: {why}"),
        ))
    }

    /// Starts a proxy that belongs to the caller.
    pub fn run(&self, plan: Plan, listener: TcpListener) -> Running {
        self.start(plan, false, Some(listener))
    }

    /// Saves a proxy, and starts it.
    pub async fn keep(&self, plan: Plan, listener: TcpListener) -> Answer<()> {
        let mut kept = self.kept.lock().await;
        if kept.len() >= KEPT_MAX {
            let message = format!("the daemon keeps at most {KEPT_MAX} proxies: stop one");
            return Err(Failure::new(Code::Invalid, message));
        }
        let port = plan.listening.port;
        let mut plans = plans_without(&kept, port);
        plans.push(plan.clone());
        self.save(plans).await?;
        kept.insert(port, self.start(plan, true, Some(listener)));
        Ok(())
    }

    /// Forgets a kept proxy, and returns once its port is free.
    pub async fn stop(&self, port: u16) -> Answer<()> {
        let mut kept = self.kept.lock().await;
        if !kept.contains_key(&port) {
            let message = format!("no proxy is kept on port {port}: see `pocketmesh proxy list`");
            return Err(Failure::new(Code::NotFound, message));
        }
        self.save(plans_without(&kept, port)).await?;
        if let Some(mut running) = kept.remove(&port) {
            running.task.shutdown().await;
        }
        Ok(())
    }

    pub fn list(&self) -> Vec<ProxyStatus> {
        Vec::from_iter(self.ports().iter().map(|port| port.status(&self.host)))
    }

    pub fn exits(&self) -> Vec<PeerId> {
        Vec::from_iter(self.ports().iter().map(|port| port.plan.listening.exit))
    }

    /// An idle kept proxy does not count, or it would override the owner's rules permanently.
    pub fn is_in_use(&self) -> bool {
        self.ports()
            .iter()
            .any(|port| !port.is_kept || port.proxy.usage().connections > 0)
    }

    /// Reads the disk.
    pub fn health(&self) -> Health {
        let mut health = Health::default();
        if self.file.check().is_err() {
            health.failures.push(reasons::PROXIES_DAMAGED.finding());
        }
        for status in self.list() {
            if let Some(error) = status.bind_error {
                let port = status.listening.port;
                health.failures.push(Finding::new(
                    reasons::PROXY_PORT_TAKEN,
                    format!("the kept proxy cannot listen on port {port}: {error}"),
                    &format!("free that port, or run `pocketmesh proxy stop {port}`"),
                ));
            }
        }
        health
    }

    fn ports(&self) -> Vec<Arc<Port>> {
        let mut all = self.all.lock();
        all.retain(|port| port.strong_count() > 0);
        all.iter().filter_map(Weak::upgrade).collect()
    }

    fn start(&self, plan: Plan, is_kept: bool, listener: Option<TcpListener>) -> Running {
        let ProxyPort {
            exit,
            price,
            password,
            ..
        } = plan.listening.clone();
        let mode = plan
            .forward
            .clone()
            .map_or(Mode::Internet { password }, Mode::Forward);
        let port = Arc::new(Port {
            plan,
            is_kept,
            proxy: Arc::new(Proxy::new(self.host.clone(), exit, price, mode)),
            bind_error: Mutex::default(),
        });
        self.all.lock().push(Arc::downgrade(&port));
        let task = JoinSet::from_iter([Arc::clone(&port).serve(listener)]);
        Running { port, task }
    }

    async fn save(&self, plans: Vec<Plan>) -> Answer<()> {
        let folder = self.folder.clone();
        let file = self.file.clone();
        let save = move || {
            if plans.is_empty() {
                // This works even on a full disk.
                return atomic_file::remove(file.path());
            }
            atomic_file::create_folder(&folder)?;
            file.save(&plans)
        };
        on_disk(save).await?.map_err(|error| {
            let message = format!("cannot save the kept proxies, so nothing has changed: {error}");
            Failure::new(Code::Internal, message)
        })
    }
}

fn plans_without(kept: &BTreeMap<u16, Running>, port: u16) -> Vec<Plan> {
    let plans = kept.values().map(|running| running.port.plan.clone());
    plans.filter(|plan| plan.listening.port != port).collect()
}

impl Running {
    pub fn refusals(&self) -> broadcast::Receiver<(String, Refusal)> {
        self.port.proxy.refusals()
    }
}

impl Port {
    async fn serve(self: Arc<Self>, listener: Option<TcpListener>) {
        let listener = match listener {
            Some(listener) => listener,
            None => self.rebind().await,
        };
        Arc::clone(&self.proxy).run(listener).await;
    }

    /// Another program has taken the port while the daemon was away.
    async fn rebind(&self) -> TcpListener {
        loop {
            let bound = Proxy::bind(self.plan.listening.port);
            *self.bind_error.lock() = bound.as_ref().err().map(ToString::to_string);
            if let Ok(listener) = bound {
                return listener;
            }
            sleep(REBIND_EVERY).await;
        }
    }

    fn status(&self, host: &Host) -> ProxyStatus {
        let Plan { listening, forward } = self.plan.clone();
        let usage = self.proxy.usage();
        let awaited = (usage.connections > 0).then_some(listening.exit);
        let bytes = usage.activity.bytes();
        ProxyStatus {
            listening,
            forward,
            is_kept: self.is_kept,
            bind_error: self.bind_error.lock().clone(),
            connections: usage.connections as u64,
            interrupted: usage.interrupted as u64,
            transfer: transfer::view(&host.context.network, &usage.activity, bytes, 0, awaited),
            last_refusal: usage
                .last_refusal
                .map(|(to, refusal)| format!("{to}: {refusal}")),
        }
    }
}
