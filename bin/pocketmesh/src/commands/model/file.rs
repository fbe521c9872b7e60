//! Finds the model in a file or folder, and loads it as a task would.

use crate::exit::Error;
use crate::sources::{self, Source};
use crate::whole_file;
use pocketmesh_api::{ModelDescription, ModelKind};
use pocketmesh_models::{Kind, describe, describe_file, hub};
use pocketmesh_text::Limit;
use pocketmesh_types::limits::{BLOB_BYTES_MAX, SHARED_FILE_BYTES_MAX};
use std::fmt::Display;
use std::path::{Path, PathBuf};

const MODEL: Limit = Limit {
    bytes: SHARED_FILE_BYTES_MAX,
    of: "a model",
    remedy: "choose a smaller one, or a smaller quantisation",
};
/// No conversion shrinks a file to less than a quarter: from 32 bits for a weight to 8.
const HUB_FILE: Limit = Limit {
    bytes: 4 * SHARED_FILE_BYTES_MAX,
    of: "a file that is converted",
    ..MODEL
};
/// It has to fit the memory of its program twice.
const ONNX: Limit = Limit {
    bytes: BLOB_BYTES_MAX,
    of: "a model that is no GGUF file",
    ..MODEL
};

/// The one file of a model.
pub enum Weights {
    Bytes(Vec<u8>),
    File(Source),
}

/// Whether a file's name says that it is a whole model.
pub fn is_model_file(path: &Path) -> bool {
    path.extension()
        .is_some_and(|ending| ending == "gguf" || ending == "onnx")
}

/// Returns the model's one file, and what it is. Errors call the model `shown`.
pub fn load(path: &Path, shown: &str) -> Result<(Weights, ModelDescription), Error> {
    sources::require_local(path)?;
    let path = locate(path, shown)?;
    let (weights, found) = if path.is_dir() {
        let bytes = convert(&path, shown)?;
        let found = describe(&bytes);
        (Weights::Bytes(bytes), found)
    } else {
        let source = Source::File(path.clone());
        // A download is not known by its path.
        whole_file::check("the model", shown, source.len().unwrap_or(0), MODEL)?;
        match describe_file(&path) {
            Some(found) => (Weights::File(source), found),
            None => {
                let bytes = whole_file::read("the model", &path, ONNX)
                    .map_err(|error| error.advise("--from-hub downloads one"))?;
                let found = describe(&bytes);
                (Weights::Bytes(bytes), found)
            }
        }
    };
    let found = found.map_err(|error| unusable(shown, error))?;
    let description = ModelDescription {
        kind: match found.kind {
            Kind::Embed => ModelKind::Embed,
            Kind::Generate => ModelKind::Generate,
            Kind::Classify => ModelKind::Classify,
            Kind::Rerank => ModelKind::Rerank,
        },
        architecture: found.architecture,
        licence: found.licence,
        parameters: found.parameters,
        context: found.context,
        dimensions: found.dimensions,
        working_memory: found.working_memory,
    };
    Ok((weights, description))
}

fn convert(folder: &Path, shown: &str) -> Result<Vec<u8>, Error> {
    for name in hub::weight_files(folder).map_err(|error| unusable(shown, error))? {
        let len = Source::File(folder.join(&name)).len().unwrap_or(0);
        whole_file::check(&format!("{name} of"), shown, len, HUB_FILE)?;
    }
    check_config(folder, shown)?;
    let bytes = hub::convert(folder).map_err(|error| unusable(shown, error))?;
    whole_file::check("the model", shown, bytes.len() as u64, MODEL)?;
    Ok(bytes)
}

/// Finds the file or the hub's folder, which a package may have at any depth.
fn locate(path: &Path, shown: &str) -> Result<PathBuf, Error> {
    let is_of_hub = |folder: &Path| {
        let has = |name| folder.join(name).exists();
        has(hub::CONFIG) && has(hub::input_file(folder)) && (has(hub::WEIGHTS) || has(hub::INDEX))
    };
    if !path.is_dir() || is_of_hub(path) {
        return Ok(path.into());
    }
    let mut found = Vec::new();
    for source in sources::inputs(&[path.into()])? {
        let Source::File(file) = source else { continue };
        if is_model_file(&file) {
            found.push(file);
        } else if file.ends_with(hub::CONFIG) {
            found.extend(
                file.parent()
                    .filter(|folder| is_of_hub(folder))
                    .map(PathBuf::from),
            );
        }
    }
    match &found[..] {
        [only] => Ok(only.clone()),
        // Converting it says what is missing.
        [] if path.join(hub::CONFIG).exists() && path.join(hub::WEIGHTS).exists() => {
            Ok(path.into())
        }
        [] => Err(Error::usage(format!(
            "{shown} holds no model: name a GGUF or ONNX file, or a folder with {}",
            [hub::CONFIG, hub::TOKENIZER, hub::WEIGHTS].join(", ")
        ))),
        [first, ..] => Err(Error::usage(format!(
            "{shown} holds {} models, such as {}: add one of them by its path",
            found.len(),
            first.strip_prefix(path).unwrap_or(first).display()
        ))),
    }
}

/// Refuses what `config.json` shows to be unsupported, or too large.
pub fn check_config(folder: &Path, shown: &str) -> Result<(), Error> {
    let least = hub::check_config(folder).map_err(|error| unusable(shown, error))?;
    whole_file::check("the model", shown, least, MODEL)
}

pub fn unusable(shown: &str, why: impl Display) -> Error {
    Error::usage(format!("cannot use {shown} as a model: {why}"))
        .advise("`pocketmesh model list --available` suggests others")
}
