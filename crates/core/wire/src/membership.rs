//! The signed statements that say who belongs to a closed mesh. specs/protocol/membership.md §1.

use crate::{Signer, Verifier, cbor, fleet::is_name};
use alloc::{format, string::String, vec::Vec};
use pocketmesh_types::{Bytes, Hash, PeerId, UnixTime, limits};
use serde::{Deserialize, Serialize};

/// Precedes the signed bytes, and the key of the mesh follows it. So no statement counts in another
/// mesh, or as anything but a statement.
const CONTEXT: &[u8] = b"pocketmesh/membership/1";
/// The same for the proof that a device has the secret of an invitation.
const PROOF_CONTEXT: &[u8] = b"pocketmesh/ticket/1";
/// An appointment, an invitation and an entry.
const PASS_STATEMENTS_MAX: usize = 3;
/// Stands between an owner's name and the hexadecimal digits that tell namesakes apart.
const TAG_MARK: &str = "..";
const TAG_DIGITS: usize = 6;

/// What a [`Statement`] says. An invitation is named by its *ticket*: the public key of its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fact {
    /// By the founder: whether a device is a deputy. The highest `serial` counts.
    Office {
        peer: PeerId,
        serial: u64,
        is_deputy: bool,
    },
    /// By the founder or a deputy: this many devices of the owner with this id may enter.
    Invitation {
        ticket: PeerId,
        owner: String,
        devices: u16,
        expires: UnixTime,
    },
    /// By a device that enters. It is a member by this until a [`Member`](Self::Member) follows.
    Entry {
        ticket: PeerId,
        name: String,
        /// The ticket's signature of the device's id.
        proof: Bytes,
    },
    /// By the founder or a deputy: confirms an entry, which then needs its invitation no longer.
    Member {
        ticket: PeerId,
        peer: PeerId,
        name: String,
        owner: String,
    },
    /// By the founder or a deputy: the invitation admits nobody else, and `peer` is removed. Without
    /// a `peer`, all devices that it has admitted are.
    Removal {
        ticket: PeerId,
        peer: Option<PeerId>,
    },
}

/// What an officer adds to an invitation or to the mesh.
///
/// The facts are part of the base, and a peer drops one that sends any other. So a note is signed as
/// the removal of a key that nobody has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Note {
    /// The device of this invitation replaces the one with that [place](place_id).
    Replaces { ticket: PeerId, place: PeerId },
    /// This place stays although its invitation is closed.
    Admitted { ticket: PeerId, place: PeerId },
    /// The invitation was closed by an officer that has noted all places which it knew.
    Closed { ticket: PeerId },
    /// The members give to each other.
    Gifts,
}

impl Note {
    /// The two keys of its removal. Notes of one kind about one invitation share the first.
    pub fn keys(self) -> (PeerId, PeerId) {
        // It sorts last, so the places of an invitation arrive before its closing.
        let none = PeerId([u8::MAX; 32]);
        let (kind, ticket, place) = match self {
            Self::Replaces { ticket, place } => ("replaces", ticket, place),
            Self::Admitted { ticket, place } => ("admitted", ticket, place),
            Self::Closed { ticket } => ("admitted", ticket, none),
            Self::Gifts => ("gifts", none, none),
        };
        let list = Hash::of_parts("pocketmesh note 1", &[kind.as_bytes(), &ticket.0]);
        (PeerId(list.0), place)
    }

    pub fn fact(self) -> Fact {
        let (ticket, peer) = self.keys();
        let peer = Some(peer);
        Fact::Removal { ticket, peer }
    }
}

/// Names the entry of a device with an invitation, in a [`Note`].
pub fn place_id(ticket: PeerId, device: PeerId) -> PeerId {
    PeerId(Hash::of_parts("pocketmesh place 1", &[&ticket.0, &device.0]).0)
}

/// The name of the owner with this id. The first owner of a name has the name as its id.
pub fn name_of_owner(id: &str) -> &str {
    match id.rsplit_once(TAG_MARK) {
        Some((name, tag))
            if !name.is_empty()
                && tag.len() == TAG_DIGITS
                && tag.bytes().all(|it| it.is_ascii_hexdigit()) =>
        {
            name
        }
        _ => id,
    }
}

/// An id for a further owner with this name. A name that leaves no room for the tag is cut.
pub fn id_of_namesake(name: &str, random: Hash) -> String {
    let room = limits::FLEET_NAME_BYTES_MAX - TAG_MARK.len() - TAG_DIGITS;
    let tag = random.to_u64() >> (64 - 4 * TAG_DIGITS);
    format!(
        "{:.room$}{TAG_MARK}{tag:0TAG_DIGITS$x}",
        name_of_owner(name)
    )
}

/// A [`Fact`] with its signature. Whether the signer may state it is for the protocol to decide.
///
/// The signature covers the encoding of the fact. Decoding is strict, so that is as it was received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    pub fact: Fact,
    pub signer: PeerId,
    pub sig: Bytes,
}

/// What a device shows to prove that it belongs to a mesh.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    /// The public key of the mesh, with which its founder signs. It belongs to no peer.
    pub mesh: PeerId,
    /// Each one precedes those that rely on it.
    pub statements: Vec<Statement>,
}

impl Fact {
    /// The entry of `device` with the secret `ticket`. The device has to sign it.
    pub fn entry(mesh: &PeerId, ticket: &impl Signer, device: &PeerId, name: String) -> Self {
        Self::Entry {
            ticket: ticket.peer(),
            name,
            proof: ticket.sign(&proved_bytes(mesh, device)).to_vec().into(),
        }
    }

    /// Closes an invitation. No device has the id of a ticket, so this removes none.
    pub fn withdrawal(ticket: PeerId) -> Self {
        Self::Removal {
            ticket,
            peer: Some(ticket),
        }
    }

    /// The invitation that it is about, if any.
    pub fn ticket(&self) -> Option<PeerId> {
        match *self {
            Self::Office { .. } => None,
            Self::Invitation { ticket, .. }
            | Self::Entry { ticket, .. }
            | Self::Member { ticket, .. }
            | Self::Removal { ticket, .. } => Some(ticket),
        }
    }

    fn is_within_bounds(&self) -> bool {
        match self {
            Self::Office { .. } | Self::Removal { .. } => true,
            Self::Invitation { owner, devices, .. } => {
                is_name(owner) && (1..=limits::INVITED_DEVICES_MAX).contains(devices)
            }
            Self::Entry { name, .. } => is_name(name),
            Self::Member { name, owner, .. } => is_name(name) && is_name(owner),
        }
    }
}

impl Statement {
    pub fn sign(mesh: &PeerId, fact: Fact, signer: &impl Signer) -> Self {
        Self {
            sig: signer.sign(&signed_bytes(mesh, &fact)).to_vec().into(),
            signer: signer.peer(),
            fact,
        }
    }

    /// Whether it is within its bounds, and all its signatures were made for this mesh.
    pub fn is_genuine(&self, mesh: &PeerId, verifier: &impl Verifier) -> bool {
        let is_signed = |signer, bytes: &[u8], sig: &[u8]| {
            <&[u8; 64]>::try_from(sig).is_ok_and(|sig| verifier.verify(signer, bytes, sig))
        };
        let has_proof = || match &self.fact {
            Fact::Entry { ticket, proof, .. } => {
                is_signed(ticket, &proved_bytes(mesh, &self.signer), proof)
            }
            _ => true,
        };
        self.fact.is_within_bounds()
            && is_signed(&self.signer, &signed_bytes(mesh, &self.fact), &self.sig)
            && has_proof()
    }
}

impl Pass {
    pub fn encode(&self) -> Vec<u8> {
        cbor::encode(self)
    }

    /// Checks no signature. `None` if the bytes are no pass.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let pass: Self = cbor::decode(bytes, limits::PASS_BYTES_MAX).ok()?;
        (pass.statements.len() <= PASS_STATEMENTS_MAX).then_some(pass)
    }
}

fn signed_bytes(mesh: &PeerId, fact: &Fact) -> Vec<u8> {
    [CONTEXT, &mesh.0, &cbor::encode(fact)].concat()
}

fn proved_bytes(mesh: &PeerId, device: &PeerId) -> Vec<u8> {
    [PROOF_CONTEXT, &mesh.0, &device.0].concat()
}
