//! Which data of a job is on its way, and how long that will take.

use crate::blobs::flows::JobFlows;
use pocketmesh_api::{
    job::{JobData, JobTransfer},
    transfer::Wait,
};
use pocketmesh_host::transfer;
use pocketmesh_io::{Activity, now};
use pocketmesh_network::Handle;
use pocketmesh_protocol::{Input, Uploading, compute::job::view::JobView};
use std::time::Duration;

/// A younger job has no rate yet.
const AGE_MIN: Duration = Duration::from_secs(1);
/// Workers may have a part of the data already. So after this pause, a transfer has ended unless
/// the network knows why it stands still.
const PAUSE: Duration = Duration::from_secs(5);
/// Before so many bytes, the rate shows buffers and the slow start, not the line. *Guess*.
const MEASURED_BYTES: u64 = 1 << 20;

/// The transfer of a job that has the most time left.
pub fn current(network: &Handle, job: JobView<'_>, flows: &JobFlows) -> Option<JobTransfer> {
    if !job.is_running() || now() < job.submitted_at() + AGE_MIN {
        return None;
    }
    let outputs = if job.awaits_data() {
        flows.outputs.total()
    } else {
        0
    };
    let kinds = [
        (JobData::Files, &flows.files.activity, flows.files.total()),
        (
            JobData::Inputs,
            &flows.inputs,
            inputs_total(job, &flows.inputs),
        ),
        (JobData::Outputs, &flows.outputs.activity, outputs),
    ];
    let under_way = kinds.into_iter().filter_map(|(of, activity, total)| {
        let done = Some(activity.bytes()).filter(|&done| done > 0)?;
        let workers = job.live().map(|(_, lease)| lease.worker());
        // If more has moved than was expected, nobody knows how much will follow.
        let total = if done <= total + total / 16 {
            total.max(done)
        } else {
            0
        };
        let progress = transfer::view(network, activity, done, total, workers);
        let is_cut_off = matches!(
            progress.wait,
            Some(Wait::Offline | Wait::RelayLimit | Wait::SilentPeer)
        );
        let is_under_way = if done < total {
            let is_awaited = of != JobData::Files || job.counts().executions == 0;
            (is_cut_off && is_awaited) || activity.idle() < PAUSE
        } else {
            of == JobData::Files && activity.idle() < AGE_MIN
        };
        is_under_way.then_some(JobTransfer { of, progress })
    });
    // No task begins before the files are there.
    under_way.max_by_key(|it| (it.of == JobData::Files, it.progress.left_ms))
}

/// What the protocol has to know of a job's upload, if our own line limits that.
pub fn report(network: &Handle, job: JobView<'_>, flows: &JobFlows) -> Option<Input> {
    let JobTransfer { of, progress } = current(network, job, flows)?;
    let file_bytes_left = match of {
        JobData::Files => progress.bytes_total.saturating_sub(progress.bytes_done),
        JobData::Inputs => 0,
        JobData::Outputs => return None,
    };
    let upload = Uploading {
        bytes_per_second: progress.bytes_per_s,
        file_bytes_left,
    };
    let is_limited = matches!(progress.wait, Some(Wait::OwnLine | Wait::OwnLimit));
    let is_measured = progress.bytes_done >= MEASURED_BYTES && progress.bytes_per_s > 0;
    (is_limited && is_measured).then_some(Input::Uploading(job.id(), upload))
}

/// The inputs for all seats, without those of tasks that this device has run itself.
fn inputs_total(job: JobView<'_>, sent: &Activity) -> u64 {
    let all = job.input_bytes().saturating_mul(job.replicas() as u64);
    let tasks = u64::from(job.spec().tasks).max(1);
    let open = tasks.saturating_sub(u64::from(job.finals().len()) + job.held() as u64);
    all.min(sent.bytes() + all / tasks * open)
}
