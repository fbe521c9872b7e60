//! Notices another device that uses this peer's identity, because somebody has copied its key.
//! specs/protocol/offers.md §5.
//!
//! Other peers cannot tell the two devices apart, and send an answer to whichever is connected. So
//! both wait for messages that the other one gets. No other symptom would lead their owner to the
//! cause.

use crate::context::Context;
use core::time::Duration;
use pocketmesh_types::{Instant, limits};
use pocketmesh_wire::{Message, Verified};

/// How long the other device is remembered. One that has jobs makes offers more often.
const REMEMBERED: Duration = Duration::from_secs(600);

/// Whether another device has this peer's identity.
#[derive(Debug, Default)]
pub struct DuplicateIdentity {
    heard: Option<Instant>,
}

impl DuplicateIdentity {
    /// We hear gossip in our own name. Another device has said it, unless it is older than our
    /// start, or a neighbour repeats our own words.
    pub fn hear(&mut self, context: &Context, message: &Verified<Message>) {
        let expires = match &message.content {
            Message::Offer(offer) => offer.expires,
            Message::OfferClosed(closed) => closed.expires,
            _ => return,
        };
        // The network delivers nothing that we have said within the last two minutes. What is older
        // has expired.
        let is_fresh = expires > context.wall();
        if is_fresh && expires > context.started_at() + limits::OFFER_LIFE {
            self.notice(context.now);
        }
    }

    /// There is a sign of another device with our identity.
    pub fn notice(&mut self, now: Instant) {
        self.heard = Some(now);
    }

    /// Whether we have heard of another device with our identity recently.
    pub fn is_near(&self, now: Instant) -> bool {
        self.heard
            .is_some_and(|heard| now.since(heard) < REMEMBERED)
    }
}
