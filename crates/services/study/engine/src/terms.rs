//! All that a holder agrees to. The hash of their JSON names the study, so a change makes another.

mod column;

pub use column::{Column, Kind, Role};

use crate::{
    accountant, cells,
    network::Network,
    regression::{COEFFICIENTS_MAX, Design},
    statistics::{Layout, Statistic},
    sum::Mechanism,
    table::folded,
};
use pocketmesh_types::{
    BlobId, Hash, PeerId, StudyId, UnixTime, limits, site::is_label, study::Rho,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    str::FromStr,
    time::Duration,
};

/// The version of stored terms that may have a [basic form](Terms::basic).
const BASIC_VERSION: u8 = 1;
/// The version of new terms.
pub const VERSION: u8 = 2;
/// The size of the terms, including a program and its files.
pub const BYTES_MAX: usize = 16 << 20;
pub const COLUMNS_MAX: usize = 10_000;
/// The numbers in one answer.
pub const VECTOR_MAX: usize = 1_000_000;
/// The ε that a study or a budget may have.
pub const EPSILON: RangeInclusive<f64> = 0.01..=100.0;
const ROUND_TIME: RangeInclusive<u64> = 100..=86_400_000;

/// What a study reads, computes and pays. All other modules rely on [`Terms::check`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Terms {
    pub v: u8,
    pub name: String,
    pub about: String,
    pub researcher: PeerId,
    pub ends: UnixTime,
    pub columns: Vec<Column>,
    pub work: Work,
    pub rounds: u32,
    /// For all rounds together. `None` is without noise.
    pub epsilon: Option<f64>,
    /// The greatest L2 norm of the vector of one row or person.
    pub clip: f64,
    /// The time for a holder's work. With noise, each answers after exactly this long.
    pub round_ms: u64,
    pub aggregate: Aggregate,
    /// The most holders in one round, which bounds the cost.
    pub holders: usize,
    pub min_holders: usize,
    /// In nano-credits, for each delivered round.
    pub price: u64,
}

/// How the researcher combines the sums of the holders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Aggregate {
    /// Secure aggregation: the researcher sees only the total.
    #[default]
    Masked,
    /// A trimmed mean, which withstands poisoned updates.
    Robust,
    /// The researcher sees each sum, and adds them.
    Plain,
}

impl Aggregate {
    /// The holders that it needs.
    pub fn least(self) -> usize {
        match self {
            Self::Plain => 1,
            Self::Masked => 3,
            Self::Robust => 4,
        }
    }
}

/// What turns a row or a person into a vector.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    Statistics(Vec<Statistic>),
    Model(Model),
    Program(Program),
}

/// A regression or a multilayer perceptron, for federated learning.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Model {
    /// The place of the column that it predicts.
    pub target: usize,
    /// The width of each hidden layer.
    pub hidden: Vec<usize>,
    /// Without noise, a round has this many passes over a holder's rows, at that rate.
    pub epochs: u32,
    pub local_rate: f32,
    pub embedding: Option<Embedding>,
}

impl Model {
    /// Whether its weights belong to columns, and so can be read as coefficients.
    pub fn is_regression(&self) -> bool {
        self.hidden.is_empty() && self.embedding.is_none()
    }
}

/// The model that turns texts into numbers. Each holder adds it itself.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Embedding {
    pub name: String,
    pub blob: BlobId,
    pub dimensions: usize,
}

/// The researcher's own code, which runs in the sandbox once for each row or person.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Program {
    /// One of the files, or a built-in runtime.
    pub module: BlobId,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// By their paths under `/in`, in base64.
    pub files: BTreeMap<String, String>,
    /// The numbers that it prints.
    pub length: usize,
    pub unit_ms: u64,
    pub max_units: u64,
    /// In bytes.
    pub memory: u64,
}

impl Program {
    /// The time of a round in which each unit hangs, and the runner has to start again after it.
    pub fn round_ms(&self) -> u64 {
        self.unit_ms
            .saturating_mul(2)
            .saturating_mul(self.max_units.saturating_add(1))
            .saturating_add(2000)
    }
}

/// The id of the study whose terms are exactly this JSON.
pub fn id_of(text: &str) -> StudyId {
    StudyId(Hash::of_parts("pocketmesh study 1", &[text.as_bytes()]))
}

/// Why terms are refused. The messages name the keys of a study file.
#[derive(Debug, thiserror::Error)]
pub enum TermsError {
    #[error("the terms cannot be read, and may need a newer release ({0})")]
    Json(#[from] serde_json::Error),
    /// A value is out of its range, or does not fit another.
    #[error("{0}")]
    Rule(&'static str),
    #[error("column {name:.100}: {rule}")]
    Column { name: String, rule: &'static str },
    #[error("statistic number {number} needs {needs}")]
    Statistic { number: usize, needs: &'static str },
    #[error("the program's file {path:.100} is invalid")]
    ProgramFile { path: String },
}

/// An ε as people write it. `None` is a study without noise, or a budget without a limit.
#[derive(Debug, Clone, Copy)]
pub struct Epsilon(pub Option<f64>);

#[derive(Debug, thiserror::Error)]
#[error("write a number from 0.01 to 100, or \"none\"")]
pub struct ParseEpsilonError;

impl FromStr for Epsilon {
    type Err = ParseEpsilonError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse() {
            Ok(number) if EPSILON.contains(&number) => Ok(Self(Some(number))),
            _ if text == "none" => Ok(Self(None)),
            _ => Err(ParseEpsilonError),
        }
    }
}

fn require(holds: bool, rule: &'static str) -> Result<(), TermsError> {
    if holds {
        Ok(())
    } else {
        Err(TermsError::Rule(rule))
    }
}

impl Terms {
    /// Reads and checks terms, which may come from a stranger.
    pub fn parse(text: &str) -> Result<Self, TermsError> {
        require(
            text.len() <= BYTES_MAX,
            "a study has at most 16 MiB, with its program in base64",
        )?;
        let terms: Self = serde_json::from_str(text)?;
        terms.check().map(|()| terms)
    }

    /// Checks every range and every reference to a column.
    pub fn check(&self) -> Result<(), TermsError> {
        require(
            (BASIC_VERSION..=VERSION).contains(&self.v),
            "the terms need a newer release",
        )?;
        require(
            is_label(&self.name),
            "name: use up to 63 of a-z, 0-9, - and _",
        )?;
        require(self.about.len() <= 500, "about: use at most 500 bytes")?;
        require(
            (1..=10_000).contains(&self.rounds),
            "rounds: use 1 to 10000",
        )?;
        require(
            self.epsilon.iter().all(|epsilon| EPSILON.contains(epsilon)),
            "epsilon: use 0.01 to 100, or \"none\"",
        )?;
        require(
            (1e-6..=1e9).contains(&self.clip),
            "clip: use 0.000001 to 1000000000",
        )?;
        require(
            ROUND_TIME.contains(&self.round_ms),
            "a round takes 0.1 s to a day: change round_time, or max_units and unit_time",
        )?;
        require(self.price <= 1_000_000_000, "price: use at most 1000000000")?;
        require(
            (1..=limits::HOLDERS_MAX).contains(&self.holders),
            "holders: use 1 to 100",
        )?;
        require(
            self.min_holders <= self.holders.max(self.aggregate.least()),
            "min_holders: use no more than holders",
        )?;
        require(
            (self.aggregate.least()..=self.holders).contains(&self.min_holders),
            "holders and min_holders: \"masked\" needs 3, \"robust\" 4, and aggregate = \"plain\" 1",
        )?;
        let names = BTreeSet::from_iter(self.columns.iter().map(|column| folded(&column.name)));
        require(
            names.len() == self.columns.len() && (1..=COLUMNS_MAX).contains(&names.len()),
            "columns: name 1 to 10000, each once",
        )?;
        self.columns.iter().try_for_each(Column::check)?;
        self.check_work()?;
        self.check_regression()?;
        require(
            (1..=VECTOR_MAX).contains(&self.work_len()),
            "an answer has 1 to a million numbers: use fewer weights, bins or categories",
        )
    }

    fn check_work(&self) -> Result<(), TermsError> {
        let kind = |at: usize| self.columns.get(at).map(|column| &column.kind);
        let has_bins = |at| matches!(kind(at), Some(Kind::Number { .. } | Kind::Category(_)));
        match &self.work {
            Work::Statistics(all) => {
                require(
                    self.rounds == 1 && self.aggregate != Aggregate::Robust,
                    "statistics take one round, and no robust rule",
                )?;
                require((1..=100).contains(&all.len()), "statistics: name 1 to 100")?;
                for (number, statistic) in (1..).zip(all) {
                    if let Some(needs) = statistic.unmet_need(&self.columns) {
                        return Err(TermsError::Statistic { number, needs });
                    }
                }
                require(
                    self.work_len() <= 10_000,
                    "statistics have at most 10000 cells: use fewer bins",
                )
            }
            Work::Model(model) => {
                let has_text = self
                    .columns
                    .iter()
                    .any(|column| matches!(column.kind, Kind::Text));
                let mut widths = model.hidden.iter().chain(
                    model
                        .embedding
                        .iter()
                        .map(|embedding| &embedding.dimensions),
                );
                require(
                    has_bins(model.target) && self.columns.len() > 1,
                    "a model needs a target that is not text, and another column",
                )?;
                require(
                    has_text == model.embedding.is_some(),
                    "a model has an embedding if, and only if, a column is a text",
                )?;
                require(
                    model.hidden.len() <= 8 && widths.all(|width| (1..=8192).contains(width)),
                    "hidden: use up to 8 layers of 1 to 8192",
                )?;
                require(
                    (1..=100).contains(&model.epochs) && (0.0..=100.0).contains(&model.local_rate),
                    "epochs and local_rate: use at most 100",
                )
            }
            Work::Program(program) => {
                require(
                    program.unit_ms >= 100 && self.round_ms >= program.round_ms(),
                    "unit_time: use at least 100ms",
                )?;
                require(
                    (1..=100_000).contains(&program.length),
                    "length: use 1 to 100000",
                )?;
                require(
                    self.rounds > 1 || self.aggregate != Aggregate::Robust,
                    "a single sum has no robust rule",
                )?;
                require(
                    (1 << 20..=4 << 30).contains(&program.memory),
                    "memory: use 1 MiB to 4 GiB",
                )?;
                crate::program::files(program).map(drop)
            }
        }
    }

    fn check_regression(&self) -> Result<(), TermsError> {
        let (Work::Model(model), Some(design)) = (&self.work, self.regression()) else {
            return Ok(());
        };
        require(
            model.is_regression() && self.aggregate != Aggregate::Robust,
            "Newton's method takes no hidden layer, no text, and no robust rule",
        )?;
        require(
            design.coefficients() <= COEFFICIENTS_MAX,
            "Newton's method fits at most 200 coefficients: use fewer columns or categories",
        )
    }

    /// The design matrix, if a model is fitted by Newton's method.
    pub fn regression(&self) -> Option<Design<'_>> {
        let Work::Model(model) = &self.work else {
            return None;
        };
        let is_outcome = self.columns[model.target].role == Some(Role::Outcome);
        is_outcome.then(|| Design::new(&self.columns, model.target))
    }

    /// Whether any column has a [`Role`].
    pub fn is_extended(&self) -> bool {
        self.columns.iter().any(|column| column.role.is_some())
    }

    /// The form in which a stored study of version 1 may have begun: with the same rounds and cost,
    /// but without counts of cells, and with gradient descent. specs/protocol/studies.md §1.
    pub fn basic(&self) -> Option<Self> {
        (self.v == BASIC_VERSION && self.is_extended()).then(|| {
            let mut basic = self.clone();
            for column in &mut basic.columns {
                column.role = None;
            }
            basic
        })
    }

    /// The weights of the model, or the sums of a study that has none.
    pub fn model_len(&self) -> usize {
        match &self.work {
            Work::Statistics(all) => Layout::new(&self.columns, all).len(),
            Work::Model(model) => Network::new(&self.columns, model).weights(),
            Work::Program(program) => program.length,
        }
    }

    fn work_len(&self) -> usize {
        match (&self.work, self.regression()) {
            (_, Some(design)) => design.vector_len(),
            // The last number counts the units for which it has failed.
            (Work::Program(program), None) => program.length + 1,
            (_, None) => self.model_len(),
        }
    }

    /// The numbers in the vector of one row or person, with the counts of its cells.
    pub fn vector_len(&self) -> usize {
        self.work_len() + cells::len(&self.columns)
    }

    /// Whether its result is a model. Otherwise it is a table.
    pub fn learns(&self) -> bool {
        self.rounds > 1 || matches!(self.work, Work::Model(_))
    }

    /// The clip and the noise of one round. All rounds cost the same.
    pub fn mechanism(&self) -> Mechanism {
        let cost = self.epsilon.map_or(Rho::UNLIMITED, |_| {
            Rho(accountant::rho(self.epsilon).0 / u64::from(self.rounds))
        });
        Mechanism {
            len: self.work_len(),
            cells: cells::len(&self.columns),
            // A regression's query scales its vectors.
            clip: self.regression().map_or(self.clip, |_| 1.0),
            cost,
        }
    }

    /// The number of rounds that fit into the rest of a privacy budget.
    pub fn rounds_within(&self, budget: Rho, spent: Rho) -> u64 {
        budget.0.saturating_sub(spent.0) / self.mechanism().cost.0.max(1)
    }

    pub fn round_time(&self) -> Duration {
        Duration::from_millis(self.round_ms)
    }

    /// Whether the wall clock has passed `ends`.
    pub fn has_ended(&self) -> bool {
        std::time::UNIX_EPOCH
            .elapsed()
            .is_ok_and(|now| now.as_millis() >= self.ends.0.into())
    }
}
