//! The files that a researcher gets. specs/guides/studies.md.

use crate::{
    learner::Learner,
    network::{self, Network},
    terms::{Kind, Terms, Work},
};
use pocketmesh_types::study::{Figure, StudyReport};
use serde_json::json;
use std::{io, ops::Range};

/// The name and the bytes of each file. Without any sum, there is only the report.
pub fn files(terms: &Terms, learner: &Learner) -> io::Result<Vec<(&'static str, Vec<u8>)>> {
    let report = &learner.report;
    let mut files = vec![("report.json", serde_json::to_vec_pretty(report)?)];
    if !report.table.is_empty() {
        files.push(("table.csv", table(&report.table)?));
    }
    if terms.learns() && report.sums() > 0 {
        files.push(("model.safetensors", safetensors(terms, &learner.model)));
        files.push(("rounds.svg", plot(report).into()));
    }
    Ok(files)
}

fn table(figures: &[Figure]) -> io::Result<Vec<u8>> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for figure in figures {
        // A spreadsheet would take it for a formula.
        let quote = if figure.of.starts_with(['=', '+', '-', '@']) {
            "'"
        } else {
            ""
        };
        writer.serialize(Figure {
            of: format!("{quote}{}", figure.of),
            ..figure.clone()
        })?;
    }
    writer.into_inner().map_err(csv::IntoInnerError::into_error)
}

/// With the names that torch's `Sequential(Linear, ReLU, …, Linear)` has.
fn safetensors(terms: &Terms, weights: &[f32]) -> Vec<u8> {
    let tensor = |shape: &[usize], at: &Range<usize>| {
        json!({
            "dtype": "F32",
            "shape": shape,
            "data_offsets": [4 * at.start, 4 * at.end],
        })
    };
    let mut header = json!({});
    if let Work::Model(model) = &terms.work {
        let mut inputs = terms.columns.clone();
        for column in &mut inputs {
            column.role = None;
        }
        let target = inputs.remove(model.target);
        inputs.sort_by_key(|column| matches!(column.kind, Kind::Text));
        header["__metadata__"] =
            json!({ "inputs": json!(inputs).to_string(), "target": json!(target).to_string() });
        for (at, layer) in Network::new(&terms.columns, model)
            .layers
            .iter()
            .enumerate()
        {
            header[format!("{}.weight", 2 * at)] =
                tensor(&[layer.outputs, layer.inputs], &layer.matrix);
            header[format!("{}.bias", 2 * at)] = tensor(&[layer.outputs], &layer.bias);
        }
    } else {
        header["weights"] = tensor(&[weights.len()], &(0..weights.len()));
    }
    let mut header = header.to_string().into_bytes();
    header.resize(header.len().next_multiple_of(8), b' ');
    [
        (header.len() as u64).to_le_bytes().to_vec(),
        header,
        network::to_bytes(weights),
    ]
    .concat()
}

fn plot(report: &StudyReport) -> String {
    let scores = Vec::from_iter(
        (0..)
            .zip(&report.rounds)
            .filter_map(|(at, round)| Some((at, round.score?))),
    );
    let top = scores.iter().fold(1e-9, |top, (_, score)| score.max(top));
    let rounds = report.rounds.len();
    let step = 540.0 / (rounds.max(2) - 1) as f64;
    let points = String::from_iter(scores.iter().map(|&(at, score)| {
        format!(
            "{:.1},{:.1} ",
            80.0 + step * f64::from(at),
            300.0 - 250.0 * score / top
        )
    }));
    let grid = String::from_iter((0..=5).map(|line| {
        let y = 300 - 50 * line;
        format!(
            "<path d='M80 {y}H620' stroke='#ddd'/><text x='72' y='{y}' dy='4'>{:.3}</text>",
            top * f64::from(line) / 5.0
        )
    }));
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 \
         0 640 340' font-family='sans-serif' font-size='13'>\
         <path d='M0 0H640V340H0' fill='white'/><text x='80' y='28' font-size='16'>{} by round</text>\
         <g text-anchor='end'>{grid}<text x='84' y='322'>1</text><text x='624' y='322'>{rounds}</text></g>\
         <marker id='dot' overflow='visible'><circle r='1.5' fill='teal'/></marker>\
         <polyline points='{points}' \
          style='fill:none;stroke:teal;stroke-width:2;marker:url(#dot)'/></svg>\n",
        report.score
    )
}
