//! Logs the events of computing, as warnings if somebody has misbehaved.

use pocketmesh_protocol::compute::Event;

pub fn log(event: &Event) {
    match event {
        Event::BidAnswered {
            offer,
            standing,
            honest,
            ..
        } => {
            tracing::info!(offer = %offer.short(), ?standing, "bid answered");
            if !honest {
                tracing::warn!(
                    offer = %offer.short(),
                    "the requester's account of the auction is inconsistent"
                );
            }
        }
        Event::Accused {
            requester,
            job,
            task,
        } => {
            tracing::warn!(
                %requester,
                job = %job.short(),
                task,
                "a requester claims to have refuted our result"
            );
        }
        Event::Contested {
            requester,
            job,
            task,
        } => {
            tracing::warn!(
                %requester,
                job = %job.short(),
                task,
                "a second execution confirms our result: this requester is no longer served"
            );
        }
        Event::Erred { job, task } => {
            tracing::error!(
                job = %job.short(),
                task,
                "this device produced two outcomes for one task: run `pocketmesh doctor`"
            );
        }
        // The notes on their job log these, or the owner has caused them.
        Event::JobClosed { .. } | Event::Reduced { .. } | Event::Released { .. } => {}
        other => tracing::debug!(?other, "protocol"),
    }
}
