//! Ids: 32-byte BLAKE3 hashes, with one type for each kind of thing.

use alloc::string::String;
use core::{fmt, str::FromStr};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A 32-byte BLAKE3 hash, encoded as bytes in CBOR and as lower-case hexadecimal in JSON and text.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "str", extend("pattern" = "^[0-9a-fA-F]{64}$"))]
pub struct Hash(pub [u8; 32]);

/// The text was not 64 hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not an id: an id has 64 hexadecimal digits")]
pub struct ParseError;

impl Hash {
    /// The hash of `bytes`.
    pub fn of(bytes: &[u8]) -> Self {
        Self(*blake3::hash(bytes).as_bytes())
    }

    /// The hash of several parts under a context string. Each part is preceded by its length, so
    /// different lists of parts, and different contexts, cannot collide.
    pub fn of_parts(context: &str, parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key(context);
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes());
            hasher.update(part);
        }
        Self(*hasher.finalize().as_bytes())
    }

    /// The first eight bytes as a big-endian number, which is uniform over `u64`.
    pub fn to_u64(self) -> u64 {
        let mut head = [0; 8];
        head.copy_from_slice(&self.0[..8]);
        u64::from_be_bytes(head)
    }

    /// The first eight hexadecimal digits, for logs and tables.
    pub fn short(&self) -> String {
        hex::encode(&self.0[..4])
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())
    }
}

impl FromStr for Hash {
    type Err = ParseError;
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| ParseError)?;
        Ok(Self(bytes))
    }
}

impl Serialize for Hash {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            serializer.serialize_bytes(&self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Hash {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?
                .parse()
                .map_err(de::Error::custom)
        } else {
            Ok(Self(
                serde_bytes::ByteArray::deserialize(deserializer)?.into_array(),
            ))
        }
    }
}

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, JsonSchema)]
        #[serde(transparent)]
        pub struct $name(pub crate::Hash);

        impl $name {
            /// The raw 32 bytes.
            pub fn as_bytes(&self) -> &[u8; 32] {
                &self.0.0
            }

            /// The first eight hexadecimal digits, for logs and tables.
            pub fn short(&self) -> String {
                self.0.short()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({:?})"), self.0)
            }
        }

        impl FromStr for $name {
            type Err = ParseError;
            fn from_str(text: &str) -> Result<Self, ParseError> {
                text.parse().map(Self)
            }
        }
    )*};
}

ids! {
    /// The agreement under which one peer sells a service to another. Their service chooses it.
    AgreementId
    /// A blob's id: the hash of its bytes. Programs and inputs are blobs.
    BlobId
    /// The data of a holder, which has one privacy budget. It never leaves the device.
    DataId
    /// A study's id: the hash of its terms.
    StudyId
    /// A job's id: the hash of its signed bytes.
    JobId
    /// An offer's id: the hash of its signed bytes.
    OfferId
    /// A lease, by the hash of its signed bytes.
    LeaseId
    /// A claim, by the hash of its signed bytes.
    ClaimId
    /// A receipt, by the hash of its signed bytes.
    ReceiptId
    /// A voucher, by the hash of its signed bytes.
    VoucherId
    /// An execution profile: the engine's version and configuration. Outcomes are compared only
    /// within one profile.
    ProfileId
    /// The id of the files stored under one recovery phrase: their public signing key.
    LockerId
    /// A network, by the hash of its name.
    NetworkId
}

impl ProfileId {
    /// How the id of a profile ends if workers fill in the names of inputs.
    const INPUT_NAMES: &[u8; 8] = b"+names.1";
    /// What comes before that end in `det-3`.
    const DET_3: &[u8; 8] = b"+det-3.1";
    /// The same in `det-4`.
    const DET_4: &[u8; 8] = b"+det-4.1";

    /// The profile that also replaces `{input.name}` and `{input.path}`. That changes outcomes, so
    /// jobs that leave them as they are have another id. specs/protocol/jobs.md §8.
    #[must_use]
    pub fn with_input_names(self) -> Self {
        let mut bytes = *self.as_bytes();
        bytes[32 - Self::INPUT_NAMES.len()..].copy_from_slice(Self::INPUT_NAMES);
        Self(Hash(bytes))
    }

    /// Whether this comes from [`with_input_names`](Self::with_input_names).
    pub fn has_input_names(self) -> bool {
        self.as_bytes().ends_with(Self::INPUT_NAMES)
    }

    /// The profile that new jobs name, if this is the sandbox's: `det-4`. It has the kernels of
    /// `det-3`, and each task's clocks start at another instant. specs/protocol/execution.md §2.
    #[must_use]
    pub fn newest(self) -> Self {
        self.marked(Self::DET_4)
    }

    /// Whether the clocks of tasks differ, as they do from `det-4` on.
    pub fn has_clock_offsets(self) -> bool {
        self == self.marked(Self::DET_4)
    }

    /// Whether `{input.stem}` is among the names of inputs, as it is from `det-4` on.
    pub fn has_input_stems(self) -> bool {
        self.has_clock_offsets()
    }

    /// Whether a sandbox with this profile can run a job with that one.
    pub fn covers(self, job: Self) -> bool {
        self.without_input_names(job).is_some()
    }

    /// A job's profile as it is without the names of inputs, if a sandbox with this one covers it.
    pub fn without_input_names(self, job: Self) -> Option<Self> {
        [self, self.marked(Self::DET_3), self.marked(Self::DET_4)]
            .into_iter()
            .find(|own| job == *own || job == own.with_input_names())
    }

    fn marked(self, mark: &[u8; 8]) -> Self {
        let mut bytes = *self.as_bytes();
        bytes[16..24].copy_from_slice(mark);
        Self(Hash(bytes))
    }
}

impl BlobId {
    /// The id of the blob with these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self(Hash::of(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn text_form_round_trips() {
        let id = BlobId::of(b"pocketmesh");
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!("xyz".parse::<BlobId>(), Err(ParseError));
    }

    #[test]
    fn a_sandbox_covers_every_released_profile() {
        let own = ProfileId(Hash([b'.'; 32]));
        for (id, has_clock_offsets) in [
            (b"................................", false),
            (b"................+det-3.1........", false),
            (b"................+det-4.1........", true),
        ] {
            let plain = ProfileId(Hash(*id));
            for job in [plain, plain.with_input_names()] {
                assert_eq!(own.without_input_names(job), Some(plain));
                assert_eq!(job.has_clock_offsets(), has_clock_offsets);
            }
        }
        assert!(!own.covers(ProfileId::default().newest()));
    }

    #[test]
    fn parts_do_not_run_into_each_other() {
        assert_ne!(
            Hash::of_parts("c", &[b"ab", b"c"]),
            Hash::of_parts("c", &[b"a", b"bc"])
        );
        assert_ne!(Hash::of_parts("c", &[b"a"]), Hash::of_parts("d", &[b"a"]));
    }
}
