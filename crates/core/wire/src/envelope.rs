//! The envelope around every message. specs/protocol/wire.md §3.
//!
//! A message that may later be shown to others is sealed: its sender signs `"pocketmesh/<kind>/1" ‖
//! body`, exactly as the bytes are sent. Other messages need no signature. They travel over an
//! authenticated connection and commit nobody to anything.

use crate::{
    Kind, Message, Signer, Verifier,
    cbor::{self, DecodeError},
    message::BoundError,
};
use alloc::{string::String, vec::Vec};
use pocketmesh_types::{Bytes, Hash, PeerId, limits};
use serde::{Deserialize, Serialize};

/// The version of the wire format.
pub const VERSION: u8 = 1;

/// A message in encoded form, with its signature and with small outputs attached.
///
/// [`seal`](Self::seal) creates one and [`decode`](Self::decode) parses one. The content is
/// available after the signature was checked, by [`open_direct`](Self::open_direct) or
/// [`open_sealed`](Self::open_sealed). [`preview`](Self::preview) reads it without that check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    v: u8,
    kind: Kind,
    body: Bytes,
    seal: Option<Seal>,
    /// Outputs that are small enough to travel with the message that names them. They are not
    /// signed, because the message contains their hashes.
    attached: Vec<Bytes>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Seal {
    signer: PeerId,
    sig: Bytes,
}

/// The content of a sealed envelope whose signature was **not checked**.
///
/// Use it only to decide whether the signature is worth checking.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unverified {
    /// The peer that the envelope names as its signer.
    pub signer: PeerId,
    /// The hash of the signed bytes as received.
    pub id: Hash,
    pub content: Message,
}

/// A message with a valid signature, or of a kind that needs none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified<T> {
    pub signer: PeerId,
    /// The hash of the signed bytes as received.
    pub id: Hash,
    pub content: T,
    /// The attached outputs, not checked yet. Find the right one by its hash.
    pub attached: Vec<Bytes>,
}

/// Why an envelope could not be opened. Every reason is the sender's fault.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The bytes are not an envelope, or the body does not match its kind.
    #[error("cannot be decoded: {0}")]
    Decode(#[from] DecodeError),
    #[error("version {0} of the wire format is not supported")]
    Version(u8),
    /// A kind that must be sealed is not sealed, or the reverse. Holds whether it must be.
    #[error("a message of this kind must {} a seal", if *.0 { "have" } else { "not have" })]
    Seal(bool),
    #[error("the signature is wrong")]
    Signature,
    #[error("sealed by a peer that did not send it")]
    Signer,
    #[error(transparent)]
    Bounds(#[from] BoundError),
}

/// The bytes that are signed, and whose hash is the id.
fn signed_bytes(kind: Kind, body: &[u8]) -> Vec<u8> {
    let mut bytes = context(kind).into_bytes();
    bytes.extend_from_slice(body);
    bytes
}

fn context(kind: Kind) -> String {
    alloc::format!("pocketmesh/{}/1", kind.name())
}

/// The id of a message. Every receiver computes the same one from its bytes.
pub fn id(message: &Message) -> Hash {
    Hash::of(&signed_bytes(message.kind(), &message.encode_body()))
}

impl Envelope {
    /// Encodes one of our own messages, and signs it if its kind requires a seal.
    pub fn seal(message: &Message, attached: Vec<Bytes>, signer: &impl Signer) -> Self {
        let kind = message.kind();
        let body = message.encode_body();
        let seal = kind.is_sealed().then(|| Seal {
            signer: signer.peer(),
            sig: signer.sign(&signed_bytes(kind, &body)).to_vec().into(),
        });
        Self {
            v: VERSION,
            kind,
            body: body.into(),
            seal,
            attached,
        }
    }

    /// The same envelope without its attachments. The seal stays valid, because it does not cover
    /// them.
    pub fn without_attachments(self) -> Self {
        Self {
            attached: Vec::new(),
            ..self
        }
    }

    /// The bytes to send.
    pub fn encode(&self) -> Vec<u8> {
        cbor::encode(self)
    }

    /// Parses an envelope, without checking its signature.
    pub fn decode(bytes: &[u8]) -> Result<Self, OpenError> {
        let envelope: Self = cbor::decode(bytes, limits::MESSAGE_BYTES_MAX)?;
        if envelope.v != VERSION {
            return Err(OpenError::Version(envelope.v));
        }
        let max = envelope.kind.bytes_max();
        if envelope.body.len() > max {
            return Err(DecodeError::TooLong {
                len: envelope.body.len(),
                max,
            }
            .into());
        }
        Ok(envelope)
    }

    /// The kind that the envelope states.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Whether outputs are attached.
    pub fn has_attachments(&self) -> bool {
        !self.attached.is_empty()
    }

    /// Decodes the content without checking the signature, which is the expensive part.
    pub fn preview(&self) -> Result<Unverified, OpenError> {
        let signer = self.seal.as_ref().ok_or(OpenError::Seal(true))?.signer;
        let content = Message::decode_body(self.kind, &self.body)?;
        content.check()?;
        Ok(Unverified {
            signer,
            id: Hash::of(&signed_bytes(self.kind, &self.body)),
            content,
        })
    }

    /// Opens an envelope received directly from the peer `from`. If it has a seal, `from` must have
    /// signed it.
    pub fn open_direct(
        self,
        from: PeerId,
        verifier: &impl Verifier,
    ) -> Result<Verified<Message>, OpenError> {
        if self.seal.as_ref().is_some_and(|seal| seal.signer != from) {
            return Err(OpenError::Signer);
        }
        self.open(from, verifier)
    }

    /// Opens an envelope that other peers forwarded. It must have a seal.
    pub fn open_sealed(self, verifier: &impl Verifier) -> Result<Verified<Message>, OpenError> {
        let signer = self.seal.as_ref().ok_or(OpenError::Seal(true))?.signer;
        self.open(signer, verifier)
    }

    /// Checks the signature, then decodes the body, then checks its bounds.
    fn open(
        self,
        signer: PeerId,
        verifier: &impl Verifier,
    ) -> Result<Verified<Message>, OpenError> {
        let signed = signed_bytes(self.kind, &self.body);
        match (&self.seal, self.kind.is_sealed()) {
            (Some(seal), true) => {
                let sig = <&[u8; 64]>::try_from(&seal.sig[..]).map_err(|_| OpenError::Signature)?;
                if !verifier.verify(&seal.signer, &signed, sig) {
                    return Err(OpenError::Signature);
                }
            }
            (None, false) => {}
            (_, wanted) => return Err(OpenError::Seal(wanted)),
        }
        let content = Message::decode_body(self.kind, &self.body)?;
        content.check()?;
        Ok(Verified {
            signer,
            id: Hash::of(&signed),
            content,
            attached: self.attached,
        })
    }
}

/// Whether the bytes are an envelope of a kind [of the base](Kind::is_of_base). Its body is not read.
pub fn is_of_base(bytes: &[u8]) -> bool {
    let envelope = cbor::decode::<Envelope>(bytes, limits::MESSAGE_BYTES_MAX);
    envelope.is_ok_and(|envelope| envelope.kind.is_of_base())
}
