//! Estimates the country and the kind of network of an address, from the owner's MMDB files.

use maxminddb::{PathElement, Reader};
use pocketmesh_network::{Multiaddr, direct_ip};
use pocketmesh_types::factors::{NetworkKind, Place};
use std::{
    fs, io,
    net::IpAddr,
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

#[derive(Default)]
pub struct Atlas {
    /// Each file with its length and time at the last look.
    stamps: Vec<(PathBuf, Option<(u64, SystemTime)>)>,
    readers: Vec<Reader<Vec<u8>>>,
}

/// The error is for people.
pub fn open(path: &Path) -> Result<Reader<Vec<u8>>, String> {
    let bytes = fs::metadata(path).and_then(|about| {
        match about.is_file() && about.len() <= FILE_BYTES_MAX {
            true => fs::read(path),
            false => Err(io::Error::other("it is no file of at most 256 MiB")),
        }
    });
    let bytes = bytes.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Reader::from_source(bytes).map_err(|_| {
        format!(
            "{} is no MMDB file: unpack it, or download it again",
            path.display()
        )
    })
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
        self.readers = tokio::task::spawn_blocking(read).await.unwrap_or_default();
        true
    }

    /// Behind a relay, nothing is known.
    pub fn place(&self, address: &Multiaddr) -> Place {
        direct_ip(address).map_or(Place::default(), |ip| Place {
            country: self
                .texts(ip, &COUNTRY_FIELDS)
                .find_map(|text| text.parse().ok()),
            network: self.texts(ip, &NETWORK_FIELDS).find_map(kind_of),
        })
    }

    fn texts(&self, ip: IpAddr, fields: &'static [&str]) -> impl Iterator<Item = &str> {
        let records = self
            .readers
            .iter()
            .flat_map(move |reader| reader.lookup(ip.to_canonical()));
        records.flat_map(move |record| {
            fields.iter().filter_map(move |field| {
                record
                    .decode_path(&Vec::from_iter(field.split('.').map(PathElement::Key)))
                    .ok()?
            })
        })
    }
}
