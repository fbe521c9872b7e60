//! Estimates the country and the kind of network of an address, from the owner's MMDB files.

use maxminddb::{LookupResult, PathElement, Reader, WithinOptions};
use pocketmesh_io::spawn_blocking;
use pocketmesh_network::{Multiaddr, direct_ip};
use pocketmesh_types::factors::{Country, NetworkKind, Place};
use serde::Deserialize;
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::SystemTime,
};

/// A file is read into memory: a mapped one that is overwritten would stop the daemon.
const FILE_BYTES_MAX: u64 = 256 << 20;
/// The fields of MaxMind, DB-IP and IPinfo.
const COUNTRY_FIELDS: [&str; 3] = ["country.iso_code", "country_code", "country"];
const NETWORK_FIELDS: [&str; 6] = [
    "traits.user_type",
    "user_type",
    "as_type",
    "type",
    "traits.connection_type",
    "connection_type",
];
/// IPinfo's marks. They say more than the type, which is `isp` for phones and many VPNs too.
const NETWORK_MARKS: [(&str, NetworkKind); 3] = [
    ("is_vpn", NetworkKind::Hosting),
    ("is_hosting", NetworkKind::Hosting),
    ("is_mobile", NetworkKind::Mobile),
];
/// A file whose first records all lack a field is taken to lack it. *Guess*.
const SAMPLED_RECORDS: usize = 100_000;

type Record<'a> = LookupResult<'a, Vec<u8>>;

#[derive(Default)]
pub struct Atlas {
    /// Each file with its length and time at the last look.
    stamps: Vec<(PathBuf, Option<(u64, SystemTime)>)>,
    readers: Vec<Reader<Vec<u8>>>,
}

/// The names of the factors that none of these files can tell. The error is for people.
pub fn unknown_factors(paths: &[PathBuf]) -> Result<Vec<&'static str>, String> {
    let mut has_countries = false;
    let mut has_networks = false;
    for path in paths {
        let reader = open(path)?;
        let records = reader.networks(WithinOptions::default());
        let records = records.map_err(|error| format!("{} is damaged: {error}", path.display()))?;
        for record in records.take(SAMPLED_RECORDS).flatten() {
            has_countries = has_countries || country_of(&record).is_some();
            has_networks = has_networks || network_of(&record).is_some();
        }
    }
    let country = (!has_countries).then_some("country");
    let network = (!has_networks).then_some("network");
    Ok(country.into_iter().chain(network).collect())
}

fn open(path: &Path) -> Result<Reader<Vec<u8>>, String> {
    let bytes = fs::metadata(path).and_then(|about| {
        match about.is_file() && about.len() <= FILE_BYTES_MAX {
            true => fs::read(path),
            false => Err(io::Error::other("it is not a file of at most 256 MiB")),
        }
    });
    let bytes = bytes.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Reader::from_source(bytes).map_err(|_| {
        format!(
            "{} is not an MMDB file: unpack it, or download it again",
            path.display()
        )
    })
}

fn field<'a, T: Deserialize<'a>>(record: &Record<'a>, name: &str) -> Option<T> {
    let path = Vec::from_iter(name.split('.').map(PathElement::Key));
    record.decode_path(&path).ok()?
}

fn country_of(record: &Record<'_>) -> Option<Country> {
    let mut names = COUNTRY_FIELDS.iter();
    names.find_map(|name| field::<&str>(record, name)?.parse().ok())
}

fn network_of(record: &Record<'_>) -> Option<NetworkKind> {
    for (mark, kind) in NETWORK_MARKS {
        // Some files have every value as a text.
        if field(record, mark) == Some(true) || field(record, mark) == Some("true") {
            return Some(kind);
        }
    }
    let mut names = NETWORK_FIELDS.iter();
    names.find_map(|name| kind_of(field(record, name)?))
}

fn kind_of(text: &str) -> Option<NetworkKind> {
    match &*text.to_ascii_lowercase() {
        "residential" | "isp" | "cable/dsl" | "satellite" => Some(NetworkKind::Home),
        "cellular" => Some(NetworkKind::Mobile),
        "business" | "corporate" | "college" | "school" | "education" | "government" => {
            Some(NetworkKind::Business)
        }
        "hosting" | "content_delivery_network" => Some(NetworkKind::Hosting),
        _ => None,
    }
}

impl Atlas {
    /// Reads the files again if one has changed. Returns whether any place may have changed since
    /// the last call: a relayed connection becomes a direct one without an event.
    pub async fn follow(&mut self, paths: &[PathBuf]) -> bool {
        let stamp = |path| {
            fs::metadata(path)
                .and_then(|it| Ok((it.len(), it.modified()?)))
                .ok()
        };
        let stamps = Vec::from_iter(paths.iter().map(|path| (path.clone(), stamp(path))));
        if stamps == self.stamps {
            return !self.readers.is_empty();
        }
        self.stamps = stamps;
        let paths = paths.to_vec();
        let read = move || {
            paths
                .iter()
                .flat_map(|path| open(path).inspect_err(|error| tracing::warn!("{error}")))
                .collect()
        };
        self.readers = spawn_blocking(read).await.unwrap_or_default();
        true
    }

    /// Behind a relay, nothing is known.
    pub fn place(&self, address: &Multiaddr) -> Place {
        let Some(ip) = direct_ip(address) else {
            return Place::default();
        };
        let readers = self.readers.iter();
        let records = Vec::from_iter(readers.flat_map(|reader| reader.lookup(ip.to_canonical())));
        Place {
            country: records.iter().find_map(country_of),
            network: records.iter().find_map(network_of),
        }
    }
}
