//! Joins a GGUF file that `llama-gguf-split` has cut into parts. specs/protocol/inference.md §1.
//!
//! Each part is a GGUF file with some of the tensors. Only the first has the model's keys.

use crate::writer::Encode;
use pocketmesh_nn::{Error, ModelFile, gguf::Gguf};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::PathBuf;

/// The names of all parts, if this is that of one, such as `model-00002-of-00003.gguf`.
pub fn names(name: &str) -> Option<Vec<String>> {
    let (stem, count) = stem_and_count(name)?;
    let names = (1..=count).map(|number| format!("{stem}-{number:05}-of-{count:05}.gguf"));
    Some(Vec::from_iter(names)).filter(|names| names.iter().any(|it| it == name))
}

/// What the name of a part says before its numbers, and the number of parts.
pub fn stem_and_count(name: &str) -> Option<(&str, u16)> {
    let (rest, count) = name.strip_suffix(".gguf")?.rsplit_once("-of-")?;
    let (stem, _) = rest.rsplit_once('-').filter(|_| count.len() == 5)?;
    Some((stem, count.parse().ok()?))
}

/// The file of which the parts were cut. Its weights are still in them.
pub struct Whole {
    header: Vec<u8>,
    weights: Vec<(PathBuf, Range<u64>)>,
    alignment: u64,
}

impl Whole {
    /// Reads the headers of all parts, which must be in their order.
    pub fn of(paths: &[PathBuf]) -> Result<Self, Error> {
        let files = Vec::from_iter(paths.iter().map(ModelFile::new));
        let mut parts = Vec::new();
        for (index, file) in files.iter().enumerate() {
            let count = paths.len();
            let faulty = |why| Error::new(format!("part {} of {count}: {why}", index + 1));
            let part = file.parse().map_err(faulty)?;
            if part.size("split.no") != Ok(index) || part.size("split.count") != Ok(count) {
                return Err(faulty(Error::new(
                    "the file is not the part that its name says",
                )));
            }
            parts.push(part);
        }
        let tensors = parts.iter().map(|part| part.layout.tensors.len()).sum();
        let agrees = |part: &Gguf| part.size("split.tensors.count") == Ok(tensors);
        let Some(first) = parts.first().filter(|_| parts.iter().all(agrees)) else {
            return Err(Error::new("the parts belong to different models"));
        };
        let mut keys = first.layout.keys.clone();
        keys.retain(|(key, _)| !key.starts_with("split."));

        let mut header = b"GGUF".to_vec();
        3_u32.encode(&mut header);
        (tensors as u64).encode(&mut header);
        (keys.len() as u64).encode(&mut header);
        header.extend(keys.iter().flat_map(|(_, entry)| *entry));
        let alignment = first.layout.alignment as u64;
        let mut weights = Vec::new();
        let mut offset = 0_u64;
        for (part, path) in parts.iter().zip(paths) {
            for (entry, place) in &part.layout.tensors {
                header.extend(*entry);
                offset.encode(&mut header);
                offset += (place.end - place.start).next_multiple_of(alignment);
                weights.push((path.clone(), place.clone()));
            }
        }
        header.resize(header.len().next_multiple_of(first.layout.alignment), 0);
        Ok(Self {
            header,
            weights,
            alignment,
        })
    }

    /// The length of the file.
    pub fn bytes(&self) -> u64 {
        let lens = self
            .weights
            .iter()
            .map(|(_, place)| place.end - place.start);
        let weights: u64 = lens.map(|len| len.next_multiple_of(self.alignment)).sum();
        self.header.len() as u64 + weights
    }

    /// Writes the file.
    pub fn write(&self, to: &mut impl Write) -> io::Result<()> {
        to.write_all(&self.header)?;
        for (path, place) in &self.weights {
            let len = place.end - place.start;
            let mut part = File::open(path)?;
            part.seek(SeekFrom::Start(place.start))?;
            if io::copy(&mut part.take(len), to)? < len {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let padding = len.next_multiple_of(self.alignment) - len;
            to.write_all(&vec![0; padding as usize])?;
        }
        Ok(())
    }
}
