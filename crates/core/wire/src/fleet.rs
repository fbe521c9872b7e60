//! What makes a device a member of a fleet: the signed list of all members, and the invitation by
//! which a device gets onto that list. specs/protocol/fleet.md.

use crate::{Signer, Verifier, cbor};
use alloc::{string::String, vec::Vec};
use core::{fmt, str::FromStr};
use pocketmesh_types::{Bytes, Hash, PeerId, UnixTime, limits};
use serde::{Deserialize, Serialize};

/// Precedes the signed bytes. So the owner's key signs nothing that could pass for a message or a
/// statement about payment.
const CONTEXT: &[u8] = b"pocketmesh/fleet/1";
/// The longest invitation: three keys and hashes, the addresses, and the framing.
const INVITATION_BYTES_MAX: usize = 160 + limits::CONTACTS_MAX * (limits::CONTACT_BYTES_MAX + 2);

/// One device of a fleet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub peer: PeerId,
    /// Unique in its fleet. [`is_name`] says which names there are.
    pub name: String,
}

/// The members of a fleet, as its owner states them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberList {
    /// Of two lists with the same owner, the one with the higher number counts.
    pub serial: u64,
    /// The first member is the owner's device: the one that has the key.
    pub members: Vec<Member>,
    /// After this time, nobody is a member by this list.
    pub expires: UnixTime,
}

/// A [`MemberList`] in encoded form, with the signature of the fleet's owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedList {
    /// The public key of the owner. It identifies the fleet, and belongs to no peer.
    pub owner: PeerId,
    list: Bytes,
    sig: Bytes,
}

/// Everything that a device needs to join a fleet. As text it is the code that a person carries to
/// the device. Its fields have short names on the wire, so that the code is short too.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The public key that signs the fleet's list.
    #[serde(rename = "o")]
    pub owner: PeerId,
    /// The owner's device.
    #[serde(rename = "d")]
    pub device: PeerId,
    /// Addresses of that device, in the transport's binary form.
    #[serde(rename = "c")]
    pub contacts: Vec<Bytes>,
    /// Shows that the owner has invited the device. It is good for one device.
    #[serde(rename = "s")]
    pub secret: Hash,
    #[serde(rename = "e")]
    pub expires: UnixTime,
}

/// The text is not a code that `fleet invite` has printed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "this is not the code of a fleet: copy the whole word that `pocketmesh fleet invite` shows"
)]
pub struct CodeError;

/// Whether a device may have this name. It has only characters that need no quotes in a shell.
pub fn is_name(name: &str) -> bool {
    (1..=limits::FLEET_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_in_names)
}

/// Whether names of devices may contain this character.
pub fn is_in_names(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "-_.".contains(letter)
}

impl MemberList {
    /// Whether `peer` is on the list.
    pub fn names(&self, peer: &PeerId) -> bool {
        self.members.iter().any(|member| member.peer == *peer)
    }

    fn is_valid(&self) -> bool {
        (1..=limits::FLEET_MEMBERS_MAX).contains(&self.members.len())
            && self.members.iter().all(|member| is_name(&member.name))
    }
}

impl SignedList {
    /// Signs a list with the owner's key.
    pub fn sign(list: &MemberList, owner: &impl Signer) -> Self {
        let list = cbor::encode(list);
        Self {
            owner: owner.peer(),
            sig: owner.sign(&[CONTEXT, &list].concat()).to_vec().into(),
            list: list.into(),
        }
    }

    /// Checks the signature, and then decodes the list. `None` if either fails, or if the list is
    /// out of bounds.
    pub fn open(&self, verifier: &impl Verifier) -> Option<MemberList> {
        let sig = self.sig[..].try_into().ok()?;
        if !verifier.verify(&self.owner, &[CONTEXT, &self.list].concat(), sig) {
            return None;
        }
        cbor::decode(&self.list, limits::FLEET_LIST_BYTES_MAX)
            .ok()
            .filter(MemberList::is_valid)
    }
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&bs58::encode(cbor::encode(self)).into_string())
    }
}

/// Hides the secret, which must not get into a log.
impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Invitation(from {:?})", self.device)
    }
}

impl FromStr for Invitation {
    type Err = CodeError;

    fn from_str(code: &str) -> Result<Self, CodeError> {
        // Two characters carry more than one byte.
        if code.len() > 2 * INVITATION_BYTES_MAX {
            return Err(CodeError);
        }
        let bytes = bs58::decode(code).into_vec().map_err(|_| CodeError)?;
        cbor::decode(&bytes, INVITATION_BYTES_MAX).map_err(|_| CodeError)
    }
}
