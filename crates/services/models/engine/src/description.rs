//! Checks a model before any task runs it, and says what it needs.

mod known;

use crate::{generate::LanguageModel, onnx};
use pocketmesh_nn::bert::Bert;
use pocketmesh_nn::gguf::Gguf;
use pocketmesh_nn::{Error, ModelFile, printable, vision::Vision};
use std::path::Path;

/// The work that a model does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Embed,
    Generate,
    Classify,
    Rerank,
}

/// The facts about a model. Its texts are safe to print.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub kind: Kind,
    pub architecture: String,
    /// As the file states it, if it does.
    pub licence: Option<String>,
    pub parameters: u64,
    /// The most tokens of one text, or of a prompt and its answer. 0 for pictures.
    pub context: u32,
    /// The length of the model's vectors, or the number of its classes if it states that.
    pub dimensions: u32,
    /// The bytes that a task needs besides the file, and the part of it that a guest maps.
    pub working_memory: u64,
    pub generation: Option<Generation>,
}

/// The further facts about a language model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    /// The bytes that a task needs for each token beyond the default context.
    pub token_memory: u64,
    /// The most fuel that a token's attention takes for each earlier token.
    pub pair_fuel: u64,
    /// Whether its chat template knows of thoughts.
    pub thinks: bool,
}

/// Loads a GGUF file as its guest does. Of an ONNX file, it checks the input and the operators.
pub fn describe(bytes: &[u8]) -> Result<Description, Error> {
    if !bytes.starts_with(b"GGUF") {
        return onnx::describe(bytes);
    }
    describe_gguf(Gguf::parse(bytes)?)
}

/// The same for a GGUF file on a disk, whose weights stay there. `None` for any other file.
pub fn describe_file(path: &Path) -> Option<Result<Description, Error>> {
    let file = ModelFile::new(path);
    (path.is_file() && file.is_gguf()).then(|| describe_gguf(file.parse()?))
}

fn describe_gguf(file: Gguf) -> Result<Description, Error> {
    if let Ok(count @ 2..) = file.size("split.count") {
        return Err(Error::new(format!(
            "it is one of {count} parts: put all into one folder, with names such as \
             NAME-00001-of-{count:05}.gguf"
        )));
    }
    let architecture = file.text("general.architecture")?;
    known::check(&file, architecture)?;
    let description = |kind, context: usize, width: usize, working_memory| Description {
        kind,
        architecture: architecture.into(),
        licence: file.text("general.license").ok().map(printable),
        parameters: file.parameters(),
        context: context as u32,
        dimensions: width as u32,
        working_memory,
        generation: None,
    };
    if matches!(architecture, "resnet" | "vit") {
        let model = Vision::load(&file)?;
        Ok(description(
            Kind::Classify,
            0,
            model.labels.len(),
            model.working_memory() + onnx::PICTURE_BYTES,
        ))
    } else if architecture == "bert" {
        let model = Bert::load(&file)?;
        Ok(description(
            if model.ranks() {
                Kind::Rerank
            } else {
                Kind::Embed
            },
            model.context(),
            model.width(),
            model.working_memory(),
        ))
    } else {
        let model = LanguageModel::load(&file)?;
        let generator = &model.generator;
        Ok(Description {
            generation: Some(Generation {
                token_memory: generator.token_memory(),
                pair_fuel: generator.pair_fuel(),
                thinks: model.thinks(),
            }),
            ..description(
                Kind::Generate,
                generator.context(),
                generator.width(),
                generator.working_memory(),
            )
        })
    }
}
