//! Loads a study file, and the program, model and test data that it names.

use pocketmesh_api::Builtin;
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    outcome::Error,
    system::{fresh_folder::parent, wait, whole_file},
};
use pocketmesh_jobs::{
    input_files::InputFiles,
    script::{Packages, Script},
};
use pocketmesh_study::{
    file::{Draft, Executable, FileError, Inputs, StudyFile},
    program::Files,
    terms::Embedding,
};
use pocketmesh_text::{Limit, expand_home};
use pocketmesh_types::{BlobId, PeerId, UnixTime, placeholder};
use std::path::{Path, PathBuf};

const TEXT: Limit = Limit {
    bytes: 1 << 20,
    of: "a study file",
    remedy: "name the TOML file first",
};
const PROGRAM: Limit = Limit {
    bytes: 10 << 20,
    of: "a study's program",
    remedy: "make it smaller",
};

/// `holders` replaces the number in the file.
pub async fn read(
    context: &Context,
    path: &Path,
    researcher: PeerId,
    holders: Option<u8>,
) -> Result<Draft, Error> {
    let wrong = |error: FileError| Error::usage(one_line(&format!("{}: {error}", path.display())));
    let beside = |file: &Path| parent(path).join(expand_home(file));
    let text = pocketmesh_text::read_file(path, TEXT).map_err(Error::usage)?;
    let mut file = StudyFile::parse(&text).map_err(wrong)?;
    if let Some(holders) = holders {
        file.set_holders(holders);
    }
    let stem = path.file_stem().unwrap_or_default();
    let inputs = Inputs {
        default_name: stem.to_string_lossy().to_lowercase(),
        researcher,
        now: UnixTime(0) + wait::since(UnixTime(0)),
        test: file
            .test()
            .map(|test| test_data(&beside(test)))
            .transpose()?,
        embedding: match file.embedding() {
            Some(name) => Some(embedding(context, name).await?),
            None => None,
        },
        executable: file
            .program()
            .map(|(program, args)| executable(&beside(program), args))
            .transpose()?,
    };
    file.draft(inputs).map_err(wrong)
}

fn test_data(path: &Path) -> Result<PathBuf, Error> {
    path.canonicalize()
        .map_err(|error| Error::unreadable("the test data", path, &error))
}

async fn embedding(context: &Context, name: &str) -> Result<Embedding, Error> {
    for service in &context.services {
        if let Some(model) = service.embedding_model(context, name).await? {
            return Ok(Embedding {
                name: model.name,
                blob: model.blob,
                dimensions: model.dimensions,
            });
        }
    }
    Err(Error::usage(
        "this build has no models: use a default build, or build with `--features models`",
    ))
}

fn executable(path: &Path, args: &[String]) -> Result<Executable, Error> {
    let read = |path: &Path| whole_file::read("the program", path, PROGRAM);
    let mut args = Vec::from_iter(args.iter().map(|arg| placeholder::escape(arg)));
    let mut env = Vec::new();
    let mut files = Files::new();
    let is_python = Script::is_at(path);
    let module = if is_python {
        let script = Script::read(path, &InputFiles::default(), Packages::Given)?;
        script.invoke(&mut args, &mut env);
        for file in &script.files {
            files.insert(file.place.clone(), read(&file.path)?);
        }
        Builtin::Python(script.runtime).id()
    } else {
        let bytes = read(path)?;
        let module = BlobId::of(&bytes);
        files.insert("program.wasm".into(), bytes);
        module
    };
    Ok(Executable {
        module,
        is_python,
        args,
        env,
        files,
    })
}
