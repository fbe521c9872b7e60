//! Compares `simulations/overlay.toml`, the simulator's assumptions, with measurements.

use toml::Table;

const PATH: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../simulations/overlay.toml"
);

/// How a measurement may differ from the assumption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// The measurement must not be lower.
    AtLeast,
    /// The measurement must not be higher.
    AtMost,
    /// The value is a setting.
    Exactly,
    /// Only shown: a measurement on one machine says nothing about it.
    Shown,
}

/// All measurements, next to the assumptions.
pub struct Comparison {
    assumed: Table,
    text: String,
    violations: Vec<String>,
}

impl Comparison {
    pub fn new() -> Self {
        let assumed = std::fs::read_to_string(PATH).expect("simulations/overlay.toml is there");
        let assumed = assumed.parse().expect("simulations/overlay.toml is TOML");
        let text = format!(
            "{:<22} {:<31} {:>8} {:>9}\n",
            "peers", "key", "assumed", "measured"
        );
        Self {
            assumed,
            text,
            violations: Vec::new(),
        }
    }

    fn assumed(&self, key: &str) -> f64 {
        let (table, name) = key.split_once('.').expect("table.key");
        let value = self.assumed.get(table).and_then(|table| table.get(name));
        let number =
            value.and_then(|value| value.as_float().or(value.as_integer().map(|n| n as f64)));
        number.unwrap_or_else(|| panic!("simulations/overlay.toml has no number {key}"))
    }

    /// Compares a measurement in `swarm` with the assumption `key`.
    pub fn add(&mut self, swarm: &str, key: &str, bound: Bound, measured: f64) {
        let assumed = self.assumed(key);
        self.text += &format!("{swarm:<22} {key:<31} {assumed:>8} {measured:>9.3}\n");
        let holds = match bound {
            Bound::AtLeast => measured >= assumed,
            Bound::AtMost => measured <= assumed,
            Bound::Exactly => measured == assumed,
            Bound::Shown => true,
        };
        if !holds {
            self.violations.push(format!(
                "{swarm}: {key} is assumed to be {assumed} but was {measured:.3}"
            ));
        }
    }

    /// Shows a measurement for which there is no assumption.
    pub fn show(&mut self, swarm: &str, what: &str, measured: f64) {
        self.text += &format!("{swarm:<22} {what:<31} {:>8} {measured:>9.3}\n", "-");
    }

    /// Prints the table, and fails if the simulator is more optimistic than reality.
    pub fn conclude(self) {
        println!("{}", self.text);
        assert!(
            self.violations.is_empty(),
            "simulations/overlay.toml is too optimistic\n{}\n{}",
            self.violations.join("\n"),
            self.text
        );
    }
}
