//! The commands to the protocol that await their replies.

use pocketmesh_protocol::{Command, CommandId, Input, Reply};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// Numbers the commands to the protocol, and brings each reply to its caller.
#[derive(Default)]
pub struct Commands {
    last_id: u64,
    waiting: BTreeMap<CommandId, oneshot::Sender<Reply>>,
}

impl Commands {
    /// Returns the protocol's input for a command.
    pub fn open(&mut self, command: Command, caller: Option<oneshot::Sender<Reply>>) -> Input {
        self.last_id += 1;
        let id = CommandId(self.last_id);
        self.waiting.extend(caller.map(|caller| (id, caller)));
        Input::Command { id, command }
    }

    pub fn reply(&mut self, id: CommandId, reply: Reply) {
        if let Some(caller) = self.waiting.remove(&id) {
            // The caller may have disconnected.
            let _ = caller.send(reply);
        }
    }

    pub fn refuse_all(&mut self, reason: &str) {
        for caller in std::mem::take(&mut self.waiting).into_values() {
            let _ = caller.send(Reply::Refused(reason.into()));
        }
    }
}
