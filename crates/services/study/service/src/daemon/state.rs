//! What the service shares with its handlers.

use super::{host::Host, joined::Joined, own::Own};
use parking_lot::Mutex;
use pocketmesh_study::folder::StudyFolder;
use std::sync::Arc;

pub struct State {
    pub host: Arc<Host>,
    pub folder: StudyFolder,
    pub own: Own,
    pub joined: Mutex<Joined>,
}
