//! Tables as holders have them, and the values that a study gets of them.

use super::{Decimal, Mapping, Table};
use crate::terms::Column;
use serde_json::json;

fn columns() -> Vec<Column> {
    serde_json::from_value(json!([
        { "name": "grams", "kind": { "number": { "min": 0, "max": 6000 } } },
        { "name": "stay", "kind": { "category": ["<=2", ">2"] } },
    ]))
    .expect("two columns")
}

fn read(text: &str, mapping: &Mapping) -> Result<Table, String> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, text).expect("room");
    Table::read_mapped(file.path(), &columns(), None, mapping).map_err(|error| error.to_string())
}

fn weights(cells: &str, decimal: Option<Decimal>) -> Result<Vec<f64>, String> {
    let text = format!("grams;stay\r\n{};\r\n", cells.replace(' ', ";\r\n"));
    let table = read(
        &text,
        &Mapping {
            decimal,
            ..Mapping::default()
        },
    )?;
    Ok((0..table.rows()).map(|row| table.row(row)[0]).collect())
}

fn mapping(columns: &str, labels: &str, missing: &str) -> Mapping {
    let [columns, labels, missing] =
        [columns, labels, missing].map(|all| all.split_whitespace().map(String::from).collect());
    Mapping {
        columns,
        labels,
        missing,
        decimal: None,
    }
}

#[test]
fn a_mark_that_may_separate_thousands_is_refused_until_the_owner_says_which() {
    for cells in ["3.450 950", "3,450 950", "99.999 3.450", "3.450 2,5"] {
        assert!(
            weights(cells, None).unwrap_err().contains("thousands"),
            "{cells}"
        );
    }
    for (cells, decimal, expected) in [
        ("3.450 950", Some(Decimal::Comma), [3450.0, 950.0]),
        ("3.450 950", Some(Decimal::Point), [3.45, 950.0]),
        ("3,450 1,000.5", Some(Decimal::Point), [3450.0, 1000.5]),
        ("3,450 1.000,5", Some(Decimal::Comma), [3.45, 1000.5]),
        ("3.450 0.950", None, [3.45, 0.95]),
        // As thousands, these would be out of bounds.
        ("34.500 950.125", None, [34.5, 950.125]),
        ("1.5e3 2", None, [1500.0, 2.0]),
    ] {
        assert_eq!(weights(cells, decimal), Ok(expected.into()), "{cells}");
    }
    for cell in ["3.45", "0.450", "1,000.5", "1,000,000"] {
        assert!(
            weights(cell, Some(Decimal::Comma))
                .unwrap_err()
                .contains("not a number"),
            "{cell}"
        );
    }
}

#[test]
fn own_names_labels_and_codes_become_those_of_the_study() {
    let text = "Stay,Gewicht\n0,3000\n1.0,999.0\nLONG,k.A.\nk.A.,7000\n7,.\n0,6000\n";
    let mapping = mapping(
        "GRAMS=gewicht",
        "stay:<=2=0 stay:>2=1 stay:>2=long",
        "grams=999 k.A.",
    );
    let table = read(text, &mapping).unwrap();
    let csv = table.to_csv(&columns(), &table.units.concat()).unwrap();
    assert_eq!(csv, b"grams,stay\n3000,<=2\n,>2\n,>2\n6000,\n,\n6000,<=2\n");
    assert!(
        (0..12)
            .filter(|at| table.is_clamped(at / 2, at % 2))
            .eq([6])
    );
    assert!(
        table
            .misfits
            .into_values()
            .eq([(1, String::from("7000")), (1, String::from("7"))])
    );
}

#[test]
fn a_column_in_which_nothing_fits_and_a_mistyped_option_are_refused() {
    for (rows, mapping, expected) in [
        ("1,0\n2,\n", Mapping::default(), "--label stay:"),
        ("7000,>2\nNaN,>2\n", Mapping::default(), "check its unit"),
        ("", mapping("weight=grams", "", ""), "study's grams, stay"),
        ("", mapping("grams=weight", "", ""), "no column `weight`"),
        ("", mapping("", "stay:long=1", ""), "study's <=2, >2"),
        ("", mapping("", "grams:1=2", ""), "has no labels"),
        ("", mapping("", "stay:>2=9", "9"), "two meanings"),
        ("", mapping("", "", "gram=9"), "--missing COLUMN=CODE"),
    ] {
        let error = read(&format!("grams,stay\n{rows}"), &mapping)
            .err()
            .unwrap_or_default();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}
