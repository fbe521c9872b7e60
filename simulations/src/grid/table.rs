//! The grid as a Markdown page: how it was run, the verdict, and every cell.

use super::{
    Size,
    row::{Measurement, Row},
};
use std::fmt::Write as _;

/// Formats all rows as a page.
pub fn page(rows: &[Row], size: Size, seed: u64) -> String {
    let mut page = String::from("# Audits against saboteurs: the whole grid\n\n");
    let ran = rows.iter().filter_map(|row| row.found.as_ref());
    let windows: usize = ran.clone().map(|found| found.windows).sum();
    put(
        &mut page,
        &format!(
            "Command: `cargo run --release -p pocketmesh-sim -- grid --seed {seed}`. Each cell \
             has at least {} windows; all cells together have {windows}. The simulation runs the \
             real state machine of audit windows, without a network. \
             specs/protocol/verification.md draws \
             the conclusions.",
            size.windows
        ),
    );
    put(
        &mut page,
        "\n\
         - *n*: results per window. *f*: the share of seats that saboteurs hold. *k*: audits per \
         window.\n\
         - *error*: the share of accepted results that are wrong, with its 95 % interval by a \
         bootstrap over windows.\n\
         - *formula*: the largest error possible, whatever the saboteurs do.\n\
         - *paid*: paid executions per accepted result, including the audits of its window.\n\
         - *all*: all executions per accepted result, including voided windows and the \
         requester's own deciding runs.\n",
    );
    put(&mut page, &verdict(rows));
    for (title, mechanism) in [
        ("Audits as late seats", "late seats"),
        ("Audits at the requester", "own audits"),
        (
            "One group of forty: pools, each counted as one window",
            "one group",
        ),
        ("Two equal groups that audit each other", "two groups"),
    ] {
        put(&mut page, &format!("\n## {title}\n"));
        put(
            &mut page,
            "| n | target | attacker | f | k | windows, voided | wrong of accepted | error | \
             formula | paid | all |",
        );
        put(&mut page, "|---|---|---|---|---|---|---|---|---|---|---|");
        rows.iter()
            .filter(|row| row.mechanism == mechanism)
            .for_each(|row| put(&mut page, &of_audits(row)));
    }
    put(
        &mut page,
        "\n\
         ## Other mechanisms\n\n\
         | mechanism | attacker | f | wrong of accepted | error | executions per result |\n\
         |---|---|---|---|---|---|",
    );
    rows.iter()
        .filter(|row| row.target.is_none())
        .for_each(|row| put(&mut page, &of_others(row)));
    page
}

/// Says which rows exceed their limits, and which cells were run again.
pub fn verdict(rows: &[Row]) -> String {
    let broken: Vec<String> = rows.iter().flat_map(Row::broken).collect();
    let cells = rows
        .iter()
        .filter(|row| row.target.is_some() && row.found.is_some())
        .count();
    let out_of_reach = rows
        .iter()
        .filter(|row| row.target.is_some() && row.found.is_none())
        .count();
    let mut text = format!(
        "The gate: no error interval lies entirely above its target, and no cell pays more than \
         promised. Violations: {} in {cells} cells with audits. In {out_of_reach} more cells, \
         late seats cannot reach the target.",
        broken.len()
    );
    for (row, first) in rows
        .iter()
        .filter_map(|row| Some((row, row.first.as_ref()?)))
    {
        let _ = write!(
            text,
            "\nRun again with ten times the windows: {}. The first run measured {}.",
            row.title(),
            interval(first)
        );
    }
    broken.iter().for_each(|line| {
        let _ = write!(text, "\n- {line}");
    });
    text
}

fn of_audits(row: &Row) -> String {
    let target = row.target.unwrap_or_default();
    let head = format!(
        "| {} | {target:e} | {} | {} |",
        row.n,
        row.attacker,
        share(row)
    );
    let (Some(k), Some(found)) = (row.audits, &row.found) else {
        return format!("{head} out of reach: needs own audits | | | | | | |");
    };
    format!(
        "{head} {k} | {}, {} | {} of {} | {} | {} | {:.4} | {:.4} |",
        found.windows,
        found.voided,
        found.wrong,
        found.accepted,
        interval(found),
        row.formula
            .map_or("–".into(), |error| format!("{error:.2e}")),
        found.paid,
        found.all
    )
}

fn of_others(row: &Row) -> String {
    let Some(found) = &row.found else {
        return String::new();
    };
    let head = format!("| {} | {} | {} |", row.mechanism, row.attacker, share(row));
    format!(
        "{head} {} of {} | {} | {:.3} |",
        found.wrong,
        found.accepted,
        interval(found),
        found.paid
    )
}

fn share(row: &Row) -> String {
    format!("{} %", f64::from(row.saboteurs_ppm) / 1e4)
}

fn interval(found: &Measurement) -> String {
    match found.wrong {
        0 => format!("0 [0, {:.1e}]", found.high),
        _ => format!(
            "{:.2e} [{:.2e}, {:.2e}]",
            found.error, found.low, found.high
        ),
    }
}

fn put(page: &mut String, line: &str) {
    page.push_str(line);
    page.push('\n');
}
