//! Logs each step from an offer to a lease, with its Unix time in microseconds.
//!
//! `pocketmesh bench` selects these lines by their target, and reads their last two words. They are
//! short, so that writing them hardly delays what they measure.

use pocketmesh_protocol::compute::Event;
use pocketmesh_wire::Message;
use std::time::UNIX_EPOCH;

/// This peer is about to sign and send a message.
pub fn on_sent(message: &Message) {
    match message {
        Message::Offer(_) => log("offered"),
        Message::Lease(_) | Message::NativeLease(_) => log("granted"),
        _ => {}
    }
}

/// The protocol reports an event. It has checked the message that caused it.
pub fn on_event(event: &Event) {
    match event {
        Event::OfferHeard { .. } => log("heard"),
        Event::BidSent { .. } => log("bid"),
        Event::LeaseTaken { .. } => log("taken"),
        _ => {}
    }
}

fn log(step: &str) {
    tracing::debug!(
        target: "timeline",
        "{step} {}",
        UNIX_EPOCH.elapsed().unwrap_or_default().as_micros()
    );
}
