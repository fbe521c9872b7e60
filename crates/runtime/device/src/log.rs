//! What a device has lately done, and what has stopped it. specs/protocol/device.md §10.

use crate::{Battery, Reason};
use pocketmesh_types::UnixTime;
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, time::Duration};

const ENTRIES_MAX: usize = 500;
/// A working device adds an entry this often. An idle one writes nothing.
const NOTE_WORK_AFTER: Duration = Duration::from_secs(15 * 60);
const DAY: Duration = Duration::from_secs(24 * 3600);
/// So many kills in a day are no accident. *Guess*.
const KILLS_OFTEN: usize = 3;

/// The newest events. It holds no name and no address, so an owner can show it to anybody.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Log {
    entries: VecDeque<Entry>,
    #[serde(skip)]
    pause: Option<Reason>,
    /// Since the last entry.
    #[serde(skip)]
    worked: Duration,
    #[serde(skip)]
    battery: Battery,
    #[serde(skip)]
    has_news: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub at: UnixTime,
    pub event: Event,
    /// The seconds since the entry before in which a task ran.
    pub worked_s: u64,
    pub battery: Battery,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Started,
    Stopped,
    /// The daemon has ended without being stopped, some time after the entry before.
    DaemonKilled,
    /// The system has killed an executor during a task.
    TaskKilled,
    /// With the name of a [`Reason`].
    Paused(String),
    Resumed,
    Working,
}

impl Log {
    pub fn on_start(&mut self, wall: UnixTime, battery: Battery) {
        self.battery = battery;
        if self.is_running() {
            self.add(wall, Event::DaemonKilled);
        }
        self.add(wall, Event::Started);
    }

    /// `worked` is the time since the last check in which the device had begun tasks.
    pub fn on_check(
        &mut self,
        wall: UnixTime,
        pause: Option<Reason>,
        battery: Battery,
        worked: Duration,
    ) {
        self.battery = battery;
        // Any other pause suspends them.
        if matches!(self.pause, None | Some(Reason::Finish)) {
            self.worked += worked;
        }
        if std::mem::replace(&mut self.pause, pause) != pause {
            let paused = |it: Reason| Event::Paused(it.name().into());
            self.add(wall, pause.map_or(Event::Resumed, paused));
        } else if self.worked >= NOTE_WORK_AFTER {
            self.add(wall, Event::Working);
        }
    }

    /// The owner is about to read the log, which then should have the latest work.
    pub fn on_look(&mut self, wall: UnixTime) {
        if self.worked >= Duration::from_secs(60) && self.pause.is_none() {
            self.add(wall, Event::Working);
        }
    }

    pub fn on_task_killed(&mut self, wall: UnixTime) {
        self.add(wall, Event::TaskKilled);
    }

    pub fn on_stop(&mut self, wall: UnixTime) {
        self.add(wall, Event::Stopped);
    }

    /// Whether it has to be saved.
    pub fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    /// The entries of the 24 hours before `wall`, the oldest first.
    pub fn last_day(&self, wall: UnixTime) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |it| it.at + DAY > wall)
    }

    /// The time in the 24 hours before `wall` for which the rules have allowed work. That after the
    /// last entry of a daemon that was killed is unknown, and does not count.
    pub fn allowed(&self, wall: UnixTime, is_running: bool) -> Duration {
        let day_began = UnixTime(wall.0.saturating_sub(DAY.as_millis() as u64));
        let mut is_allowed = false;
        let mut total = Duration::ZERO;
        for (index, entry) in self.entries.iter().enumerate() {
            is_allowed = match entry.event {
                Event::Started | Event::Resumed | Event::Working => true,
                Event::Stopped | Event::DaemonKilled | Event::Paused(_) => false,
                Event::TaskKilled => is_allowed,
            };
            let end = match self.entries.get(index + 1) {
                Some(next) => (next.event != Event::DaemonKilled).then_some(next.at),
                None => is_running.then_some(wall),
            };
            if let Some(end) = end.filter(|_| is_allowed) {
                total += Duration::from_millis(end.0.saturating_sub(entry.at.max(day_began).0));
            }
        }
        total
    }

    /// The number of the last day's kills, if the system keeps killing.
    pub fn frequent_kills(&self, wall: UnixTime) -> Option<usize> {
        let is_kill = |it: &&Entry| matches!(it.event, Event::DaemonKilled | Event::TaskKilled);
        Some(self.last_day(wall).filter(is_kill).count()).filter(|&kills| kills >= KILLS_OFTEN)
    }

    fn is_running(&self) -> bool {
        self.entries
            .back()
            .is_some_and(|it| it.event != Event::Stopped)
    }

    fn add(&mut self, at: UnixTime, event: Event) {
        if self.entries.len() >= ENTRIES_MAX {
            self.entries.pop_front();
        }
        self.entries.push_back(Entry {
            at,
            event,
            worked_s: std::mem::take(&mut self.worked).as_secs(),
            battery: self.battery,
        });
        self.has_news = true;
    }
}
