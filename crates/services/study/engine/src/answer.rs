//! A holder's work: from its rows to their sum, still without noise. All calls block.

use crate::{
    cells,
    learner::{Learner, Optimizer},
    network::{BATCH, Network},
    noise::Csprng,
    program::{self, Fault, Runner, Sandbox, SandboxError, StartError, Warm},
    regression::Query,
    statistics::Layout,
    sum::Sum,
    table::{CELLS_MAX, ReadError, Table},
    terms::{Model, Terms, Work},
};
use serde::Deserialize;
use serde_json::json;
use std::time::{Duration, Instant};

const EMBED_TIMEOUT: Duration = Duration::from_secs(120);
/// A rehearsal that has taken this long shows the time of all units well enough. *Guess*.
const REHEARSAL: Duration = Duration::from_millis(500);

/// Why a holder cannot do its work. It may quote private data, so it never leaves this device.
#[derive(Debug, thiserror::Error)]
pub enum WorkError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error(transparent)]
    Program(#[from] StartError),
    #[error("a holder has {units} rows or persons, and the study's max_units is {max_units}")]
    TooManyUnits { units: usize, max_units: u64 },
    #[error(
        "the rows of a person add up to more than the bounds of `{column:.100}`, and the noise \
         hides no more: the study needs bounds that hold a person's total"
    )]
    Total { column: String },
    #[error("the embeddings would have more than 100 million numbers: use fewer texts")]
    TooManyTexts,
    #[error("a text cannot be embedded: {0}")]
    Embedding(Fault),
    #[error("the text that begins with {0:?} is longer than the model's context: divide it")]
    LongText(String),
    #[error("this device is too slow for the time of a round")]
    TimedOut,
    #[error(
        "this device needs about {:.1} s for a round, and the study allows {:.1} s: ask the \
         researcher for a longer round_time",
        needed.as_secs_f64(),
        allowed.as_secs_f64()
    )]
    TooSlow { needed: Duration, allowed: Duration },
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

/// Whether the result is still wanted.
pub type IsWanted<'a> = &'a dyn Fn() -> bool;

/// Embeds the texts, or compiles the program: what would not fit into a round.
pub fn prepare(
    terms: &Terms,
    table: &mut Table,
    sandbox: &dyn Sandbox,
    is_wanted: IsWanted<'_>,
) -> Result<(), WorkError> {
    match &terms.work {
        Work::Program(program) => Ok(program::compile(sandbox, program)?),
        Work::Model(Model {
            embedding: Some(embedding),
            ..
        }) => {
            if table.texts.len() * embedding.dimensions > CELLS_MAX {
                return Err(WorkError::TooManyTexts);
            }
            let mut runner = sandbox.embedder(embedding)?;
            for text in std::mem::take(&mut table.texts) {
                if !is_wanted() {
                    return Err(WorkError::TimedOut);
                }
                let vector = embed(&mut *runner, &text)?.into_iter();
                table.vectors.extend(
                    vector
                        .chain(std::iter::repeat(0.0))
                        .take(embedding.dimensions),
                );
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn embed(runner: &mut dyn Runner, text: &str) -> Result<Vec<f32>, WorkError> {
    #[derive(Deserialize)]
    struct Embedded {
        embedding: Vec<f32>,
        truncated: bool,
    }
    let line = format!("{}\n", json!(text.replace('\n', " ")));
    let output = runner
        .run(line.into(), EMBED_TIMEOUT)
        .map_err(WorkError::Embedding)?;
    let embedded: Embedded = serde_json::from_slice(&output)
        .map_err(|error| WorkError::Embedding(Fault::Failed(error.to_string())))?;
    if embedded.truncated {
        return Err(WorkError::LongText(format!("{text:.40}")));
    }
    Ok(embedded.embedding)
}

/// Fails if a round has no time for so many units, or would have to clip one's part of a sum.
pub fn check_units(terms: &Terms, table: &Table, units: &[Vec<usize>]) -> Result<(), WorkError> {
    match &terms.work {
        Work::Program(program) if units.len() as u64 > program.max_units => {
            Err(WorkError::TooManyUnits {
                units: units.len(),
                max_units: program.max_units,
            })
        }
        Work::Statistics(all) if terms.epsilon.is_some() => {
            match Layout::new(&terms.columns, all).exceeded(table, units) {
                Some(column) => Err(WorkError::Total {
                    column: column.name.clone(),
                }),
                None => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

/// Rehearses a round, and fails if this device would not finish it in time.
pub fn check_speed(terms: &Terms, table: &Table, sandbox: &dyn Sandbox) -> Result<(), WorkError> {
    // A program's round has room for every unit to hang, and texts take minutes to embed.
    if let Work::Program(_)
    | Work::Model(Model {
        embedding: Some(_), ..
    }) = terms.work
    {
        return Ok(());
    }
    let mut rng = Csprng::from_os();
    let model = Learner::new(terms, Optimizer::FedAvg, 1.0, &mut rng).request(terms);
    let began = Instant::now();
    terms.mechanism().noise(&mut rng);
    let noise_time = began.elapsed();

    let began = Instant::now();
    let mut done = 0;
    while done < table.units.len() && began.elapsed() < REHEARSAL {
        // Ever longer parts, so that the fixed costs of a task count little.
        let end = table.units.len().min(2 * done + BATCH);
        let task = Task {
            terms,
            table,
            units: &table.units[done..end],
            model: &model,
            is_wanted: &|| true,
        };
        task.run(sandbox, &mut rng)?;
        done = end;
    }
    let parts = table.units.len() as f64 / done.max(1) as f64;
    let needed = noise_time + began.elapsed().mul_f64(parts);
    let allowed = terms.round_time();
    if needed > allowed {
        return Err(WorkError::TooSlow { needed, allowed });
    }
    Ok(())
}

/// One round over some units of a table.
pub struct Task<'a> {
    pub terms: &'a Terms,
    pub table: &'a Table,
    pub units: &'a [Vec<usize>],
    /// As long as the study's vector.
    pub model: &'a [f32],
    pub is_wanted: IsWanted<'a>,
}

/// The result of a [`Task`].
pub struct Summed {
    pub sum: Sum,
    /// The units whose vectors were scaled down.
    pub clipped: usize,
    /// The units for which a program has failed, and the fault of the first. This stays on the device.
    pub failed: Option<(usize, Fault)>,
}

impl From<Sum> for Summed {
    fn from(sum: Sum) -> Self {
        Self {
            sum,
            clipped: 0,
            failed: None,
        }
    }
}

impl Task<'_> {
    /// Adds the clipped vectors of all units. A person has the mean of its rows' vectors, except
    /// that a sum adds these rows, and a program sees them together.
    pub fn run(&self, sandbox: &dyn Sandbox, rng: &mut Csprng) -> Result<Summed, WorkError> {
        let mechanism = self.terms.mechanism();
        let mut summed = self.work(&self.model[..mechanism.len], sandbox, rng)?;
        if mechanism.cells > 0 {
            for rows in self.units {
                let shares = cells::shares(&self.terms.columns, self.table, rows);
                mechanism.add_cells(&mut summed.sum, &shares);
            }
        }
        Ok(summed)
    }

    fn work(
        &self,
        model: &[f32],
        sandbox: &dyn Sandbox,
        rng: &mut Csprng,
    ) -> Result<Summed, WorkError> {
        let Self { terms, table, .. } = *self;
        let columns = &terms.columns;
        if let Some(design) = terms.regression() {
            let query = Query::decode(&design, model, terms.epsilon.is_some());
            return self
                .each_unit_precisely(|rows, vector| query.add(&design, table, rows, vector));
        }
        match &terms.work {
            Work::Statistics(all) => {
                let layout = Layout::new(columns, all);
                self.each_unit_precisely(|rows, vector| layout.add(table, rows, vector))
            }
            Work::Model(shape) if self.terms.epsilon.is_none() => self.train(shape, model, rng),
            Work::Model(shape) => {
                let network = Network::new(columns, shape);
                self.each_unit(|rows, vector| {
                    rows.chunks(BATCH).for_each(|batch| {
                        network.descend(model, table, batch, 1.0 / rows.len() as f32, vector)
                    });
                    Ok(())
                })
            }
            Work::Program(program) => {
                let mut warm = Warm::start(sandbox, program, &model[..program.length])?;
                self.each_unit(|rows, vector| {
                    // A failure takes the place of the unit's numbers, so the same noise hides it.
                    let (numbers, failures) = vector.split_at_mut(program.length);
                    failures[0] = terms.clip as f32;
                    let input = table.to_csv(columns, rows)?;
                    numbers.copy_from_slice(&warm.vector(input)?);
                    failures[0] = 0.0;
                    Ok(())
                })
            }
        }
    }

    fn each_unit(
        &self,
        mut fill: impl FnMut(&[usize], &mut [f32]) -> Result<(), Fault>,
    ) -> Result<Summed, WorkError> {
        let mechanism = self.terms.mechanism();
        let mut summed = Summed::from(mechanism.zeros());
        let mut vector = vec![0.0; mechanism.len];
        for rows in self.units {
            if !(self.is_wanted)() {
                return Err(WorkError::TimedOut);
            }
            vector.fill(0.0);
            if let Err(fault) = fill(rows, &mut vector) {
                summed.failed.get_or_insert((0, fault)).0 += 1;
            }
            summed.clipped += usize::from(mechanism.add(&mut summed.sum, &vector, 1));
        }
        Ok(summed)
    }

    /// For vectors that need no clipping. Without noise, only their sum is rounded.
    fn each_unit_precisely(&self, add: impl Fn(&[usize], &mut [f64])) -> Result<Summed, WorkError> {
        let mechanism = self.terms.mechanism();
        let mut precise = vec![0.0; mechanism.len];
        if self.terms.epsilon.is_some() {
            return self.each_unit(|rows, vector| {
                add(rows, &mut precise);
                for (rounded, value) in vector.iter_mut().zip(&mut precise) {
                    *rounded = std::mem::take(value) as f32;
                }
                Ok(())
            });
        }
        for rows in self.units {
            if !(self.is_wanted)() {
                return Err(WorkError::TimedOut);
            }
            add(rows, &mut precise);
        }
        Ok(mechanism.exact(&precise, self.units.len()).into())
    }

    /// Steps that build on each other mix the rows, so only a study without noise has them.
    fn train(&self, shape: &Model, model: &[f32], rng: &mut Csprng) -> Result<Summed, WorkError> {
        let network = Network::new(&self.terms.columns, shape);
        let mut rows = self.units.concat();
        let mut weights = model.to_vec();
        let mut update = vec![0.0; weights.len()];
        for _ in 0..shape.epochs {
            rng.shuffle(&mut rows);
            for batch in rows.chunks(BATCH) {
                if !(self.is_wanted)() {
                    return Err(WorkError::TimedOut);
                }
                network.descend(
                    &weights,
                    self.table,
                    batch,
                    shape.local_rate / batch.len() as f32,
                    &mut update,
                );
                weights
                    .iter_mut()
                    .zip(model.iter().zip(&update))
                    .for_each(|(now, (first, update))| *now = first + update);
            }
        }
        let mechanism = self.terms.mechanism();
        let mut sum = mechanism.zeros();
        mechanism.add(&mut sum, &update, rows.len() as u32);
        Ok(sum.into())
    }
}
