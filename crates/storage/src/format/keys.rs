//! The twelve words, and the keys that follow from them.

use crate::{Error, Result};
use bip39::{Language, Mnemonic};
use chacha20::{
    ChaCha20,
    cipher::{KeyIvInit, StreamCipher, StreamCipherSeek},
};
use pocketmesh_types::{Hash, LockerId};
use pocketmesh_wire::{Key, Signer};
use serde::{Deserialize, Serialize};
use std::{fmt, io, str::FromStr};

const WORDS: usize = 12;

/// 128 random bits, written with BIP-39's English words. It has no `Debug`, to keep it out of logs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Words(Mnemonic);

impl Words {
    pub fn generate() -> io::Result<Self> {
        let mut bits = [0; 16];
        getrandom::fill(&mut bits).map_err(io::Error::other)?;
        Ok(Self(
            Mnemonic::from_entropy(&bits).expect("128 bits are twelve words"),
        ))
    }

    /// The seed of the key that signs for the site with this label.
    pub fn site_seed(&self, label: &str) -> Hash {
        let (bits, len) = self.0.to_entropy_array();
        Hash(blake3::derive_key(
            "pocketmesh site 1 signing",
            &[&bits[..len], label.as_bytes()].concat(),
        ))
    }

    /// The seed of the key of a closed mesh.
    pub fn mesh_seed(&self) -> Hash {
        let (bits, len) = self.0.to_entropy_array();
        Hash(blake3::derive_key(
            "pocketmesh mesh 1 signing",
            &bits[..len],
        ))
    }

    pub(crate) fn keys(&self) -> Keys {
        let (bits, len) = self.0.to_entropy_array();
        let derive = |context| blake3::derive_key(context, &bits[..len]);
        Keys {
            signing: Key::from_seed(&derive("pocketmesh storage 1 signing")),
            content: Secret(Hash(derive("pocketmesh storage 1 content"))),
            mask: Secret(Hash(derive("pocketmesh storage 1 mask"))),
        }
    }
}

impl FromStr for Words {
    type Err = Error;

    /// People copy the words from paper, with their numbers and in any case.
    fn from_str(text: &str) -> Result<Self> {
        let text = text.to_lowercase();
        let words: Vec<_> = text
            .split(|it: char| !it.is_alphabetic())
            .filter(|it| !it.is_empty())
            .map(completed)
            .collect();
        let problem = match Mnemonic::parse_in_normalized(Language::English, &words.join(" ")) {
            _ if words.len() != WORDS => {
                format!("these are {} words instead of {WORDS}", words.len())
            }
            Ok(mnemonic) => return Ok(Self(mnemonic)),
            Err(bip39::Error::UnknownWord(at)) => format!("word {} is misspelt", at + 1),
            Err(_) => "a word is wrong, or two are swapped".into(),
        };
        Err(Error::Invalid(format!(
            "{problem}: compare them with your note"
        )))
    }
}

/// Four letters identify a word of the list, and metal backups hold only these four.
fn completed(start: &str) -> &str {
    let mut words = Language::English.word_list().iter().copied();
    words
        .find(|word| start.len() >= 4 && word.starts_with(start))
        .unwrap_or(start)
}

impl TryFrom<String> for Words {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}

impl From<Words> for String {
    fn from(words: Words) -> Self {
        words.to_string()
    }
}

impl fmt::Display for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// All keys of a locker. A custodian gets only `mask`, so it can repair but not read.
pub struct Keys {
    pub signing: Key,
    pub content: Secret,
    pub mask: Secret,
}

impl Keys {
    pub fn locker(&self) -> LockerId {
        LockerId(Hash(self.signing.peer().0))
    }
}

/// A key for encryption. It adds no tags: a signed hash covers every byte that is read.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Secret(Hash);

impl Secret {
    /// Encrypts, and returns the salt. That follows from the text, so no crash and no copy of a
    /// data folder can make two texts share a key stream. `number` hides which texts are equal.
    pub fn seal(&self, number: u64, text: &mut [u8]) -> Hash {
        let key = blake3::derive_key("pocketmesh storage 1 salt", &self.0.0);
        let mut hasher = blake3::Hasher::new_keyed(&key);
        let salt = Hash(
            hasher
                .update(text)
                .update(&number.to_le_bytes())
                .finalize()
                .into(),
        );
        self.apply(salt, 0, 0, text);
        salt
    }

    /// Names a chunk of plain text. Nobody can search for a collision without the key, so 128 bits
    /// are enough.
    pub fn chunk_id(&self, chunk: &[u8]) -> [u8; 16] {
        let key = blake3::derive_key("pocketmesh storage 1 chunk", &self.0.0);
        let mut id = [0; 16];
        blake3::Hasher::new_keyed(&key)
            .update(chunk)
            .finalize_xof()
            .fill(&mut id);
        id
    }

    /// Encrypts or decrypts the bytes at `offset` of a text.
    pub fn apply(&self, salt: Hash, place: usize, offset: u64, bytes: &mut [u8]) {
        let key: [u8; 32] = blake3::keyed_hash(&self.0.0, &salt.0).into();
        let mut nonce = [0; 12];
        nonce[0] = place as u8;
        let mut cipher = ChaCha20::new(&key.into(), &nonce.into());
        cipher.seek(offset);
        cipher.apply_keystream(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_read_as_people_note_them_and_mistakes_are_named() {
        let words = Words::generate().unwrap();
        let text = words.to_string().to_uppercase();
        let lines = (1..)
            .zip(text.split(' '))
            .map(|(at, word)| format!("{at}.\u{a0}{word},\r\n"));
        let starts = text.split(' ').map(|word| format!("{word:.4} "));
        assert!(String::from_iter(starts).parse() == Ok(words.clone()));
        assert!(String::from_iter(lines).parse() == Ok(words));
        for (last, problem) in [("", "11 words"), ("abuot", "word 12"), ("zoo", "is wrong")] {
            let error = ("abandon ".repeat(11) + last)
                .parse::<Words>()
                .err()
                .unwrap();
            assert!(error.to_string().contains(problem), "{error}");
        }
    }
}
