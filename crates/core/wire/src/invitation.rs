//! The string with which a device joins a mesh. specs/protocol/membership.md §2.
//!
//! Its QR code has to fit a terminal of 80 columns. So its fields have short names on the wire, and
//! a [`Ticket`] leaves out all of its statements that follows from the rest.

use crate::{
    Key, Signer, Verifier, cbor,
    fleet::{is_in_names, is_name},
    membership::{Fact, Pass, Statement},
};
use alloc::{string::String, vec::Vec};
use core::{fmt, str::FromStr};
use pocketmesh_types::{Bytes, Hash, PeerId, UnixTime};
use serde::{Deserialize, Serialize};

/// The longest string. Decoding base58 takes quadratic time.
const TEXT_BYTES_MAX: usize = 2048;
/// These bytes of a hash follow the content, so that a mistake in copying shows.
const CHECK_BYTES: usize = 4;
/// The longest message in which a string is looked for, and the words that may follow it there.
const MESSAGE_BYTES_MAX: usize = 8192;
const WORDS_AFTER_MAX: usize = 32;

/// Everything that a device needs to join a mesh. As text: the network, a colon, and base58.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    #[serde(skip)]
    pub network: String,
    /// Addresses of members, in the transport's binary form.
    #[serde(rename = "a")]
    pub addresses: Vec<Bytes>,
    #[serde(rename = "r")]
    pub right: Right,
}

/// What lets the device in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Right {
    /// Anybody may join. Only the joining device heeds the time at which the invitation expires.
    #[serde(rename = "o")]
    Open(Option<UnixTime>),
    #[serde(rename = "c")]
    Closed(Ticket),
    /// No right: this is the reply of a device that waits to be dialled at these addresses.
    #[serde(rename = "r")]
    Reply,
}

/// The right of some devices of one owner to enter a closed mesh.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    #[serde(rename = "m")]
    pub mesh: PeerId,
    /// The seed of the ticket's key.
    #[serde(rename = "k")]
    secret: Hash,
    /// The id of the owner.
    #[serde(rename = "o")]
    pub owner: String,
    #[serde(rename = "n")]
    pub devices: u16,
    #[serde(rename = "e")]
    pub expires: UnixTime,
    #[serde(rename = "s")]
    sig: Bytes,
    /// The peer, the serial and the signature of the signer's office. `None` for the founder.
    #[serde(rename = "d")]
    deputy: Option<(PeerId, u64, Bytes)>,
}

/// The text is not a string that `invite` has printed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "this is not an invitation, or part of it is missing or changed: copy the whole word that \
     `pocketmesh invite` shows"
)]
pub struct ParseError;

/// Whom an invitation is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Terms {
    pub owner: String,
    pub devices: u16,
    pub expires: UnixTime,
}

impl Ticket {
    /// Signs an invitation. A deputy has to add the statement of its `office`.
    pub fn issue(
        mesh: PeerId,
        secret: Hash,
        terms: Terms,
        signer: &impl Signer,
        office: Option<&Statement>,
    ) -> Self {
        let deputy = office.and_then(|office| match office.fact {
            Fact::Office { peer, serial, .. } => Some((peer, serial, office.sig.clone())),
            _ => None,
        });
        let mut ticket = Self {
            mesh,
            secret,
            owner: terms.owner,
            devices: terms.devices,
            expires: terms.expires,
            sig: Bytes::default(),
            deputy,
        };
        ticket.sig = Statement::sign(&mesh, ticket.fact(), signer).sig;
        ticket
    }

    /// The seed of its key, under which the invited device publishes its reply.
    pub fn secret(&self) -> &[u8; 32] {
        &self.secret.0
    }

    /// What statements call it.
    pub fn id(&self) -> PeerId {
        self.key().peer()
    }

    fn key(&self) -> Key {
        Key::from_seed(&self.secret.0)
    }

    fn fact(&self) -> Fact {
        Fact::Invitation {
            ticket: self.id(),
            owner: self.owner.clone(),
            devices: self.devices,
            expires: self.expires,
        }
    }

    /// The office of the deputy, if one has signed, and then the invitation.
    pub fn statements(&self) -> Vec<Statement> {
        let office = self.deputy.clone().map(|(peer, serial, sig)| Statement {
            fact: Fact::Office {
                peer,
                serial,
                is_deputy: true,
            },
            signer: self.mesh,
            sig,
        });
        let invitation = Statement {
            fact: self.fact(),
            signer: self.deputy.as_ref().map_or(self.mesh, |deputy| deputy.0),
            sig: self.sig.clone(),
        };
        office.into_iter().chain([invitation]).collect()
    }

    /// Whether its signatures lead to the key that it names. Only members know if that is theirs.
    pub fn is_genuine(&self, verifier: &impl Verifier) -> bool {
        let is_genuine = |statement: &Statement| statement.is_genuine(&self.mesh, verifier);
        self.statements().iter().all(is_genuine)
    }

    /// The pass with which `device` enters under this name.
    pub fn pass(&self, device: &impl Signer, name: String) -> Pass {
        let entry = Fact::entry(&self.mesh, &self.key(), &device.peer(), name);
        let mut statements = self.statements();
        statements.push(Statement::sign(&self.mesh, entry, device));
        Pass {
            mesh: self.mesh,
            statements,
        }
    }
}

impl Invitation {
    /// `None` if it never expires.
    pub fn expires(&self) -> Option<UnixTime> {
        match &self.right {
            Right::Open(expires) => *expires,
            Right::Closed(ticket) => Some(ticket.expires),
            Right::Reply => None,
        }
    }
}

fn check_of(network: &str, content: &[u8]) -> Hash {
    Hash::of_parts("pocketmesh invitation 1", &[network.as_bytes(), content])
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = cbor::encode(self);
        let check = check_of(&self.network, &bytes);
        bytes.extend(&check.0[..CHECK_BYTES]);
        write!(f, "{}:{}", self.network, bs58::encode(bytes).into_string())
    }
}

impl FromStr for Invitation {
    type Err = ParseError;

    /// Finds the string in a message. Mail and chat programs break it, quote it, capitalise it and
    /// add invisible characters. The checksum makes it safe to try what they may have done.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        if text.len() > MESSAGE_BYTES_MAX {
            return Err(ParseError);
        }
        let mut colons = text.rmatch_indices(':').take(WORDS_AFTER_MAX);
        let found = colons.find_map(|(at, _)| find(&text[..at], &text[at + 1..]));
        found.ok_or(ParseError)
    }
}

/// The invitation whose network ends `before`, and whose code begins `after`.
fn find(before: &str, after: &str) -> Option<Invitation> {
    let mut before = before.to_ascii_lowercase();
    before.retain(is_in_names);
    let words = after.split(|letter: char| !letter.is_ascii_alphanumeric());
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    (1..=words.len())
        .rev()
        .take(WORDS_AFTER_MAX)
        .find_map(|count| {
            let code = Some(words[..count].concat()).filter(|it| it.len() <= TEXT_BYTES_MAX)?;
            let bytes = bs58::decode(code).into_vec().ok()?;
            let (content, check) = bytes.split_last_chunk::<CHECK_BYTES>()?;
            let invitation = cbor::decode(content, TEXT_BYTES_MAX).ok()?;
            let names = (0..before.len()).rev().map(|start| &before[start..]);
            let network = names
                .take_while(|name| is_name(name))
                .find(|name| check_of(name, content).0.starts_with(check))?;
            Some(Invitation {
                network: network.into(),
                ..invitation
            })
        })
}

/// Hides the secret, which must not get into a log.
impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ticket(for {:?})", self.owner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{format, string::ToString};

    #[test]
    fn the_string_survives_mail_and_chat_but_no_loss() {
        let invitation = Invitation {
            network: "my-lab".into(),
            addresses: [Bytes([7; 40].into())].into(),
            right: Right::Open(None),
        };
        let text = invitation.to_string();
        let (start, end) = text.split_at(30);
        for pasted in [
            format!("{start}\u{200b}{end}"),
            format!("{start}\u{ad}{end}"),
            format!("> {start}\r\n> {end}"),
            format!("{start}-\n{end}"),
            format!("M{}.", &text[1..]),
            format!("“{text}”"),
            format!("Try this: pocketmesh join {start} {end} --yes :)"),
        ] {
            assert!(pasted.parse() == Ok(invitation.clone()), "{pasted}");
        }
        for cut in [&text[1..], &text[..text.len() - 1]] {
            assert!(cut.parse::<Invitation>().is_err(), "{cut}");
        }
    }
}
