//! Hands the new stream of a client to the task that carries its tunnel.

use crate::request::TunnelId;
use parking_lot::Mutex;
use pocketmesh_io::BoxStream;
use pocketmesh_types::PeerId;
use std::collections::BTreeMap;
use tokio::{sync::mpsc, time::Instant};

/// Only the client that has opened a tunnel can resume it.
type Key = (PeerId, TunnelId);

pub enum Command {
    Resume { stream: BoxStream, received: u64 },
    Evict,
}

/// The resumable tunnels of an exit.
#[derive(Default)]
pub struct Sessions(Mutex<BTreeMap<Key, Entry>>);

struct Entry {
    commands: mpsc::Sender<Command>,
    interrupted: Option<Instant>,
}

/// The place of one tunnel in [`Sessions`], until it is dropped.
pub struct Session<'a> {
    sessions: &'a Sessions,
    key: Key,
    commands: mpsc::Receiver<Command>,
}

impl Sessions {
    /// Returns `None` if the client has a tunnel with this id already.
    pub fn open(&self, client: PeerId, id: TunnelId) -> Option<Session<'_>> {
        let key = (client, id);
        let mut entries = self.0.lock();
        if entries.contains_key(&key) {
            return None;
        }
        let (sender, commands) = mpsc::channel(1);
        let entry = Entry {
            commands: sender,
            interrupted: None,
        };
        entries.insert(key, entry);
        Some(Session {
            sessions: self,
            key,
            commands,
        })
    }

    /// Waits until the tunnel can take a command. Returns `None` if it has ended.
    pub async fn reach(&self, client: PeerId, id: TunnelId) -> Option<mpsc::OwnedPermit<Command>> {
        let commands = self.0.lock().get(&(client, id))?.commands.clone();
        commands.reserve_owned().await.ok()
    }

    /// Ends the client's tunnel that has been without a stream for longest. Returns whether there
    /// was one.
    pub async fn evict(&self, client: PeerId) -> bool {
        let Some(commands) = self.take_stalest(client) else {
            return false;
        };
        if commands.send(Command::Evict).await.is_ok() {
            commands.closed().await;
        }
        true
    }

    fn take_stalest(&self, client: PeerId) -> Option<mpsc::Sender<Command>> {
        let mut entries = self.0.lock();
        let (_, entry) = entries
            .iter_mut()
            .filter(|((peer, _), entry)| *peer == client && entry.interrupted.is_some())
            .min_by_key(|(_, entry)| entry.interrupted)?;
        entry.interrupted = None;
        Some(entry.commands.clone())
    }
}

impl Session<'_> {
    /// It is safe to cancel.
    pub async fn command(&mut self) -> Option<Command> {
        self.commands.recv().await
    }

    pub fn set_interrupted(&self, since: Option<Instant>) {
        if let Some(entry) = self.sessions.0.lock().get_mut(&self.key) {
            entry.interrupted = since;
        }
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.sessions.0.lock().remove(&self.key);
    }
}
