//! When to ask the router for ports. specs/protocol/nat.md §2.

use super::{Action, Situation};
use crate::{
    address::Socket,
    discovery::backoff,
    nat::{
        assessment::Evidence,
        mapping::{Answer, Forwarding, Request},
    },
};
use std::time::{Duration, Instant};

/// A router that maps ports has answered by then: UPnP allows it 3 s.
const ANSWERS_WITHIN: Duration = Duration::from_secs(4);
/// How often we look whether the router has restarted, or has a new address. That changes nothing
/// in the router, and stays within the local network.
const CHECK_EVERY: Duration = Duration::from_secs(30);
/// The same for a frugal device, which looks only while it is cut off.
const CHECK_SELDOM: Duration = Duration::from_secs(240);
/// The longest pause for a router that does not answer.
const RETRY_SELDOM: Duration = Duration::from_secs(900);
/// That of a frugal device.
const RETRY_RARELY: Duration = Duration::from_secs(3600);
/// Source: RFC 6887 §11.2.1.
const RENEWAL_MIN: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Ports {
    /// Those for which the router was asked.
    sockets: Vec<Socket>,
    first_asked: Option<Instant>,
    is_asking: bool,
    /// When the last answer came. `None` if the router is to be asked at once.
    answered: Option<Instant>,
    /// `None` while the router grants nothing.
    renewal: Option<Instant>,
    failures: u32,
}

impl Ports {
    /// This may be another router.
    pub(super) fn reset(&mut self) {
        *self = Self {
            is_asking: self.is_asking,
            ..Self::default()
        };
    }

    pub(super) fn renew(&mut self, now: Instant) {
        self.renewal = Some(now);
    }

    /// There is a sign that the router has restarted.
    pub(super) fn hurry(&mut self) {
        self.answered = None;
        self.failures = 0;
    }

    pub(super) fn is_awaited(&self, now: Instant) -> bool {
        let is_recent = self.first_asked.is_some_and(|at| now < at + ANSWERS_WITHIN);
        is_recent && self.is_asking
    }

    /// Returns what the router forwards now, if the answer says so.
    pub(super) fn on_answer(&mut self, answer: Answer, now: Instant) -> Option<Option<Forwarding>> {
        self.is_asking = false;
        // The question was asked in the network that we have left.
        if self.sockets.is_empty() {
            return None;
        }
        self.answered = Some(now);
        match answer {
            Answer::Mapped { forwarding, life } => {
                self.failures = 0;
                self.renewal = Some(now + (life / 2).max(RENEWAL_MIN));
                Some(Some(forwarding))
            }
            Answer::Silent => {
                self.failures += 1;
                self.renewal = None;
                Some(None)
            }
            Answer::Intact => None,
            Answer::Changed => {
                tracing::debug!("the router has lost our ports, or has a new address");
                self.renewal = Some(now);
                None
            }
        }
    }

    pub(super) fn review(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        evidence: &Evidence,
        actions: &mut Vec<Action>,
    ) {
        let mut sockets = situation.listening.clone();
        sockets.retain(|own| {
            situation.routes.contains(&own.ip) && (own.ip.is_ipv4() || own.is_public())
        });
        sockets.sort();
        let request = if sockets.is_empty() || self.is_asking {
            None
        } else if sockets == self.sockets {
            self.follow_up(now, situation)
        } else if is_wanted(situation, evidence) || !self.sockets.is_empty() {
            self.sockets = sockets;
            self.first_asked = Some(now);
            Some(Request::Map(self.sockets.clone()))
        } else {
            None
        };
        if let Some(request) = request {
            tracing::trace!(?request, "asking the router");
            self.is_asking = true;
            actions.push(Action::AskRouter(request));
        }
    }

    fn follow_up(&self, now: Instant, situation: &Situation<'_>) -> Option<Request> {
        let is_frugal = situation.config.frugal;
        let has_waited = |pause| self.answered.is_none_or(|at| at + pause <= now);
        let map = || Request::Map(self.sockets.clone());
        match self.renewal {
            Some(renewal) if renewal <= now => Some(map()),
            Some(_) if is_frugal && situation.neighbours.is_empty() => {
                has_waited(CHECK_SELDOM).then_some(Request::Check)
            }
            Some(_) if is_frugal => self.answered.is_none().then_some(Request::Check),
            Some(_) => has_waited(CHECK_EVERY).then_some(Request::Check),
            None if is_frugal => has_waited(RETRY_RARELY).then(map),
            // After a power cut, the router may need minutes longer than this device.
            None => has_waited(backoff(CHECK_EVERY, self.failures / 8, RETRY_SELDOM)).then(map),
        }
    }
}

/// An open mesh on one local network opens no port. The door of a closed one keeps others out.
fn is_wanted(situation: &Situation<'_>, evidence: &Evidence) -> bool {
    let config = situation.config;
    let is_online = !evidence.observations.is_empty();
    config.port_mapping && (is_online || config.is_closed) && evidence.needs_relay()
}
