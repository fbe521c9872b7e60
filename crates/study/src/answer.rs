//! A holder's work: from its rows to their sum, still without noise. All calls block.

use crate::{
    network::{self, BATCH, Network},
    noise::Dice,
    program::{self, Sandbox, Warm},
    statistics,
    sum::Sum,
    table::{CELLS_MAX, Table},
    terms::{Model, Terms, Work},
};
use std::time::Duration;

const TEXT_WITHIN: Duration = Duration::from_secs(120);
const STOPPED: &str = "the time of the round is over";

/// Whether the result is still wanted.
pub type GoesOn<'a> = &'a dyn Fn() -> bool;

/// Embeds the texts, or compiles the program: what would not fit into a round.
pub fn prepare(
    terms: &Terms,
    table: &mut Table,
    sandbox: &dyn Sandbox,
    goes_on: GoesOn<'_>,
) -> Result<(), String> {
    match &terms.work {
        Work::Program(program) => sandbox.program(program, program::files(program)?).map(drop),
        Work::Model(Model {
            embedding: Some(embedding),
            ..
        }) => {
            if table.texts.len() * embedding.dimensions > CELLS_MAX {
                return Err(
                    "the embeddings would have more than 100 million numbers: use fewer texts"
                        .into(),
                );
            }
            let mut runner = sandbox.embedder(embedding)?;
            for text in std::mem::take(&mut table.texts) {
                goes_on().then_some(()).ok_or(STOPPED)?;
                let line = format!("{:.16384}\n", text.replace('\n', " "));
                let output = runner
                    .run(line.into(), TEXT_WITHIN)
                    .map_err(|fault| format!("a text cannot be embedded: {fault}"))?;
                let vector = network::from_bytes(&output).into_iter();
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

/// Fails if a round has no time for so many units.
pub fn check_units(terms: &Terms, units: usize) -> Result<(), String> {
    match &terms.work {
        Work::Program(it) if units as u64 > it.max_units => Err(format!(
            "a holder has {units} rows or persons, and the study's max_units is {}",
            it.max_units
        )),
        _ => Ok(()),
    }
}

/// One round over some units of a table.
pub struct Task<'a> {
    pub terms: &'a Terms,
    pub table: &'a Table,
    pub units: &'a [Vec<usize>],
    /// As long as the study's vector.
    pub model: &'a [f32],
    pub goes_on: GoesOn<'a>,
}

pub struct Summed {
    pub sum: Sum,
    pub clipped: usize,
    /// The units that count as zeros, and why the first does. This stays on the device.
    pub failed: Option<(usize, String)>,
}

impl Task<'_> {
    /// A person has the mean of its rows' vectors. A program sees them together.
    pub fn run(&self, sandbox: &dyn Sandbox, dice: &mut Dice) -> Result<Summed, String> {
        let Self {
            terms: Terms { columns, .. },
            table,
            model,
            ..
        } = *self;
        match &self.terms.work {
            Work::Statistics(all) => self.each_unit(|rows, vector| {
                rows.iter().for_each(|&row| {
                    statistics::add(
                        columns,
                        all,
                        table.row(row),
                        1.0 / rows.len() as f32,
                        vector,
                    )
                });
                Ok(())
            }),
            Work::Model(shape) if self.terms.epsilon.is_none() => self.train(shape, dice),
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
                let mut warm = Warm::start(sandbox, program, model)?;
                self.each_unit(|rows, vector| {
                    let input = table
                        .to_csv(columns, rows)
                        .map_err(|error| error.to_string())?;
                    warm.vector(input).map(|it| vector.copy_from_slice(&it))
                })
            }
        }
    }

    fn each_unit(
        &self,
        mut fill: impl FnMut(&[usize], &mut [f32]) -> Result<(), String>,
    ) -> Result<Summed, String> {
        let mechanism = self.terms.mechanism();
        let mut summed = Summed {
            sum: mechanism.zeros(),
            clipped: 0,
            failed: None,
        };
        let mut vector = vec![0.0; mechanism.len];
        for rows in self.units {
            (self.goes_on)().then_some(()).ok_or(STOPPED)?;
            vector.fill(0.0);
            if let Err(why) = fill(rows, &mut vector) {
                summed.failed.get_or_insert((0, why)).0 += 1;
            }
            summed.clipped += usize::from(mechanism.add(&mut summed.sum, &vector, 1));
        }
        Ok(summed)
    }

    /// Steps that build on each other mix the rows, so only a study without noise has them.
    fn train(&self, shape: &Model, dice: &mut Dice) -> Result<Summed, String> {
        let network = Network::new(&self.terms.columns, shape);
        let mut rows = self.units.concat();
        let mut weights = self.model.to_vec();
        let mut way = vec![0.0; weights.len()];
        for _ in 0..shape.epochs {
            dice.shuffle(&mut rows);
            for batch in rows.chunks(BATCH) {
                (self.goes_on)().then_some(()).ok_or(STOPPED)?;
                network.descend(
                    &weights,
                    self.table,
                    batch,
                    shape.local_rate / batch.len() as f32,
                    &mut way,
                );
                weights
                    .iter_mut()
                    .zip(self.model.iter().zip(&way))
                    .for_each(|(now, (first, way))| *now = first + way);
            }
        }
        let mechanism = self.terms.mechanism();
        let mut sum = mechanism.zeros();
        mechanism.add(&mut sum, &way, rows.len() as u32);
        Ok(Summed {
            sum,
            clipped: 0,
            failed: None,
        })
    }
}
