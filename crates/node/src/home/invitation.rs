//! Reads the string that somebody has sent to this device's owner. specs/membership.md §2.

use super::{address, config};
use pocketmesh_network::Multiaddr;
use pocketmesh_types::Exclusion;
use pocketmesh_wire::{
    Strict,
    invitation::{self, ParseError, Right, Ticket},
};

/// An invitation that is whole, and has not expired.
#[derive(Debug)]
pub struct Invitation {
    pub network: String,
    pub addresses: Vec<String>,
    /// `None` for an open mesh.
    pub ticket: Option<Ticket>,
}

/// Why no member needs to be asked.
#[derive(Debug, thiserror::Error)]
pub enum InvitationError {
    #[error(transparent)]
    Damaged(#[from] ParseError),
    #[error(transparent)]
    Void(#[from] Exclusion),
}

impl Invitation {
    pub fn read(text: &str) -> Result<Self, InvitationError> {
        let invitation: invitation::Invitation = text.parse()?;
        config::check_network(&invitation.network).map_err(|_| ParseError)?;
        let expires = invitation.expires();
        let ticket = match invitation.right {
            Right::Open(_) => None,
            Right::Closed(ticket) if ticket.is_genuine(&Strict) => Some(ticket),
            Right::Closed(_) => return Err(Exclusion::Forged.into()),
        };
        if expires.is_some_and(|expires| expires < crate::clock::wall()) {
            return Err(Exclusion::Expired.into());
        }
        // A later release may name kinds of addresses that this one cannot dial.
        let addresses = invitation.addresses.into_iter();
        let addresses = addresses
            .filter_map(|bytes| Some(Multiaddr::try_from(bytes.0).ok()?.to_string()))
            .filter(|text| address::check(text).is_ok());
        Ok(Self {
            network: invitation.network,
            addresses: addresses.collect(),
            ticket,
        })
    }
}
