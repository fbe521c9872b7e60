//! The warnings about payments that the owner gets to see.

use pocketmesh_api::JobEvent;
use pocketmesh_io::now;
use pocketmesh_protocol::settlement::{Agreement, Event};
use pocketmesh_types::{PeerId, UnixTime};
use std::collections::VecDeque;

/// The most warnings that are kept.
const WARNINGS_MAX: usize = 64;
/// After a warning about a peer, further ones about it are dropped for this long, in milliseconds.
/// So a peer that keeps sending garbage fills neither the log nor the list.
const QUIET_MS: u64 = 60_000;

/// The latest warnings.
#[derive(Debug, Default)]
pub struct Warnings(VecDeque<Warning>);

#[derive(Debug)]
struct Warning {
    time: UnixTime,
    /// The peer that caused it, if it is another one.
    about: Option<PeerId>,
    text: String,
}

impl Warnings {
    /// Turns an event about payments into a warning for the owner.
    pub fn on_event(&mut self, event: Event) {
        let (about, text) = match event {
            Event::Disputed { client, lease, why } => (
                Some(client),
                format!(
                    "rejected a receipt of {client} under lease {}: {why}",
                    lease.short()
                ),
            ),
            Event::Refused { peer, why } => {
                (Some(peer), format!("rejected a payment of {peer}: {why}"))
            }
            Event::Overbilled(found) => {
                let Agreement { peer, service, .. } = found.agreement;
                let text = format!(
                    "left the {service} {peer}: it billed {}, but this device has confirmed only {}",
                    service.unit().show(found.billed),
                    service.unit().show(found.confirmed)
                );
                (Some(peer), text)
            }
            Event::Behind {
                payee,
                lane,
                ours,
                theirs,
            } => {
                let text = format!(
                    "{payee} has a voucher of ours for {theirs} credits on lane {}, but our \
                     journal knew only of {ours}: the journal is an old copy. The difference is \
                     booked now, and payments continue",
                    lane.0
                );
                (None, text)
            }
            Event::CaughtUp { client, missing } if missing.0 == 0 => {
                let text = format!(
                    "{client} seems to have been restored from a backup; its payments continue"
                );
                (Some(client), text)
            }
            Event::CaughtUp { client, missing } => {
                let text = format!(
                    "{client} has promised {missing} credits for which our journal has no \
                     receipts: its journal or ours is an old copy. The difference is booked now, \
                     and payments continue"
                );
                (Some(client), text)
            }
        };
        self.warn(now(), about, text);
    }

    /// The warnings for the wallet, oldest first.
    pub fn list(&self) -> Vec<JobEvent> {
        let remarks = self.0.iter().map(|warning| JobEvent {
            time: warning.time,
            text: warning.text.clone(),
        });
        remarks.collect()
    }

    /// Adds a warning and logs it, unless the same peer caused one a moment ago.
    pub fn warn(&mut self, time: UnixTime, about: Option<PeerId>, text: String) {
        let is_recent = |other: &Warning| {
            other.about == about && time.0.saturating_sub(other.time.0) < QUIET_MS
        };
        if about.is_some() && self.0.iter().any(is_recent) {
            return;
        }
        tracing::warn!("{text}");
        if self.0.len() == WARNINGS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Warning { time, about, text });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_sends_garbage_does_not_hide_warnings_about_others() {
        let liar = PeerId([1; 32]);
        let other = PeerId([2; 32]);
        let mut warnings = Warnings::default();
        warnings.warn(UnixTime(0), Some(other), "something".into());
        for time in 0..2 * QUIET_MS {
            warnings.warn(UnixTime(time), Some(liar), format!("garbage {time}"));
        }
        warnings.warn(UnixTime(QUIET_MS), Some(other), "something else".into());
        let texts: Vec<&str> = warnings
            .0
            .iter()
            .map(|warning| warning.text.as_str())
            .collect();
        assert_eq!(
            texts,
            ["something", "garbage 0", "garbage 60000", "something else"]
        );
        (0..2 * WARNINGS_MAX).for_each(|_| warnings.warn(UnixTime(0), None, "ours".into()));
        assert_eq!(warnings.0.len(), WARNINGS_MAX);
    }
}
