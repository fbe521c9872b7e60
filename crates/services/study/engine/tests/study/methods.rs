//! Statistics and regressions on tables whose results are known. specs/protocol/regression.md.

use crate::sample::{NoSandbox, draft, draft_for, table};
use pocketmesh_study::{
    answer::WorkError,
    learner::{Learner, Sums},
    noise::Csprng,
    report::UNBOUNDED,
    trial::Trial,
};
use pocketmesh_types::study::{Figure, StudyReport};

const EXACT: &str = "epsilon = 'none'\n";
const NOISY: &str = "epsilon = 2\n";
const COLUMNS: &str = "columns.age = { min = -10, max = 100 }\ncolumns.ill = ['no', 'yes']\n";
const LOGISTIC: &str = "model.target = 'ill'\n";
const STATISTICS: &str = "statistics = [{ mean = 'age', by = 'ill' }, { variance = 'age' }, \
                          { sum = 'age' }, { histogram = 'age', borders = [18, 60, 100] }]\n";

fn runs(keys: &[&str], rows: &str, count: usize) -> Vec<StudyReport> {
    let draft = draft(&(keys.concat() + COLUMNS));
    let table = table(&draft.terms, rows);
    let mut trial = Trial::new(&draft.terms, &table, Some(&table), Some(1));
    (0..count)
        .map(|_| {
            trial
                .run(&draft.learner, &NoSandbox)
                .expect("it has no program")
                .report
        })
        .collect()
}

fn run(keys: &[&str], rows: &str) -> StudyReport {
    runs(keys, rows, 1).remove(0)
}

pub fn find<'a>(figures: &'a [Figure], statistic: &str, of: &str) -> &'a Figure {
    figures
        .iter()
        .find(|figure| figure.statistic == statistic && figure.of == of)
        .unwrap_or_else(|| panic!("no {statistic} of {of} in {figures:?}"))
}

#[track_caller]
pub fn assert_values(figures: &[Figure], expected: &[(&str, &str, f64)]) {
    for &(statistic, of, value) in expected {
        let found = find(figures, statistic, of);
        assert!(
            (found.value - value).abs() <= 1e-4 * value.abs(),
            "{found:?} is not {value}"
        );
    }
}

/// A tenth are ill at 40, and four tenths at 60: the odds ratio is 6.
fn two_ages(tens: usize) -> String {
    let groups = [
        ("40,no\n", 9),
        ("40,yes\n", 1),
        ("60,no\n", 6),
        ("60,yes\n", 4),
    ];
    "age,ill\n".to_owned() + &groups.map(|(row, count)| row.repeat(count * tens)).concat()
}

#[test]
fn a_logistic_regression_finds_the_odds_ratio_of_its_complete_rows() {
    let report = run(&[EXACT, LOGISTIC], &(two_ages(1) + "50,\n"));
    let woolf = f64::sqrt(1.0 / 9.0 + 1.0 + 1.0 / 6.0 + 1.0 / 4.0);
    assert_values(
        &report.table,
        &[
            ("odds ratio", "age", 6_f64.powf(1.0 / 20.0)),
            ("standard error", "age", woolf / 20.0),
            ("coefficient", "intercept", -f64::ln(9.0 * 36.0)),
            ("count", "complete rows or persons", 20.0),
        ],
    );
    assert_eq!(report.converged, Some(true));
    assert_eq!(report.baseline, Some(0.75));
}

#[test]
fn a_fit_says_when_it_has_not_converged() {
    for (keys, rows) in [
        ("epsilon = 'none'\nrounds = 2\n", two_ages(1)),
        ("epsilon = 2\nrounds = 1\n", two_ages(100)),
        ("epsilon = 'none'\nrate = 1\n", two_ages(1)),
        (NOISY, two_ages(1)),
        (EXACT, two_ages(1).replace("40,yes", "40,no")),
        (EXACT, two_ages(1).replace("60", "40")),
        (EXACT, two_ages(1).replace("yes", "no")),
        (EXACT, "age,ill\n40,\n,no\n".into()),
    ] {
        let report = run(&[keys, LOGISTIC], &rows);
        assert_ne!(report.converged, Some(true), "{keys}{rows}");
        assert!(report.warnings[0].contains("not converged"), "{keys}{rows}");
    }
}

#[test]
fn a_category_without_rows_spoils_only_its_own_coefficient() {
    let keys = "model.target = 'age'\ncolumns.ward = ['a', 'b']\n";
    let rows = "age,ill,ward\n10,no,a\n20,no,a\n50,yes,a\n60,yes,a\n";
    let table = run(&[EXACT, keys], rows).table;
    assert_values(
        &table,
        &[
            ("coefficient", "intercept", 15.0),
            ("standard error", "intercept", 5.0),
            ("coefficient", "ill = yes", 40.0),
            ("standard error", "ill = yes", 50_f64.sqrt()),
            ("standard error", "ward = b", UNBOUNDED),
        ],
    );
}

#[test]
fn each_person_counts_once_with_the_rows_that_are_filled() {
    let rows = "id,age,ill\na,10,no\na,,no\nb,60,no\nc,999,yes\nd,,\ne,30,\nf,,no\nf,20,no\n";
    let report = run(&[EXACT, STATISTICS], rows);
    assert_values(
        &report.table,
        &[
            ("mean of age by ill", "no", 30.0),
            ("mean of age by ill", "yes", 100.0),
            ("variance of age", "", 1330.0),
            ("sum of age", "", 220.0),
            ("histogram of age", "-10 to 18", 1.0),
            ("histogram of age", "18 to 60", 2.0),
            ("histogram of age", "60 to 100", 2.0),
        ],
    );
    assert_values(
        &report.cells,
        &[
            ("empty cells", "age", 2.0),
            ("clamped cells", "age", 1.0),
            ("empty cells", "ill", 2.0),
            ("clamped cells", "ill", 0.0),
        ],
    );
    assert!(report.warnings[0].contains("2 empty cells in age"));
}

#[test]
fn ranges_with_noise_cover_the_exact_values() {
    let rows = two_ages(50);
    for (work, count) in [(STATISTICS, 200), (LOGISTIC, 20)] {
        let exact = run(&[EXACT, work], &rows);
        let noisy = runs(&[NOISY, work], &rows, count);
        for truth in exact
            .table
            .iter()
            .filter(|figure| figure.statistic != "standard error")
        {
            let ranges = noisy
                .iter()
                .map(|run| find(&run.table, &truth.statistic, &truth.of));
            let covering = ranges.filter(|range| {
                range.high < UNBOUNDED && (range.low..=range.high).contains(&truth.value)
            });
            assert!(10 * covering.count() >= 9 * count, "{truth:?}");
        }
    }
}

#[test]
fn no_poisoned_sum_makes_a_regression_unreadable() {
    let mut rng = Csprng::from_seed([3; 32]);
    for work in [LOGISTIC, "model.target = 'age'\n"] {
        let draft = draft(&[EXACT, work, COLUMNS].concat());
        let mut learner = draft.learner;
        for round in 0..200 {
            let mut sum = draft.terms.mechanism().zeros();
            sum.0[..draft.terms.vector_len()]
                .fill_with(|| rng.below(1 << 64) as i64 >> rng.below(64));
            learner.begin(&draft.terms);
            learner.end(&draft.terms, 3, Ok(Sums::Together(sum, 3)), None);
            learner =
                serde_json::from_slice::<Learner>(&serde_json::to_vec(&learner).unwrap()).unwrap();
            assert_eq!(learner.report.sums(), round + 1);
        }
    }
}

/// The report after a round in which so many of the holders have not finished.
fn with_unfinished(keys: &str, holders: u8, unfinished: u8) -> StudyReport {
    let draft = draft_for(holders, &[NOISY, keys, COLUMNS].concat());
    let mechanism = draft.terms.mechanism();
    let mut rng = Csprng::from_seed([4; 32]);
    let sums = (0..holders).map(|holder| {
        let mut sum = mechanism.noise(&mut rng);
        if holder < unfinished {
            sum.add(&mechanism.unfinished());
        }
        sum
    });
    let mut learner = draft.learner;
    learner.begin(&draft.terms);
    let sums = Sums::Each(sums.collect());
    learner.end(&draft.terms, holders.into(), Ok(sums), None);
    learner.report
}

#[test]
fn a_round_in_which_a_holder_has_not_finished_gives_no_figure() {
    for work in [STATISTICS, LOGISTIC] {
        assert_eq!(with_unfinished(work, 3, 0).sums(), 1);
        let report = with_unfinished(work, 3, 1);
        assert_eq!((report.sums(), report.table.len()), (0, 0));
        let failure = report.rounds[0].failure.as_deref();
        assert!(failure.unwrap().contains("has not finished"));
    }
}

#[test]
fn under_the_robust_rule_a_holder_that_has_not_finished_drops_out() {
    let keys = "aggregate = 'robust'\nmin_holders = 4\nmodel.target = 'ill'\n";
    let report = with_unfinished(keys, 5, 1);
    assert_eq!((report.sums(), report.rounds[0].holders), (1, 4));
    assert_eq!(with_unfinished(keys, 5, 2).sums(), 0);
}

/// Each of 300 persons has ten rows with this age, of which half are ill.
fn ten_rows_each(age: u32) -> String {
    let rows = (0..3000).map(|row| format!("{},{age},{}\n", row / 10, ["no", "yes"][row % 2]));
    "id,age,ill\n".to_owned() + &String::from_iter(rows)
}

#[test]
fn a_sum_over_persons_has_all_their_rows_or_is_refused() {
    let work = "statistics = [{ sum = 'age' }, { sum = 'age', by = 'ill' }, { mean = 'age' }]\n";
    assert_values(
        &run(&[EXACT, work], &ten_rows_each(100)).table,
        &[
            ("sum of age", "", 300_000.0),
            ("sum of age by ill", "yes", 150_000.0),
            ("mean of age", "", 100.0),
        ],
    );

    let table_with_noise = run(&[NOISY, work], &ten_rows_each(10)).table;
    let sum = find(&table_with_noise, "sum of age", "");
    assert!((sum.value - 30_000.0).abs() < sum.high - sum.low, "{sum:?}");

    let draft = draft(&[NOISY, work, COLUMNS].concat());
    let beyond = table(&draft.terms, &(ten_rows_each(10) + "7,1,no\n"));
    let refused = Trial::new(&draft.terms, &beyond, None, None).run(&draft.learner, &NoSandbox);
    assert!(matches!(refused, Err(WorkError::Total { .. })));
}
