//! The checksums of S3: how they are computed, compared, stored, and joined from those of parts.

use crate::{Result, guard::text, honoured::unsupported};
use base64::{Engine, prelude::BASE64_STANDARD};
use crc_fast::CrcAlgorithm;
use futures::TryStreamExt;
use hyper::HeaderMap;
use pocketmesh_storage::{Entry, Locker};
use s3s::{checksum::ChecksumHasher, dto::ChecksumType, s3_error};
use std::{collections::BTreeMap, sync::Arc};

const PREFIX: &str = "x-amz-checksum-";
pub const ALGORITHM: &str = "x-amz-checksum-algorithm";
pub const TYPE: &str = "x-amz-checksum-type";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Algorithm {
    Crc32,
    Crc32c,
    Crc64Nvme,
    Sha1,
    Sha256,
}

impl Algorithm {
    const ALL: [Self; 5] = [
        Self::Crc32,
        Self::Crc32c,
        Self::Crc64Nvme,
        Self::Sha1,
        Self::Sha256,
    ];
    pub const HEADERS: [&str; 5] = [
        "x-amz-checksum-crc32",
        "x-amz-checksum-crc32c",
        "x-amz-checksum-crc64nvme",
        "x-amz-checksum-sha1",
        "x-amz-checksum-sha256",
    ];

    fn header(self) -> &'static str {
        Self::HEADERS[self as usize]
    }

    pub fn name(self) -> String {
        self.header()[PREFIX.len()..].to_ascii_uppercase()
    }

    /// Takes its name or that of its header.
    pub fn parse(name: &str) -> Result<Self> {
        let is_named = |it: &Self| {
            name.eq_ignore_ascii_case(it.header()) || name.eq_ignore_ascii_case(&it.name())
        };
        let found = Self::ALL.into_iter().find(is_named);
        Ok(found.ok_or_else(|| unsupported(&format!("the checksum {name:?}")))?)
    }

    /// Those that a request states, announces or asks for.
    pub fn all_in(headers: &HeaderMap) -> Result<Vec<Self>> {
        let named = ["x-amz-trailer", "x-amz-sdk-checksum-algorithm", ALGORITHM];
        let named = named.into_iter().filter_map(|name| text(headers, name));
        let stated = Checksums::stated(headers).0.into_keys();
        stated.map(Ok).chain(named.map(Self::parse)).collect()
    }

    /// Its key among the headers of an entry. No header can have this name, so no client can set
    /// it, and no release sends it as one.
    fn key(self) -> String {
        format!(":{}", self.name())
    }

    fn crc(self) -> Option<CrcAlgorithm> {
        match self {
            Self::Crc32 => Some(CrcAlgorithm::Crc32IsoHdlc),
            Self::Crc32c => Some(CrcAlgorithm::Crc32Iscsi),
            Self::Crc64Nvme => Some(CrcAlgorithm::Crc64Nvme),
            Self::Sha1 | Self::Sha256 => None,
        }
    }
}

/// Reads the fields that many types of `s3s` have for checksums.
macro_rules! checksums_of {
    ($dto:ident) => {
        $crate::checksum::Checksums::from_fields([
            $dto.checksum_crc32,
            $dto.checksum_crc32c,
            $dto.checksum_crc64nvme,
            $dto.checksum_sha1,
            $dto.checksum_sha256,
        ])
    };
}

/// The default of such a type, with the checksums of an entry.
macro_rules! with_checksums {
    ($dto:ident, $entry:expr) => {{
        let [crc32, crc32c, crc64nvme, sha1, sha256] =
            $crate::checksum::Checksums::of($entry).into_fields();
        s3s::dto::$dto {
            checksum_crc32: crc32,
            checksum_crc32c: crc32c,
            checksum_crc64nvme: crc64nvme,
            checksum_sha1: sha1,
            checksum_sha256: sha256,
            ..Default::default()
        }
    }};
}

pub(crate) use {checksums_of, with_checksums};

pub fn hasher(algorithms: &[Algorithm]) -> ChecksumHasher {
    let has = |algorithm| algorithms.contains(&algorithm);
    ChecksumHasher {
        crc32: has(Algorithm::Crc32).then(Default::default),
        crc32c: has(Algorithm::Crc32c).then(Default::default),
        crc64nvme: has(Algorithm::Crc64Nvme).then(Default::default),
        sha1: has(Algorithm::Sha1).then(Default::default),
        sha256: has(Algorithm::Sha256).then(Default::default),
        ..Default::default()
    }
}

/// Digests in Base64. A *composite* one is that of the digests of N parts, and ends with `-N`.
#[derive(Debug, Default)]
pub struct Checksums(BTreeMap<Algorithm, String>);

impl From<ChecksumHasher> for Checksums {
    fn from(hasher: ChecksumHasher) -> Self {
        let digests = hasher.finalize();
        checksums_of!(digests)
    }
}

impl Checksums {
    pub fn from_fields(fields: [Option<String>; 5]) -> Self {
        let fields = Algorithm::ALL.into_iter().zip(fields);
        Self(
            fields
                .filter_map(|(it, digest)| Some((it, digest?)))
                .collect(),
        )
    }

    pub fn into_fields(mut self) -> [Option<String>; 5] {
        Algorithm::ALL.map(|it| self.0.remove(&it))
    }

    pub fn stated(headers: &HeaderMap) -> Self {
        Self::from_fields(
            Algorithm::HEADERS.map(|name| {
                Some(String::from_utf8_lossy(headers.get(name)?.as_bytes()).into_owned())
            }),
        )
    }

    pub fn of(entry: &Entry) -> Self {
        Self::from_fields(Algorithm::ALL.map(|it| entry.headers.get(&it.key()).cloned()))
    }

    /// Reads the bytes of an entry, unless it has this checksum of them.
    pub async fn compute(
        locker: &Arc<Locker>,
        entry: &Entry,
        algorithm: Algorithm,
    ) -> Result<Self> {
        let stored = Self::of(entry);
        if stored.0.contains_key(&algorithm) && !stored.is_composite() {
            return Ok(stored);
        }
        let mut hasher = hasher(&[algorithm]);
        let mut pieces = locker.read(entry.extents.clone());
        while let Some(piece) = pieces.try_next().await? {
            hasher.update(&piece);
        }
        Ok(hasher.into())
    }

    /// Replaces those of an entry.
    pub fn store(self, entry: &mut Entry) {
        for algorithm in Algorithm::ALL {
            entry.headers.remove(&algorithm.key());
        }
        entry
            .headers
            .extend(self.0.into_iter().map(|(it, digest)| (it.key(), digest)));
    }

    /// Fails unless each stated checksum is among these. Clients may leave out the `-N`.
    pub fn verify(&self, stated: &Self) -> Result<()> {
        for (algorithm, digest) in &stated.0 {
            let matches =
                |own: &String| own == digest || own.split('-').next() == Some(digest.as_str());
            if !self.0.get(algorithm).is_some_and(matches) {
                return Err(
                    s3_error!(BadDigest, "the bytes do not match {}", algorithm.header()).into(),
                );
            }
        }
        Ok(())
    }

    fn is_composite(&self) -> bool {
        self.0.values().any(|digest| digest.contains('-'))
    }

    pub fn kind(&self) -> Option<ChecksumType> {
        (!self.0.is_empty()).then(|| kind(self.is_composite()))
    }

    pub fn into_headers(self) -> impl Iterator<Item = (String, String)> {
        let kind = self
            .kind()
            .map(|it| (TYPE.to_owned(), it.as_str().to_owned()));
        self.0
            .into_iter()
            .map(|(it, digest)| (it.header().to_owned(), digest))
            .chain(kind)
    }
}

fn kind(is_composite: bool) -> ChecksumType {
    ChecksumType::from_static(if is_composite {
        ChecksumType::COMPOSITE
    } else {
        ChecksumType::FULL_OBJECT
    })
}

/// How the checksum of an object follows from those of its parts.
#[derive(Debug, Clone, Copy)]
pub struct Scheme {
    pub algorithm: Algorithm,
    is_composite: bool,
}

impl Scheme {
    /// Its key among the headers of an unfinished upload.
    const KEY: &str = ":scheme";

    fn new(algorithm: Algorithm, kind: Option<&str>) -> Result<Self> {
        let is_composite = match kind {
            None => algorithm != Algorithm::Crc64Nvme,
            Some(ChecksumType::COMPOSITE) => true,
            Some(ChecksumType::FULL_OBJECT) if algorithm.crc().is_some() => false,
            Some(kind) => {
                return Err(s3_error!(
                    InvalidRequest,
                    "{} has no type {:?}",
                    algorithm.name(),
                    kind
                )
                .into());
            }
        };
        Ok(Self {
            algorithm,
            is_composite,
        })
    }

    pub fn stated(headers: &HeaderMap) -> Result<Option<Self>> {
        let algorithm = Algorithm::all_in(headers)?.first().copied();
        algorithm
            .map(|it| Self::new(it, text(headers, TYPE)))
            .transpose()
    }

    pub fn store(self, upload: &mut Entry) {
        let value = format!("{} {}", self.algorithm.name(), self.kind().as_str());
        upload.headers.insert(Self::KEY.into(), value);
    }

    pub fn take(upload: &mut Entry) -> Option<Self> {
        let value = upload.headers.remove(Self::KEY)?;
        let (name, kind) = value.split_once(' ')?;
        Self::new(Algorithm::parse(name).ok()?, Some(kind)).ok()
    }

    pub fn kind(self) -> ChecksumType {
        kind(self.is_composite)
    }

    /// `None` if a part lacks a checksum of this algorithm.
    pub fn join(self, parts: &[Entry]) -> Option<Checksums> {
        let key = self.algorithm.key();
        let digests = parts
            .iter()
            .map(|part| BASE64_STANDARD.decode(part.headers.get(&key)?).ok());
        let digests: Vec<_> = digests.collect::<Option<_>>()?;
        let digest = if self.is_composite {
            let mut hasher = hasher(&[self.algorithm]);
            hasher.update(&digests.concat());
            format!(
                "{}-{}",
                Checksums::from(hasher).0.get(&self.algorithm)?,
                parts.len()
            )
        } else {
            let mut whole = 0;
            for (part, digest) in parts.iter().zip(&digests) {
                let crc = digest
                    .iter()
                    .fold(0, |crc, &byte| (crc << 8) | u64::from(byte));
                whole = crc_fast::checksum_combine(self.algorithm.crc()?, whole, crc, part.size());
            }
            let unused = size_of::<u64>().checked_sub(digests.first()?.len())?;
            BASE64_STANDARD.encode(&u64::to_be_bytes(whole)[unused..])
        };
        Some(Checksums([(self.algorithm, digest)].into()))
    }
}
