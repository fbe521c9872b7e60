//! Finds the model in a file or folder, and loads it as a task would.

use super::quantisation;
use pocketmesh_cli::{outcome::Error, system::whole_file};
use pocketmesh_home::Home;
use pocketmesh_jobs::sources::{self, Source};
use pocketmesh_models::{Kind, describe, describe_file, hub, parts};
use pocketmesh_models_api::{Generation, ModelDescription, ModelKind};
use pocketmesh_text::Limit;
use pocketmesh_types::limits::{BLOB_BYTES_MAX, SHARED_FILE_BYTES_MAX};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

const MODEL: Limit = Limit {
    bytes: SHARED_FILE_BYTES_MAX,
    of: "a model",
    remedy: "choose a smaller one, or a smaller quantisation; or run it in another engine, and \
             offer that with `pocketmesh model share NAME --from URL`",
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
    of: "a model that is not a GGUF file",
    ..MODEL
};

/// The one file of a model.
pub enum Weights {
    Bytes(Vec<u8>),
    File(Source),
    Joined(NamedTempFile),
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
    } else if let Some(parts) = parts_of(&path).filter(|parts| parts.len() > 1) {
        let file = join(&parts, shown)?;
        let found = describe_file(file.path()).ok_or_else(|| cannot_join("the copy is gone"))?;
        (Weights::Joined(file), found)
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
        generation: found.generation.map(|it| Generation {
            token_memory: it.token_memory,
            pair_fuel: it.pair_fuel,
            thinks: it.thinks,
        }),
        revision: None,
    };
    Ok((weights, description))
}

/// All parts of a GGUF file, if this is one of them.
fn parts_of(path: &Path) -> Option<Vec<PathBuf>> {
    let names = parts::names(path.file_name()?.to_str()?)?;
    Some(names.iter().map(|name| path.with_file_name(name)).collect())
}

fn join(parts: &[PathBuf], shown: &str) -> Result<NamedTempFile, Error> {
    let whole = parts::Whole::of(parts).map_err(|error| {
        Error::usage(format!("cannot use {shown} as a model: {error}"))
            .advise("put all its parts into one folder")
    })?;
    whole_file::check("the model", shown, whole.bytes(), MODEL)?;
    // The folder for temporary files may be in memory.
    let cached = Home::shared_cache().and_then(|cache| NamedTempFile::new_in(cache.parent()?).ok());
    let mut file = cached
        .map_or_else(NamedTempFile::new, Ok)
        .map_err(cannot_join)?;
    whole.write(file.as_file_mut()).map_err(cannot_join)?;
    Ok(file)
}

fn cannot_join(why: impl Display) -> Error {
    Error::failed(format!("cannot join the parts of the model: {why}"))
        .advise("make room, or name another place with XDG_CACHE_HOME")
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
            found.push(parts_of(&file).map_or(file, |mut parts| parts.swap_remove(0)));
        } else if file.ends_with(hub::CONFIG) {
            found.extend(
                file.parent()
                    .filter(|folder| is_of_hub(folder))
                    .map(PathBuf::from),
            );
        }
    }
    found.sort();
    found.dedup();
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
            first.trim_prefix(path).display()
        ))),
    }
}

/// Refuses what `config.json` shows to be unsupported, or too large.
pub fn check_config(folder: &Path, shown: &str) -> Result<(), Error> {
    let least = hub::check_config(folder).map_err(|error| unusable(shown, error))?;
    whole_file::check("the model", shown, least, MODEL)
}

pub fn unusable(shown: &str, why: impl Display) -> Error {
    // The guests say this of any unknown architecture, also of one for embeddings.
    let why = why.to_string().replace(
        "cannot generate text here: use",
        "is not supported: use bert,",
    );
    let why = with_format_named(&why).unwrap_or(why);
    Error::usage(format!("cannot use {shown} as a model: {why}")).advise(
        "`pocketmesh model list --available` suggests others; if llama.cpp, Ollama or vLLM runs \
         it, use `pocketmesh model share NAME --from URL`",
    )
}

/// The guests know a format that they lack only by its number.
fn with_format_named(why: &str) -> Option<String> {
    let (before, rest) = why.rsplit_once("unsupported format ")?;
    let (number, after) = rest.split_once(':')?;
    let name = quantisation::name_of(number.parse().ok()?)?;
    Some(format!("{before}unsupported format {name}:{after}"))
}
