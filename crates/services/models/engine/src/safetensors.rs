//! Reads safetensors: the length of a header, the header in JSON, and the tensors' bytes.
//!
//! The file is hostile. Only one tensor is in memory at a time.

use pocketmesh_nn::Format;
use serde::Deserialize;
use serde_json::Value;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};

/// Guess: enough for 10,000 tensors.
const HEADER_BYTES_MAX: u64 = 2 << 20;
/// A model with a head for a task keeps its other tensors under one of these.
const PREFIXES: &str = "model. transformer. bert. mpnet. roberta. resnet. vit. \
    language_model. language_model.model. model.language_model.";

/// An open file, and its header.
pub struct Safetensors {
    file: File,
    header: Value,
    data_start: u64,
    /// Without this bound, tensors that overlap could turn a small file into a huge model.
    unread_bytes: u64,
}

#[derive(Deserialize)]
struct Entry {
    dtype: String,
    shape: Vec<usize>,
    data_offsets: [u64; 2],
}

impl Safetensors {
    /// Reads the header.
    pub fn new(mut file: File) -> io::Result<Self> {
        let mut len = [0; 8];
        file.read_exact(&mut len)?;
        let len = u64::from_le_bytes(len);
        if len > HEADER_BYTES_MAX {
            return Err(io::Error::other(
                "it has another format; after `git clone`, run `git lfs pull`",
            ));
        }
        let mut header = vec![0; len as usize];
        file.read_exact(&mut header)?;
        Ok(Self {
            header: serde_json::from_slice(&header)?,
            data_start: 8 + len,
            unread_bytes: file.metadata()?.len(),
            file,
        })
    }

    /// What the header says of a tensor, under any of the names that transformers accepts.
    pub fn entry(&self, name: &str) -> Option<&Value> {
        let old = name
            .replace("LayerNorm.weight", "LayerNorm.gamma")
            .replace("LayerNorm.bias", "LayerNorm.beta");

        let prefixes = PREFIXES.split(' ').chain([""]);
        prefixes
            .flat_map(|prefix| [name, &old].map(|name| format!("{prefix}{name}")))
            .find_map(|name| self.header.get(name))
    }

    /// The values of a tensor, which must have this shape. Each tensor may be taken once.
    pub fn take(&mut self, name: &str, shape: &[usize]) -> io::Result<Vec<f32>> {
        let fault = |what: &str| io::Error::other(format!("the tensor `{name}` {what}"));
        let entry = Entry::deserialize(self.entry(name).ok_or_else(|| fault("is missing"))?)?;
        let [start, end] = entry.data_offsets;
        let len = end.saturating_sub(start);
        self.unread_bytes = self
            .unread_bytes
            .checked_sub(len)
            .ok_or_else(|| fault("does not fit the file"))?;
        let mut bytes = vec![0; len as usize];
        self.file
            .seek(SeekFrom::Start(self.data_start.saturating_add(start)))?;
        self.file.read_exact(&mut bytes)?;

        let format = match entry.dtype.as_str() {
            "F32" => Format::F32,
            "F16" => Format::F16,
            "BF16" => Format::Bf16,
            _ => return Err(fault("is not in F32, F16 or BF16")),
        };
        let values = format.decode(&bytes);
        if entry.shape != shape
            || values.len() != shape.iter().copied().fold(1, usize::saturating_mul)
        {
            return Err(fault(&format!("does not have the shape {shape:?}")));
        }
        // Scales are 16-bit floats, whose range ends there.
        if !values.iter().all(|value| value.abs() < 65_536.0) {
            return Err(fault("has a weight that is too large, or no number"));
        }
        Ok(values)
    }
}
