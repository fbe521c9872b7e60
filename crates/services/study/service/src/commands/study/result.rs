//! Shows what a study has found, and writes its files.

use crate::commands::steps::epsilon;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending::if_priced, table::Table, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::fresh_folder::FreshFolder,
};
use pocketmesh_study::{
    learner::Learner,
    report::{UNBOUNDED, require_current},
    results,
    terms::Terms,
};
use pocketmesh_types::study::{Figure, StudyReport, StudyRound};
use std::path::Path;

/// Fails before the work if the files could not be written after it.
pub fn check_folder(dir: Option<&Path>) -> Result<(), Error> {
    dir.map(FreshFolder::begin).transpose().map(drop)
}

/// Four digits, or the whole part.
fn number(value: f64) -> String {
    if value.abs() >= UNBOUNDED {
        return f64::INFINITY.copysign(value).to_string();
    }
    if value != 0.0 && !(1e-9..1e15).contains(&value.abs()) {
        return format!("{value:.3e}");
    }

    let scale = 10f64.powf((3.0 - value.abs().log10().floor()).clamp(0.0, 12.0));
    ((value * scale).round() / scale).to_string()
}

fn scored(report: &StudyReport, score: f64) -> String {
    let baseline = report
        .baseline
        .map(|baseline| format!(" (baseline {})", number(baseline)));
    format!(
        "{} {}{}",
        report.score,
        number(score),
        baseline.unwrap_or_default()
    )
}

/// The line of the round with this number.
pub fn round(report: &StudyReport, at: usize) -> String {
    let StudyRound {
        holders,
        units,
        score,
        failure,
    } = &report.rounds[at - 1];
    let score = score
        .map(|score| format!(", {}", scored(report, score)))
        .unwrap_or_default();
    let noisy = report.epsilon.map_or("", |_| "a noisy count of ");
    match failure {
        Some(why) => format!("round {at} gave no sum: {why}"),
        None => format!(
            "round {at}: {}, {noisy}{} rows or persons{score}",
            quantity::count((*holders).into(), "holder"),
            quantity::grouped(*units as u64)
        ),
    }
}

/// Nothing if there are no figures.
fn table(headings: &[&'static str], figures: &[Figure]) -> String {
    if figures.is_empty() {
        return String::new();
    }
    let mut table = Table::new(headings);
    for figure in figures {
        let has_range = figure.statistic != "standard error" || figure.low < figure.high;
        let range = has_range.then(|| format!("{} to {}", number(figure.low), number(figure.high)));
        table.row([
            one_line(&figure.statistic),
            one_line(&figure.of),
            number(figure.value),
            range.unwrap_or_default(),
        ]);
    }
    format!("{table}\n")
}

pub fn page(report: &StudyReport) -> String {
    let mut found = table(&["statistic", "of", "value", "95 % within"], &report.table);
    found += &table(
        &["spread", "of", "median", "all runs within"],
        &report.spread,
    );
    if let Some(score) = report.rounds.iter().rev().find_map(|round| round.score) {
        let rounds = quantity::count(report.sums() as u64, "round");
        let converged = if report.converged == Some(true) {
            "; it has converged"
        } else {
            ""
        };
        found += &format!(
            "model    {}, after {rounds}{converged}\n",
            scored(report, score)
        );
    }
    if let Some(at) = report
        .rounds
        .iter()
        .rposition(|round| round.failure.is_some())
    {
        found += &format!("warning  {}\n", round(report, at + 1));
    }
    for warning in &report.warnings {
        found += &format!("warning  {}\n", one_line(warning));
    }
    let privacy = report
        .epsilon
        .map_or("none: there is no noise".into(), |_| {
            format!(
                "each holder spent up to {}, at δ = {}",
                epsilon(report.epsilon),
                report.delta
            )
        });
    let price = format!("price    {} nano-credits\n", quantity::grouped(report.cost));
    format!("{found}privacy  {privacy}\n{}", if_priced(price))
}

pub fn deliver(context: &Context, terms: &Terms, learner: &Learner, dir: Option<&Path>) -> Outcome {
    let report = &learner.report;
    if let Some(dir) = dir {
        let folder = FreshFolder::begin(dir)?;
        let files = results::files(terms, learner).map_err(Error::failed)?;
        for (name, bytes) in &files {
            let mut file = folder.create("", name)?;
            file.write(bytes)?;
            folder.close(file)?;
        }
        folder.finish()?;
        context.note(format!(
            "{} has {}",
            dir.display(),
            Vec::from_iter(files.iter().map(|file| file.0)).join(", ")
        ));
    }
    if context.json {
        for warning in &report.warnings {
            context.note(format!("warning: {}", one_line(warning)));
        }
        output::json(report)?
    } else {
        output::text(page(report))?
    }
    if dir.is_none() && terms.learns() {
        context.note("the same command with `-o DIR` writes the model");
    }
    if let Err(outdated) = require_current(learner) {
        // Also with --quiet: it explains the exit code.
        output::note(format!("partial: {outdated}"));
        return Ok(Exit::Partial);
    }
    if report.sums() < terms.rounds as usize {
        context.note(format!(
            "rounds that have given a sum: {} of {}",
            report.sums(),
            terms.rounds
        ));
        return Ok(Exit::Partial);
    }
    Ok(Exit::Complete)
}
