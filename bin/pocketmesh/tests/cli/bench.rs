//! `bench` at tiny sizes, and the arithmetic of `bench compare`. No test judges a time.

use crate::interface::{assert_kept, shape};
use crate::program::{Place, typed};
use pocketmesh_bench::compare::{Series, Spread};
use pocketmesh_bench::{Policy, Work};
use serde_json::{Value, json};

#[test]
fn works_give_the_digests_of_the_other_systems() {
    let command = "bench --works noop,primes,data --replicas 2 \
                   --tasks 20 --cpu-tasks 2 --data-tasks 1";
    let line = Place::new().run(&typed(command, &[])).json();
    assert_kept("bench", &shape(&line));
    // From `crates/checks/bench/peers/bench_pool.py`, at the same sizes.
    for (work, digest) in [
        ("noop", "bc5b7614cc78dc95"),
        ("primes", "78d9a2d707bd0c4e"),
        ("data", "0df137c16616e9dc"),
    ] {
        assert!(
            line[work]["sha256"].as_str().unwrap().starts_with(digest),
            "{line}"
        );
        assert!(
            line[work]["executions_per_task"].as_f64() >= Some(2.0),
            "{line}"
        );
    }
}

#[test]
fn the_steps_of_auctions_and_the_counters_of_idle_daemons_are_found() {
    let command = "bench --works auction,idle --latency-tasks 3 --idle-seconds 1";
    let line = Place::new().run(&typed(command, &[])).json();
    for figure in [
        "/auction/bids",
        "/auction/heard_ms",
        "/auction/lease_ms",
        "/auction/taken_ms",
        "/auction/standing_ms",
        "/idle/rss_MiB",
    ] {
        assert!(
            line.pointer(figure).and_then(Value::as_f64) > Some(0.0),
            "{figure}: {line}"
        );
    }
}

fn run(rate: f64, others_cores: f64) -> Value {
    json!({ "MB_per_s": rate, "others_cores": others_cores, "right": true, "sha256": "aa" })
}

#[test]
fn only_quiet_pairs_with_equal_outputs_are_compared() {
    let mut series = Series::new(Work::Data, Policy::Audits);
    series.add(run(8.0, 0.0), run(2.0, 0.3)).unwrap();
    series.add(run(9.0, 0.1), run(9.0, 0.0)).unwrap();
    series.add(run(1.0, 0.4), run(9.0, 0.0)).unwrap();
    series.add(run(9.0, 0.0), run(1.0, 0.4)).unwrap();
    let different = json!({ "right": true, "sha256": "bb" });
    assert!(series.add(run(1.0, 0.0), different).is_err());
    assert!(series.add(json!({ "right": false }), Value::Null).is_err());

    let row = &series.rows(0.3)[0];
    assert_eq!(
        row.ratio,
        Some(Spread {
            min: 1.0,
            median: 2.5,
            max: 4.0
        })
    );
    assert_eq!(row.void, 2);
}
