//! Large values, loose bounds, and codes that look like numbers: the right result, or none.

use crate::{
    methods::{assert_values, find},
    sample::{NoSandbox, draft, table},
};
use pocketmesh_study::{report::UNBOUNDED, trial::Trial};
use pocketmesh_types::study::StudyReport;

/// The coefficient and the standard error of `day`, and of `near`, by statsmodels' OLS and Logit.
const LINEAR: [f64; 4] = [1.968889, 0.07383427, 0.01400045, 0.06855983];
const LOGISTIC: [f64; 4] = [0.2402257, 0.0482244, -0.1094784, 0.04212835];
const MARCH: u64 = 20_240_300;

/// `near` follows `day`, and has no effect of its own. `day` and `y` begin at `start`.
fn run(keys: &str, start: u64, rows: u64) -> StudyReport {
    let mut text = String::from("day,near,y,ill\n");
    for at in 0..rows {
        let day = at * 7 % 28 + 1;
        let near = day + at * 5 % 11;
        let y = start + 2 * day + at * 3 % 13;
        let ill = u8::from(day + at * 11 % 37 > 32);
        text += &format!("{},{near},{y},{ill}\n", start + day);
    }
    let draft = draft(keys);
    let table = table(&draft.terms, &text);
    let learner = Trial::new(&draft.terms, &table, None, Some(1)).run(&draft.learner, &NoSandbox);
    learner.expect("it has no program").report
}

fn bounds(min: u64, span: u64) -> String {
    format!("{{ min = {min}, max = {} }}", min + span)
}

fn model(day: &str, target: &str, kind: &str) -> String {
    let near = bounds(0, 40);
    format!(
        "epsilon = 'none'\nmodel.target = '{target}'\n\
         [columns]\nday = {day}\nnear = {near}\n{target} = {kind}"
    )
}

#[track_caller]
fn assert_fit(report: &StudyReport, expected: [f64; 4]) {
    assert_values(
        &report.table,
        &[
            ("coefficient", "day", expected[0]),
            ("standard error", "day", expected[1]),
            ("coefficient", "near", expected[2]),
            ("standard error", "near", expected[3]),
        ],
    );
}

#[track_caller]
fn assert_no_fit(report: &StudyReport) {
    assert!(find(&report.table, "coefficient", "near").high >= UNBOUNDED);
    assert!(report.warnings[0].contains("for day"), "{report:?}");
}

#[test]
fn dates_and_milliseconds_give_the_fit_of_statsmodels() {
    for start in [0, MARCH, 1_700_000_000_000] {
        let tight = bounds(start, 100);
        assert_fit(&run(&model(&tight, "y", &tight), start, 300), LINEAR);
        assert_fit(&run(&model(&tight, "ill", "[0, 1]"), start, 300), LOGISTIC);
    }
}

#[test]
fn loose_bounds_give_the_fit_of_statsmodels_or_none() {
    let tight = bounds(0, 100);
    for power in [4, 6, 7, 9, 12, 15] {
        let loose = bounds(0, 10_u64.pow(power));
        assert_fit(&run(&model(&tight, "y", &loose), 0, 300), LINEAR);
        for (target, kind, expected) in [("y", &*tight, LINEAR), ("ill", "[0, 1]", LOGISTIC)] {
            let report = run(&model(&loose, target, kind), 0, 300);
            match power {
                ..=4 => assert_fit(&report, expected),
                _ if report.warnings.is_empty() => assert_fit(&report, expected),
                _ => assert_no_fit(&report),
            }
        }
    }
    let noisy = model(&bounds(0, 1 << 40), "y", &tight).replace("'none'", "4");
    assert_no_fit(&run(&noisy, 0, 5000));
}

#[test]
fn statistics_tell_neighbouring_dates_apart() {
    let keys = "epsilon = 'none'\n\
                statistics = [{ variance = 'day' }, { histogram = 'day', borders = [20240309] }]";
    let report = run(
        &format!("{keys}\ncolumns.day = {}", bounds(MARCH, 31)),
        MARCH,
        4,
    );
    assert_values(
        &report.table,
        &[
            ("variance of day", "", 245.0 / 3.0),
            ("histogram of day", "20240300 to 20240309", 2.0),
        ],
    );
}

#[test]
fn a_code_is_text() {
    for (labels, cells, expected) in [
        ("'1.1', '2'", "1.1 1.10 1,1 01.1 2.0", "0 NaN 0 NaN NaN"),
        ("1.1, 1.10, 1.20", "1.10 1.1 1.20 1.2", "1 0 2 NaN"),
        ("1, 100", "1.0 1,00 01 +1 1E2 1.000", "0 0 NaN NaN NaN NaN"),
        ("0, 9007199254740992", "0 9007199254740993", "0 NaN"),
    ] {
        let draft = draft(&format!(
            "epsilon = 1\nstatistics = ['count']\ncolumns.code = [{labels}]"
        ));
        let rows = format!("code;other\n{};x\n", cells.replace(' ', ";x\n"));
        let table = table(&draft.terms, &rows);
        let read = Vec::from_iter((0..table.rows()).map(|row| table.row(row)[0].to_string()));
        assert_eq!(read.join(" "), expected, "{cells}");
    }
}
