//! Keeps the device's [`Log`] up to date and on disk. specs/protocol/device.md §10.

use super::Device;
use pocketmesh_device::log::Log;
use pocketmesh_home::layout;
use pocketmesh_io::{OnDamage, StateFile};
use pocketmesh_types::Instant;
use std::{path::Path, time::Duration};

pub struct Recorder {
    log: Log,
    file: StateFile<Log>,
    /// The time of the last check, if a task ran then.
    working_since: Option<Instant>,
    /// The executor's count at the last check.
    kills: u64,
}

/// The log in a data folder. It needs no daemon.
pub fn read_device_log(dir: &Path) -> Log {
    file(dir).load().unwrap_or_default()
}

fn file(dir: &Path) -> StateFile<Log> {
    StateFile::new(layout::DEVICE_LOG.path(dir), OnDamage::Reset)
}

impl Recorder {
    /// Notes the start of the daemon. The first check saves it.
    pub fn start(dir: &Path, device: &Device) -> Self {
        let mut log = read_device_log(dir);
        log.on_start(pocketmesh_io::now(), device.state.readings().battery);
        Self {
            log,
            file: file(dir),
            working_since: None,
            kills: 0,
        }
    }

    /// `kills` counts the executors that the system has killed since the start.
    pub fn check(&mut self, device: &Device, is_working: bool, kills: u64) {
        let now = device.clock.now();
        let since = std::mem::replace(&mut self.working_since, is_working.then_some(now));
        let worked = since.map_or(Duration::ZERO, |since| now.since(since));
        let battery = device.state.readings().battery;
        self.log.on_check(
            pocketmesh_io::now(),
            device.verdict().pause,
            battery,
            worked,
        );
        for _ in std::mem::replace(&mut self.kills, kills)..kills {
            self.log.on_task_killed(pocketmesh_io::now());
        }
        self.save();
    }

    pub fn on_look(&mut self) {
        self.log.on_look(pocketmesh_io::now());
        self.save();
    }

    pub fn stop(&mut self) {
        self.log.on_stop(pocketmesh_io::now());
        self.save();
    }

    /// The number of the last day's kills, if the system keeps killing.
    pub fn frequent_kills(&self) -> Option<usize> {
        self.log.frequent_kills(pocketmesh_io::now())
    }

    fn save(&mut self) {
        if self.log.take_news()
            && let Err(error) = self.file.save(&self.log)
        {
            tracing::debug!(%error, "failed to save the device's log");
        }
    }
}
