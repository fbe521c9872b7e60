//! How much work this device can take on at the moment.

use alloc::{collections::BTreeSet, string::String};
use core::time::Duration;
use pocketmesh_types::{NoBidReason, Resources};

/// What this device tells requesters about itself, besides its slots and its memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Equipment {
    /// The speed of one core, by a benchmark that all devices share. 0 if it is not known.
    pub speed: u32,
    /// The owner's labels, for the native tasks of the fleet.
    pub labels: BTreeSet<String>,
    /// What the owner's native jobs may take together. Its cards also serve others.
    pub own: Resources,
    /// Its system and processor, such as `linux-x86_64`.
    pub platform: String,
    /// Whether it can show the folders that a job sends.
    pub can_mount: bool,
}

/// The slots of this device, and what keeps them from other peers.
#[derive(Debug)]
pub struct Capacity {
    /// How many tasks the device runs at once, as the driver has reported it.
    slots: u16,
    pause_reason: NoBidReason,
    short_pause: Duration,
    task_time: Option<Duration>,
    is_finishing: bool,
    is_stopping: bool,
    is_disk_full: bool,
    has_credit_failed: bool,
    own_runs: usize,
    equipment: Equipment,
}

impl Capacity {
    /// The capacity of a device that runs `slots` tasks at once.
    pub fn new(slots: u16) -> Self {
        Self {
            slots,
            pause_reason: NoBidReason::Paused,
            short_pause: Duration::ZERO,
            task_time: None,
            is_finishing: false,
            is_stopping: false,
            is_disk_full: false,
            has_credit_failed: false,
            own_runs: 0,
            equipment: Equipment::default(),
        }
    }

    /// How many tasks this device runs for others. That is zero after the accounts were halted,
    /// because nobody could pay for the work, and while the disk is full, because tasks would have
    /// no room for what they read and write.
    pub fn slots(&self) -> u16 {
        if self.has_credit_failed || self.is_disk_full {
            0
        } else {
            self.slots
        }
    }

    pub fn equipment(&self) -> &Equipment {
        &self.equipment
    }

    pub fn set_equipment(&mut self, equipment: Equipment) {
        self.equipment = equipment;
    }

    /// The slots for new leases.
    pub fn open_slots(&self) -> u16 {
        match self.obstacle() {
            Some(_) => 0,
            None => self.slots,
        }
    }

    /// Why this device accepts no new leases. `None` if it does.
    pub fn obstacle(&self) -> Option<NoBidReason> {
        if self.has_credit_failed {
            Some(NoBidReason::JournalFailed)
        } else if self.is_disk_full {
            Some(NoBidReason::DiskFull)
        } else {
            (self.slots == 0 || self.is_finishing || self.is_stopping).then_some(self.pause_reason)
        }
    }

    /// The reason that requesters are told while the device may not work.
    pub fn pause_reason(&self) -> NoBidReason {
        self.pause_reason
    }

    /// Sets that reason.
    pub fn set_pause_reason(&mut self, reason: NoBidReason) {
        self.pause_reason = reason;
    }

    /// How long begun tasks wait for the end of a pause, as the driver has reported it.
    pub fn short_pause(&self) -> Duration {
        self.short_pause
    }

    /// Sets that time.
    pub fn set_short_pause(&mut self, longest: Duration) {
        self.short_pause = longest;
    }

    /// The longest expected time of a task that the device takes, if it cannot keep a long one.
    pub fn task_time(&self) -> Option<Duration> {
        self.task_time
    }

    /// Sets that time.
    pub fn set_task_time(&mut self, longest: Option<Duration>) {
        self.task_time = longest;
    }

    /// Whether a device without slots may get them back soon, so that begun tasks should wait.
    pub fn may_return_soon(&self) -> bool {
        !(self.short_pause.is_zero() || self.has_credit_failed || self.is_disk_full)
    }

    /// The slots that the driver has reported last.
    pub fn reported_slots(&self) -> u16 {
        self.slots
    }

    /// Whether the device only completes the tasks that it has begun.
    pub fn is_finishing(&self) -> bool {
        self.is_finishing
    }

    /// The device only completes the tasks that it has begun, or accepts others again.
    pub fn set_finishing(&mut self, is_finishing: bool) {
        self.is_finishing = is_finishing;
    }

    /// The daemon is about to stop, and accepts no more leases.
    pub fn on_stopping(&mut self) {
        self.is_stopping = true;
    }

    /// Whether the disk lacks room for new work.
    pub fn is_disk_full(&self) -> bool {
        self.is_disk_full
    }

    /// The number of running executions that belong to this peer's own jobs.
    pub fn own_runs(&self) -> usize {
        self.own_runs
    }

    /// The device runs another number of tasks at once.
    pub fn set_slots(&mut self, slots: u16) {
        self.slots = slots;
    }

    /// The disk has become full, or has room again.
    pub fn set_disk_full(&mut self, is_full: bool) {
        self.is_disk_full = is_full;
    }

    /// The accounts are halted. They stay so until a restart.
    pub fn on_credit_failed(&mut self) {
        self.has_credit_failed = true;
    }

    /// Sets the number of this peer's own runs. Returns whether it has changed.
    pub fn set_own_runs(&mut self, own_runs: usize) -> bool {
        core::mem::replace(&mut self.own_runs, own_runs) != own_runs
    }
}
