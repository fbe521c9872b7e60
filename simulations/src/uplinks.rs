//! The slow way out of a home: a rate, and the queue of its router.

use crate::{
    engine::{self, MS, SECOND},
    world::{Scheduled, World},
};
use pocketmesh_protocol::{Input, Transferred, Uploading};
use serde::Deserialize;

/// How often a driver tells its peer that data is moving.
const REPORT_EVERY: u64 = 5 * SECOND;

/// A peer's line to the internet. The way down is taken to be fast.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Uplink {
    pub kbit_per_s: u64,
    /// How long a packet waits if the queue is full.
    pub queue_ms: u64,
    /// Whether another upload of the household keeps the queue full.
    #[serde(default)]
    pub is_busy: bool,
}

impl World {
    /// How long a message takes to leave a peer, in microseconds. It waits behind the part of the
    /// uploads that fits into the queue.
    pub(crate) fn send_up(&mut self, at: u32, bytes: u64) -> u64 {
        let Some(uplink) = self.group(at).uplink else {
            return 0;
        };
        let backlog = self.upload(at, 0);
        let own = self.upload(at, bytes) - backlog;
        let queue = uplink.queue_ms * MS;
        own + if uplink.is_busy {
            queue
        } else {
            backlog.min(queue)
        }
    }

    /// How long a blob takes to leave a peer, in microseconds, after all that it has sent before.
    pub(crate) fn upload(&mut self, at: u32, bytes: u64) -> u64 {
        let Some(uplink) = self.group(at).uplink else {
            return 0;
        };
        let now = self.core.now;
        self.nodes[at as usize].uplink_bytes += bytes;
        let idle_at = &mut self.nodes[at as usize].uplink_idle_at;
        *idle_at = now.max(*idle_at) + 8 * bytes * MS / uplink.kbit_per_s.max(1);
        *idle_at - now
    }

    /// Schedules the next report on an upload, unless that `ends` first.
    pub(crate) fn plan_upload_report(&mut self, from: u32, to: u32, ends: u64) {
        if self.core.now + REPORT_EVERY < ends {
            let report = Scheduled::Uploading { from, to, ends };
            self.core.schedule(REPORT_EVERY, report);
        }
    }

    /// Tells both ends of an upload that it goes on, so that neither gives the other up.
    pub(crate) fn report_upload(&mut self, from: u32, to: u32, ends: u64) {
        if self.core.host(from).link(to).is_none() || !self.core.host(to).is_up() {
            return;
        }
        let kbit_per_s = self.group(from).uplink.map_or(0, |it| it.kbit_per_s);
        for (at, other) in [(from, to), (to, from)] {
            let data = Transferred {
                peer: self.core.host(other).id,
                bytes: kbit_per_s * REPORT_EVERY / MS / 8,
                is_line_full: at == from,
            };
            engine::handle_input(self, at, Input::Transferred(data));
        }
        self.report_to_jobs(from, kbit_per_s * 1_000 / 8);
        self.plan_upload_report(from, to, ends);
    }

    /// All that a peer has sent counts towards the files of each of its jobs.
    fn report_to_jobs(&mut self, at: u32, bytes_per_second: u64) {
        let backlog = self.upload(at, 0) * bytes_per_second / SECOND;
        let sent = self.nodes[at as usize].uplink_bytes.saturating_sub(backlog);
        let jobs = self.truth.jobs.iter().filter(|facts| facts.requester == at);
        let reports = jobs.map(|facts| {
            let upload = Uploading {
                bytes_per_second,
                file_bytes_left: facts.job.programs_len().saturating_sub(sent),
            };
            Input::Uploading(facts.id, upload)
        });
        for report in reports.collect::<Vec<_>>() {
            engine::handle_input(self, at, report);
        }
    }
}
