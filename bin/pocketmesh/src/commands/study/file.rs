//! Reads the TOML file of a study, and fills in its defaults. specs/guides/studies.md.

use crate::{
    cli::study::Epsilon, context::Context, exit::Error, fresh_folder::parent,
    input_files::InputFiles, script::Script, terminal::one_line, wait, whole_file,
};
use pocketmesh_api::{Builtin, model::ModelKind};
use pocketmesh_node::study::{
    learner::{Learner, Optimizer},
    masks,
    noise::Dice,
    program,
    terms::{self, Aggregate, Column, Embedding, Kind, Model, Program, Statistic, Terms, Work},
};
use pocketmesh_text::{Limit, expand_home};
use pocketmesh_types::{
    BlobId, PeerId, UnixTime, limits, placeholder, rental::DAY, size::Size, span::Span,
};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};
use toml::{Spanned, Value};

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

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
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

#[derive(Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "each statistic is \"count\", or has mean, quantiles, histogram (bins) or cross (bins)"
)]
enum WrittenStatistic {
    Word(String),
    Mean {
        mean: String,
    },
    Quantiles {
        quantiles: String,
    },
    Histogram {
        histogram: String,
        bins: Option<usize>,
    },
    Cross {
        cross: [String; 2],
        bins: Option<usize>,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenModel {
    target: String,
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

pub struct Draft {
    pub terms: Terms,
    pub learner: Learner,
    pub test: Option<PathBuf>,
}

/// `holders` replaces the number in the file.
pub async fn read(
    context: &Context,
    path: &Path,
    researcher: PeerId,
    holders: Option<u8>,
) -> Result<Draft, Error> {
    let wrong = |why: String| Error::usage(one_line(&format!("{}: {why}", path.display())));
    let beside = |file: &Path| parent(path).join(expand_home(file));
    let text = pocketmesh_text::read_file(path, TEXT).map_err(Error::usage)?;
    let mut file: File = toml::from_str(&text).map_err(|error| {
        let at = error.span().map_or(0, |it| it.start);
        let line = 1 + text.bytes().take(at).filter(|&it| it == b'\n').count();
        wrong(format!(
            "line {line}: {}",
            pocketmesh_text::lookalike(&text, at).unwrap_or(advice(error.message()))
        ))
    })?;
    if let Some(holders) = holders {
        file.holders = holders;
        file.min_holders = None;
    }
    file.name.get_or_insert_with(|| {
        path.file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase()
    });
    let columns = columns(&file.columns).map_err(wrong)?;
    let test = file
        .model
        .as_ref()
        .and_then(|it| it.test.as_deref())
        .map(beside);
    let test = test
        .map(|it| {
            it.canonicalize()
                .map_err(|error| Error::unreadable("the test data", &it, &error))
        })
        .transpose()?;
    let work = match (&file.statistics, &file.model, &file.program) {
        (Some(all), None, None) => Work::Statistics(
            all.iter()
                .map(|it| it.resolve(&columns))
                .collect::<Result<_, _>>()
                .map_err(wrong)?,
        ),
        (None, Some(model), None) => Work::Model(
            model
                .resolve(context, place(&columns, &model.target).map_err(wrong)?)
                .await?,
        ),
        (None, None, Some(program)) => Work::Program(program.resolve(&beside(&program.file))?),
        _ => {
            return Err(wrong(
                "write one of `statistics = […]` above [columns], [model] and [program]".into(),
            ));
        }
    };
    let terms = file.terms(researcher, columns, work).map_err(wrong)?;
    Ok(Draft {
        learner: file.learner(&terms).map_err(wrong)?,
        terms,
        test,
    })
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
    span.map_or(default, |it| {
        it.0.as_millis().try_into().unwrap_or(u64::MAX)
    })
}

fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), String::from)
}

impl File {
    fn terms(&self, researcher: PeerId, columns: Vec<Column>, work: Work) -> Result<Terms, String> {
        let Epsilon(epsilon) = plain(&self.epsilon)
            .parse()
            .map_err(|why| format!("epsilon: {why}"))?;
        if epsilon.is_some()
            && self
                .model
                .iter()
                .any(|it| it.epochs.is_some() || it.local_rate.is_some())
        {
            return Err("with noise, a round is one step: remove epochs and local_rate".into());
        }
        let (rounds, clip, round_ms) = match &work {
            Work::Statistics(_) if self.clip.is_some() => {
                return Err("statistics are bounded by their columns: remove clip".into());
            }
            Work::Statistics(all) => (1, (all.len().max(1) as f64).sqrt(), 5_000),
            Work::Model(_) if epsilon.is_some() => (40, 1.0, 10_000),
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
            name: self.name.clone().unwrap_or_default(),
            about: self.about.clone(),
            researcher,
            ends: UnixTime(
                millis(self.lasts, 30 * DAY.as_millis() as u64)
                    .saturating_add(wait::since(UnixTime(0)).as_millis() as u64),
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
        terms.check().map(|()| terms)
    }

    fn learner(&self, terms: &Terms) -> Result<Learner, String> {
        let takes_single_steps = self.model.is_some() && terms.epsilon.is_some();
        let optimizer = self.optimizer.unwrap_or(if takes_single_steps {
            Optimizer::FedAdam
        } else {
            Optimizer::FedAvg
        });
        let rate = Some(self.rate.unwrap_or_else(|| optimizer.usual_rate(terms)))
            .filter(|it| (1e-9..=1e6).contains(it));
        Ok(Learner::new(
            terms,
            optimizer,
            rate.ok_or("rate: use a number above 0, and up to a million")?,
            &mut Dice::secret(),
        ))
    }
}

/// In the order of the file. `pixel{1..784}` stands for 784 of them.
fn columns(written: &BTreeMap<Spanned<String>, WrittenKind>) -> Result<Vec<Column>, String> {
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
                return Err(format!("move `{name}` above [columns]"));
            }
            WrittenKind::Category(all) => Kind::Category(all.iter().map(plain).collect()),
            WrittenKind::Word(word) if word == "text" => Kind::Text,
            WrittenKind::Word(_) => {
                return Err(format!(
                    "column {name}: write {{ min = 0, max = 9 }}, [\"a\", \"b\"] or \"text\""
                ));
            }
        };
        let series = || {
            let (stem, range) = name.strip_suffix('}')?.split_once('{')?;
            let (first, last) = range.split_once("..")?;
            Some(Vec::from_iter(
                (first.parse::<u16>().ok()?..=last.parse().ok()?).map(|it| format!("{stem}{it}")),
            ))
        };
        let names = series()
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| vec![name.clone()]);
        if columns.len() + names.len() > terms::COLUMNS_MAX {
            return Err(format!("columns: name at most {}", terms::COLUMNS_MAX));
        }
        columns.extend(names.into_iter().map(|name| Column {
            name,
            kind: kind.clone(),
        }));
    }
    Ok(columns)
}

fn place(columns: &[Column], name: &str) -> Result<usize, String> {
    columns
        .iter()
        .position(|it| it.name == name)
        .ok_or_else(|| format!("add `{name}` to [columns]"))
}

impl WrittenStatistic {
    fn resolve(&self, columns: &[Column]) -> Result<Statistic, String> {
        const BINS: usize = 10;
        Ok(match self {
            Self::Word(word) if word == "count" => Statistic::Count,
            Self::Word(word) => {
                return Err(format!(
                    "`{word}` is no statistic: write \"count\", or as in {{ mean = \"age\" }}"
                ));
            }
            Self::Mean { mean } => Statistic::Mean(place(columns, mean)?),
            Self::Quantiles { quantiles } => Statistic::Quantiles(place(columns, quantiles)?),
            Self::Histogram { histogram, bins } => Statistic::Histogram {
                column: place(columns, histogram)?,
                bins: bins.unwrap_or(BINS),
            },
            Self::Cross {
                cross: [down, across],
                bins,
            } => Statistic::Cross {
                columns: [place(columns, down)?, place(columns, across)?],
                bins: bins.unwrap_or(BINS),
            },
        })
    }
}

impl WrittenModel {
    async fn resolve(&self, context: &Context, target: usize) -> Result<Model, Error> {
        let mut embedding = None;
        if let Some(name) = &self.embedding {
            let model = context.client().model(name, Some(ModelKind::Embed)).await?;
            embedding = Some(Embedding {
                name: model.name,
                blob: model.blob,
                dimensions: model.description.dimensions as usize,
            });
        }
        Ok(Model {
            target,
            hidden: self.hidden.clone(),
            epochs: self.epochs.unwrap_or(1),
            local_rate: self.local_rate.unwrap_or(0.05),
            embedding,
        })
    }
}

impl WrittenProgram {
    fn resolve(&self, path: &Path) -> Result<Program, Error> {
        let read = |path| whole_file::read("the program", path, PROGRAM);
        let mut args = Vec::from_iter(self.args.iter().map(|it| placeholder::escape(it)));
        let mut env = Vec::new();
        let mut files = BTreeMap::new();
        let script = Script::is_at(path)
            .then(|| Script::read(path, &InputFiles::default()))
            .transpose()?;
        let (module, unit_ms) = if let Some(script) = &script {
            script.invoke(&mut args, &mut env);
            for file in &script.files {
                files.insert(file.place.clone(), program::encode(&read(&file.path)?));
            }
            (Builtin::Python(script.runtime).id(), 2000)
        } else {
            let bytes = read(path)?;
            files.insert("program.wasm".into(), program::encode(&bytes));
            (BlobId::of(&bytes), 100)
        };
        Ok(Program {
            module,
            args,
            env,
            files,
            length: self.length,
            unit_ms: millis(self.unit_time, unit_ms),
            max_units: self.max_units,
            memory: self
                .memory
                .map_or(limits::DEFAULT_TASK_MEMORY_BYTES, |it| it.0),
        })
    }
}
