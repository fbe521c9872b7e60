//! Reads the string that somebody has sent to this device's owner. specs/protocol/membership.md §2.

use crate::{address, config};
use pocketmesh_network::{Multiaddr, peer_to_look_up};
use pocketmesh_types::{Exclusion, PeerId};
use pocketmesh_wire::{
    Strict, fleet,
    invitation::{self, ParseError, Right, Ticket},
};

/// An invitation that is whole, and has not expired.
#[derive(Debug)]
pub struct Invitation {
    pub network: String,
    pub addresses: Vec<String>,
    /// `None` for an open mesh.
    pub ticket: Option<Ticket>,
    /// The device that has made it, if that waits for a reply through the lookup.
    pub inviter: Option<PeerId>,
    /// Whether it invites nobody, and only says where another device waits.
    pub is_reply: bool,
}

/// Why no member needs to be asked.
#[derive(Debug, thiserror::Error)]
pub enum InvitationError {
    #[error(transparent)]
    Damaged(#[from] ParseError),
    #[error(transparent)]
    Void(#[from] Exclusion),
    #[error("this invitation is to a {0}, not to a mesh: give it to `pocketmesh {0} join`")]
    Other(&'static str),
}

impl Invitation {
    pub fn read(text: &str) -> Result<Self, InvitationError> {
        let invitation: invitation::Invitation = text.parse().map_err(|_| misread(text))?;
        let is_reply = matches!(invitation.right, Right::Reply);
        config::check_network(&invitation.network).map_err(|_| ParseError)?;
        let expires = invitation.expires();
        let ticket = match invitation.right {
            Right::Open(_) | Right::Reply => None,
            Right::Closed(ticket) if ticket.is_genuine(&Strict) => Some(ticket),
            Right::Closed(_) => return Err(Exclusion::Forged.into()),
        };
        if expires.is_some_and(|expires| expires < pocketmesh_io::now()) {
            return Err(Exclusion::Expired.into());
        }
        // A later release may name kinds of addresses that this one cannot dial.
        let addresses = invitation.addresses.into_iter();
        let all = Vec::from_iter(addresses.filter_map(|bytes| Multiaddr::try_from(bytes.0).ok()));
        let addresses = all
            .iter()
            .map(Multiaddr::to_string)
            .filter(|text| address::check(text).is_ok());
        Ok(Self {
            network: invitation.network,
            addresses: addresses.collect(),
            inviter: all
                .iter()
                .find_map(peer_to_look_up)
                .filter(|_| ticket.is_some()),
            ticket,
            is_reply,
        })
    }
}

/// What a text is that holds no invitation to a mesh.
fn misread(text: &str) -> InvitationError {
    let codes = || text.split_whitespace().chain([text]);
    if codes().any(|it| it.parse::<fleet::Invitation>().is_ok()) {
        return InvitationError::Other("fleet");
    }
    let mut services = crate::services::all().iter();
    let command = services.find_map(|service| codes().find_map(service.invitation));
    command.map_or(ParseError.into(), InvitationError::Other)
}
