//! Reads the TOML file of a study, and fills in its defaults. specs/guides/studies.md.
//!
//! Nothing here does IO. The caller parses a [`StudyFile`], loads the program or the embedding model
//! that the file names, and passes these to [`StudyFile::draft`].

mod error;
mod statistic;

pub use error::FileError;

use crate::{
    learner::{Learner, Optimizer},
    masks,
    network::Network,
    noise::Csprng,
    program,
    regression::Design,
    terms::{self, Aggregate, Column, Embedding, Epsilon, Kind, Model, Program, Role, Terms, Work},
};
use pocketmesh_types::{BlobId, PeerId, UnixTime, limits, rental::DAY, size::Size, span::Span};
use serde::Deserialize;
use statistic::WrittenStatistic;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};
use toml::{Spanned, Value};

/// The default time for one row or person.
const WASM_UNIT_MS: u64 = 100;
const PYTHON_UNIT_MS: u64 = 2000;
/// A larger regression needs more time and less noise than most studies have. Guess.
const DEFAULT_NEWTON_MAX: usize = 64;

/// A study as its researcher has written it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StudyFile {
    name: Option<String>,
    #[serde(default)]
    about: String,
    holders: u8,
    min_holders: Option<usize>,
    epsilon: Value,
    price: Option<u64>,
    lasts: Option<Span>,
    rounds: Option<u32>,
    round_time: Option<Span>,
    aggregate: Option<Aggregate>,
    clip: Option<f64>,
    optimizer: Option<Optimizer>,
    rate: Option<f64>,
    columns: BTreeMap<Spanned<String>, WrittenKind>,
    statistics: Option<Vec<WrittenStatistic>>,
    model: Option<WrittenModel>,
    program: Option<WrittenProgram>,
}

#[derive(Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "a column is { min = 0, max = 9 }, [\"a\", \"b\"] or \"text\"; \
                 other keys go above [columns]"
)]
enum WrittenKind {
    Category(Vec<Value>),
    Number { min: f64, max: f64 },
    Word(String),
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Method {
    Newton,
    Descent,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenModel {
    target: String,
    method: Option<Method>,
    #[serde(default)]
    hidden: Vec<usize>,
    epochs: Option<u32>,
    local_rate: Option<f32>,
    embedding: Option<String>,
    test: Option<PathBuf>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenProgram {
    file: PathBuf,
    #[serde(default)]
    args: Vec<String>,
    length: usize,
    max_units: u64,
    unit_time: Option<Span>,
    memory: Option<Size>,
}

/// A program as the caller has loaded it.
pub struct Executable {
    /// One of the files, or a built-in runtime.
    pub module: BlobId,
    pub is_python: bool,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    pub files: program::Files,
}

/// All that a draft needs besides the text of its file.
pub struct Inputs {
    /// The name of the study, unless the file gives one.
    pub default_name: String,
    pub researcher: PeerId,
    pub now: UnixTime,
    /// The model that [`StudyFile::embedding`] names.
    pub embedding: Option<Embedding>,
    /// The program that [`StudyFile::program`] names.
    pub executable: Option<Executable>,
    /// The absolute path of [`StudyFile::test`].
    pub test: Option<PathBuf>,
}

/// A study with checked terms, before its first round.
pub struct Draft {
    pub terms: Terms,
    pub learner: Learner,
    /// The researcher's own rows, on which each model is scored.
    pub test: Option<PathBuf>,
}

/// The parser speaks of Rust's types.
fn advice(message: &str) -> &str {
    match message.rsplit("expected ").next() {
        Some("`nan`" | "a string") => "write words and times in quotes, as in \"none\" and \"5s\"",
        Some("u8") => "holders: write 1 to 100, without quotes",
        Some("u32" | "u64" | "usize") => "write a whole number from 0 on, without quotes",
        Some("f32" | "f64") => "write a number, without quotes",
        _ => message,
    }
}

fn millis(span: Option<Span>, default: u64) -> u64 {
    span.map_or(default, |span| {
        span.0.as_millis().try_into().unwrap_or(u64::MAX)
    })
}

fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), String::from)
}

/// Gives a column's categories their spelling in the file: TOML reads the code `1.10` as 1.1.
fn respell(categories: &mut [Value], column: &str, text: &str) -> Option<()> {
    let file = toml::de::DeTable::parse(text).ok()?;
    let written = file.get_ref().get("columns")?.get_ref().get(column)?;
    for (category, written) in categories.iter_mut().zip(written.get_ref().as_array()?) {
        if category.is_float() {
            *category = text.get(written.span())?.into();
        }
    }
    Some(())
}

impl StudyFile {
    /// Finds the mistakes for which nothing else has to be loaded.
    pub fn parse(text: &str) -> Result<Self, FileError> {
        let mut file: Self = toml::from_str(text).map_err(|error| {
            let at = error.span().map_or(0, |span| span.start);
            FileError::Syntax {
                line: 1 + text.bytes().take(at).filter(|&byte| byte == b'\n').count(),
                advice: pocketmesh_text::lookalike(text, at)
                    .unwrap_or(advice(error.message()))
                    .into(),
            }
        })?;
        for (name, kind) in &mut file.columns {
            if let WrittenKind::Category(all) = kind
                && all.iter().any(Value::is_float)
            {
                respell(all, name.get_ref(), text);
            }
        }
        let columns = columns(&file.columns)?;
        match (&file.statistics, &file.model, &file.program) {
            (None, Some(model), None) => {
                place(&columns, &model.target)?;
            }
            (Some(_), None, None) | (None, None, Some(_)) => {}
            _ => return Err(FileError::Work),
        }
        Ok(file)
    }

    /// Replaces the number of holders, and lets `min_holders` follow it.
    pub fn set_holders(&mut self, holders: u8) {
        self.holders = holders;
        self.min_holders = None;
    }

    /// The path of the test data, as it is written.
    pub fn test(&self) -> Option<&Path> {
        self.model.as_ref()?.test.as_deref()
    }

    /// The name of the model that embeds texts.
    pub fn embedding(&self) -> Option<&str> {
        self.model.as_ref()?.embedding.as_deref()
    }

    /// The path of the program and its arguments, as they are written.
    pub fn program(&self) -> Option<(&Path, &[String])> {
        let program = self.program.as_ref()?;
        Some((program.file.as_path(), program.args.as_slice()))
    }

    /// Fills in the defaults, checks the terms, and draws the first model.
    pub fn draft(&self, inputs: Inputs) -> Result<Draft, FileError> {
        let terms = self.terms(&inputs)?;
        Ok(Draft {
            learner: self.learner(&terms)?,
            terms,
            test: inputs.test,
        })
    }

    fn work(&self, columns: &[Column], inputs: &Inputs) -> Result<Work, FileError> {
        if let Some(statistics) = &self.statistics {
            let resolved = statistics
                .iter()
                .map(|statistic| statistic.resolve(columns));
            Ok(Work::Statistics(resolved.collect::<Result<_, _>>()?))
        } else if let Some(model) = &self.model {
            model
                .resolve(columns, inputs.embedding.clone())
                .map(Work::Model)
        } else if let Some(program) = &self.program
            && let Some(executable) = &inputs.executable
        {
            Ok(Work::Program(program.resolve(executable)))
        } else {
            Err(FileError::Work)
        }
    }

    /// A file that tunes gradient descent gets it.
    fn method(&self, columns: &[Column], model: &Model) -> Result<Method, FileError> {
        let is_tuned = self.clip.is_some()
            || self.optimizer.is_some()
            || self.rate.is_some()
            || self.tunes_epochs();
        let suits_newton =
            is_small_regression(columns, model) && self.aggregate != Some(Aggregate::Robust);
        match self.model.as_ref().and_then(|model| model.method) {
            Some(Method::Newton) if is_tuned => Err(FileError::TunedNewton),
            Some(method) => Ok(method),
            None if suits_newton && !is_tuned => Ok(Method::Newton),
            None => Ok(Method::Descent),
        }
    }

    fn tunes_epochs(&self) -> bool {
        self.model
            .iter()
            .any(|model| model.epochs.is_some() || model.local_rate.is_some())
    }

    fn terms(&self, inputs: &Inputs) -> Result<Terms, FileError> {
        let mut columns = columns(&self.columns)?;
        let work = self.work(&columns, inputs)?;
        if let Work::Model(model) = &work
            && self.method(&columns, model)? == Method::Newton
        {
            columns[model.target].role = Some(Role::Outcome);
        }
        let Epsilon(epsilon) = plain(&self.epsilon).parse()?;
        if epsilon.is_some() && self.tunes_epochs() {
            return Err(FileError::EpochsWithNoise);
        }
        let (rounds, clip, round_ms) = match &work {
            Work::Statistics(_) if self.clip.is_some() => {
                return Err(FileError::ClippedStatistics);
            }
            Work::Statistics(all) => (1, (all.len().max(1) as f64).sqrt(), 5_000),
            Work::Model(model) if epsilon.is_some() => (40, gradient_clip(&columns, model), 10_000),
            Work::Model(_) => (20, 20.0, 600_000),
            Work::Program(program) => (1, 1.0, program.round_ms()),
        };
        let holders = usize::from(self.holders);
        let aggregate = self
            .aggregate
            .unwrap_or(if holders < Aggregate::Masked.least() {
                Aggregate::Plain
            } else {
                Aggregate::Masked
            });
        let terms = Terms {
            v: terms::VERSION,
            name: self.name.as_ref().unwrap_or(&inputs.default_name).clone(),
            about: self.about.clone(),
            researcher: inputs.researcher,
            ends: UnixTime(
                millis(self.lasts, 30 * DAY.as_millis() as u64).saturating_add(inputs.now.0),
            ),
            columns,
            work,
            rounds: self.rounds.unwrap_or(rounds),
            epsilon,
            clip: self.clip.unwrap_or(clip),
            round_ms: millis(self.round_time, round_ms),
            aggregate,
            holders,
            min_holders: self
                .min_holders
                .unwrap_or(masks::threshold(holders, aggregate.least())),
            price: self.price.unwrap_or(1000),
        };
        terms.check()?;
        Ok(terms)
    }

    fn learner(&self, terms: &Terms) -> Result<Learner, FileError> {
        let takes_single_steps = self.model.is_some() && terms.epsilon.is_some();
        let optimizer = self.optimizer.unwrap_or(if takes_single_steps {
            Optimizer::FedAdam
        } else {
            Optimizer::FedAvg
        });
        let rate = self.rate.unwrap_or_else(|| optimizer.usual_rate(terms));
        if !(1e-9..=1e6).contains(&rate) {
            return Err(FileError::Rate);
        }
        Ok(Learner::new(terms, optimizer, rate, &mut Csprng::from_os()))
    }
}

fn is_small_regression(columns: &[Column], model: &Model) -> bool {
    model.is_regression() && Design::new(columns, model.target).coefficients() <= DEFAULT_NEWTON_MAX
}

/// A clip that cuts no gradient. A large model would drown in the noise for that.
fn gradient_clip(columns: &[Column], model: &Model) -> f64 {
    is_small_regression(columns, model)
        .then(|| Network::new(columns, model).gradient_bound())
        .flatten()
        .unwrap_or(1.0)
}

/// In the order of the file. `pixel{1..784}` stands for 784 of them.
fn columns(written: &BTreeMap<Spanned<String>, WrittenKind>) -> Result<Vec<Column>, FileError> {
    let mut written = Vec::from_iter(written);
    written.sort_by_key(|(name, _)| name.span().start);
    let mut columns = Vec::new();
    for (name, kind) in written {
        let name = name.get_ref();
        let kind = match kind {
            &WrittenKind::Number { min, max } => Kind::Number { min, max },
            WrittenKind::Category(all)
                if name == "statistics" || all.iter().any(Value::is_table) =>
            {
                return Err(FileError::BelowColumns(name.clone()));
            }
            WrittenKind::Category(all) => Kind::Category(all.iter().map(plain).collect()),
            WrittenKind::Word(word) if word == "text" => Kind::Text,
            WrittenKind::Word(_) => {
                return Err(FileError::Kind(name.clone()));
            }
        };
        let series = || {
            let (stem, range) = name.strip_suffix('}')?.split_once('{')?;
            let (first, last) = range.split_once("..")?;
            Some(Vec::from_iter(
                (first.parse::<u16>().ok()?..=last.parse().ok()?)
                    .map(|number| format!("{stem}{number}")),
            ))
        };
        let names = series()
            .filter(|names| !names.is_empty())
            .unwrap_or_else(|| vec![name.clone()]);
        if columns.len() + names.len() > terms::COLUMNS_MAX {
            return Err(FileError::TooManyColumns);
        }
        columns.extend(names.into_iter().map(|name| Column {
            name,
            kind: kind.clone(),
            role: (kind != Kind::Text).then_some(Role::Counted),
        }));
    }
    Ok(columns)
}

fn place(columns: &[Column], name: &str) -> Result<usize, FileError> {
    columns
        .iter()
        .position(|column| column.name == name)
        .ok_or_else(|| FileError::NoColumn(name.into()))
}

impl WrittenModel {
    fn resolve(
        &self,
        columns: &[Column],
        embedding: Option<Embedding>,
    ) -> Result<Model, FileError> {
        Ok(Model {
            target: place(columns, &self.target)?,
            hidden: self.hidden.clone(),
            epochs: self.epochs.unwrap_or(1),
            local_rate: self.local_rate.unwrap_or(0.05),
            embedding,
        })
    }
}

impl WrittenProgram {
    fn resolve(&self, executable: &Executable) -> Program {
        let unit_ms = if executable.is_python {
            PYTHON_UNIT_MS
        } else {
            WASM_UNIT_MS
        };
        Program {
            module: executable.module,
            args: executable.args.clone(),
            env: executable.env.clone(),
            files: executable
                .files
                .iter()
                .map(|(path, bytes)| (path.clone(), program::encode(bytes)))
                .collect(),
            length: self.length,
            unit_ms: millis(self.unit_time, unit_ms),
            max_units: self.max_units,
            memory: self
                .memory
                .map_or(limits::DEFAULT_TASK_MEMORY_BYTES, |size| size.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "holders = 4\nepsilon = 1\n";
    const COLUMNS: &str = "\n[columns]\n'x{1..2}' = { min = 0, max = 9 }\nill = ['no', 'yes']";

    fn draft(keys: &str) -> Result<Draft, FileError> {
        StudyFile::parse(&[HEAD, keys, COLUMNS].concat())?.draft(Inputs {
            default_name: "heart".into(),
            researcher: PeerId([1; 32]),
            now: UnixTime(5),
            embedding: None,
            executable: None,
            test: None,
        })
    }

    #[test]
    fn a_short_file_gets_defaults_and_keeps_the_order_of_its_columns() {
        let terms = draft("model.target = 'ill'").unwrap().terms;
        let names = Vec::from_iter(terms.columns.iter().map(|column| &*column.name));
        assert_eq!(names, ["x1", "x2", "ill"]);
        assert_eq!(terms.name, "heart");
        assert_eq!(terms.aggregate, Aggregate::Masked);
        assert_eq!(terms.min_holders, 3);
        assert_eq!(terms.rounds, 40);
        assert_eq!(terms.ends, UnixTime(5) + 30 * DAY);
    }

    #[test]
    fn a_small_regression_gets_newtons_method_unless_it_is_tuned() {
        for (keys, is_newton) in [
            ("model.target = 'ill'", true),
            ("model.target = 'ill'\nrate = 0.1", false),
            ("model = { target = 'ill', hidden = [2] }", false),
            ("model = { target = 'ill', method = 'newton' }", true),
        ] {
            let terms = draft(keys).unwrap().terms;
            assert_eq!(terms.regression().is_some(), is_newton, "{keys}");
        }
    }

    #[test]
    fn only_stored_terms_of_version_1_have_a_basic_form() {
        let mut terms = draft("model.target = 'ill'").unwrap().terms;
        assert!(terms.basic().is_none());
        terms.v = 1;
        let basic = terms.basic().unwrap();
        assert!(basic.vector_len() < terms.vector_len());
        assert_eq!(basic.mechanism().cost, terms.mechanism().cost);
    }

    #[test]
    fn each_mistake_gets_its_own_advice() {
        for (keys, advice) in [
            ("", "write one of"),
            (
                "statistics = ['count']\nmodel.target = 'ill'",
                "write one of",
            ),
            ("rounds = '3'", "line 3: write a whole number"),
            ("model.target = 'age'", "add `age` to [columns]"),
            ("model = { target = 'ill', epochs = 2 }", "remove epochs"),
            ("model.target = 'ill'\nrate = 0", "rate: use"),
            ("statistics = ['sum']", "`sum` is not a statistic"),
            ("statistics = ['count']\nclip = 1", "remove clip"),
            ("statistics = [{ mean = 'ill' }]", "number 1 needs a column"),
            ("statistics = [{ mean = 'x1', sum = 'x1' }]", "has one of"),
            ("statistics = [{ mean = 'x1', bins = 2 }]", "only beside"),
            (
                "statistics = [{ histogram = 'x1', borders = [5, 3] }]",
                "rising borders",
            ),
            (
                "statistics = [{ histogram = 'x1', borders = [10] }]",
                "rising borders",
            ),
            (
                "statistics = [{ histogram = 'ill', borders = [1] }]",
                "rising borders",
            ),
            (
                "model = { target = 'ill', method = 'newton' }\nclip = 1",
                "no tuning",
            ),
            (
                "model = { target = 'ill', method = 'newton', hidden = [2] }",
                "no hidden layer",
            ),
        ] {
            let error = draft(keys).err().expect(keys).to_string();
            assert!(error.contains(advice), "{keys}: {error}");
        }
    }
}
