//! Says what pictures show, with the model in `/in/model`. specs/protocol/inference.md §9.
//!
//! Reads the files and folders that the arguments name, or else one picture from standard input.
//! Writes a line of JSON for each picture.

#[expect(
    dead_code,
    reason = "this program has no list of numbers as its arguments"
)]
#[path = "../../src/arguments.rs"]
mod arguments;
mod classifier;
#[path = "../../src/model.rs"]
mod model;
mod onnx;
mod operators;
mod picture;

use classifier::Classifier;
use picture::Pixels;
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::LazyLock;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

static MODEL: LazyLock<Result<Classifier>> = LazyLock::new(|| Classifier::load(&model::FILE));

/// Loads the model once for all tasks. specs/protocol/memory.md §3.
#[unsafe(no_mangle)]
pub extern "C" fn pocketmesh_warm_up() {
    model::warm_up(&MODEL);
}

fn main() -> ExitCode {
    let Some(request) = Request::parse(std::env::args().skip(1)) else {
        return arguments::usage(
            "classify [--top N] [--pixels imagenet|unit|signed|caffe] [--name NAME] [PATH...]",
        );
    };
    match &*MODEL {
        Ok(model) => arguments::finish(request.run(model)),
        Err(error) => arguments::finish(Err(error)),
    }
}

struct Request {
    top: usize,
    pixels: Pixels,
    /// That of the picture on standard input.
    name: Option<String>,
    paths: Vec<PathBuf>,
}

impl Request {
    fn parse(mut args: impl Iterator<Item = String>) -> Option<Self> {
        let mut request = Self {
            top: 5,
            pixels: Pixels::ImageNet,
            name: None,
            paths: Vec::new(),
        };
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--top" => request.top = args.next()?.parse().ok()?,
                "--name" => request.name = Some(args.next()?),
                "--pixels" => request.pixels = Pixels::named(&args.next()?)?,
                _ if arg.starts_with('-') => return None,
                _ => request.paths.push(arg.into()),
            }
        }
        Some(request)
    }

    fn run(&self, model: &Classifier) -> Result<()> {
        if self.paths.is_empty() {
            let mut answer = self.answer(model, &arguments::read_all()?);
            if let Some(name) = &self.name {
                answer["file"] = name.as_str().into();
            }
            println!("{answer}");
        }
        self.paths
            .iter()
            .try_for_each(|path| self.visit(model, path))
    }

    fn visit(&self, model: &Classifier, path: &Path) -> Result<()> {
        if path.is_dir() {
            return fs::read_dir(path)?.try_for_each(|entry| self.visit(model, &entry?.path()));
        }
        let file = fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let mut answer = self.answer(model, &file);
        answer["file"] = path.to_string_lossy().into();
        println!("{answer}");
        Ok(())
    }

    /// A damaged picture does not cost the others their answers.
    fn answer(&self, model: &Classifier, file: &[u8]) -> Value {
        match model.classes(file, self.pixels, self.top) {
            Ok(classes) => json!({"classes": classes}),
            Err(error) => json!({"error": error.to_string()}),
        }
    }
}
