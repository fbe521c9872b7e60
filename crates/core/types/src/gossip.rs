//! GossipSub's three answers to a gossiped message. The protocol decides and the network acts.

/// The answer to one gossiped message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acceptance {
    Accept,
    /// Do not forward the message, and do not blame the neighbour: it is stale or a duplicate.
    Ignore,
    /// Do not forward the message, and lower the score of the neighbour that sent it: it breaks the
    /// rules.
    Reject,
}
