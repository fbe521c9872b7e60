//! The keys of a job file. All that is known about them comes from the arguments of [`Run`].

use crate::args::{Run, Submitting};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command};
use pocketmesh_cli::{format::terminal, outcome::Error};
use pocketmesh_types::limits::{SOURCES_PER_JOB_MAX, TREE_FILES_MAX};
use serde_json::{Map, json};
use std::sync::LazyLock;
use toml_edit::{DocumentMut, Item, Value};

/// The name of the list of steps.
pub const STEP: &str = "step";
/// How similar a key must be to a misspelt one to be suggested. clap uses 0.7 for flags.
const SIMILARITY_MIN: f64 = 0.8;
/// The longest list: every file of a job as an input of its own.
const ITEMS_MAX: usize = SOURCES_PER_JOB_MAX + TREE_FILES_MAX;

/// A file writes this flag as `fleet_only = false`.
const NO_FLEET_ONLY: &str = "no_fleet_only";

/// The keys whose values name files.
const PATHS: [&str; 9] = [
    "send",
    "return",
    "rows",
    "program",
    "requirements",
    "input",
    "output",
    "reduce",
    "check",
];
/// What TOML makes of `\b`, `\f`, `\n`, `\r` and `\t`, as in `"out\results"`.
const ESCAPED: [char; 5] = ['\x08', '\x0c', '\n', '\r', '\t'];

/// The keys, in the order of `run --help`. The flags of [`Submitting`] say nothing about the job.
pub static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let flags = Submitting::augment_args(Command::new(""));
    let is_key = |arg: &&Arg| {
        !flags
            .get_arguments()
            .any(|flag| flag.get_id() == arg.get_id())
    };
    let mut parser = parser();
    parser.build();
    parser
        .get_arguments()
        .filter(is_key)
        .filter(|arg| arg.get_id() != NO_FLEET_ONLY)
        .cloned()
        .map(Key)
        .collect()
});

/// The paths among the `words` of a key, as the file spells them.
pub fn paths<'a>(key: &str, words: &'a [String]) -> impl Iterator<Item = &'a str> + use<'a> {
    let words = if PATHS.contains(&key) { words } else { &[] };
    words.iter().map(|word| {
        let flag = word
            .strip_prefix("--")
            .and_then(|flag| flag.split_once('='));
        flag.map_or(word.as_str(), |(_, value)| value)
    })
}

/// Parses the words after `run`.
pub fn parser() -> Command {
    Run::augment_args(
        Command::new("run")
            .no_binary_name(true)
            .disable_help_flag(true),
    )
}

/// One key of a step.
pub struct Key(Arg);

impl Key {
    /// Finds a key. The error is for people.
    pub fn named(name: &str) -> Result<&'static Self, String> {
        let similarity = |key: &&Self| strsim::jaro(name, key.name());
        match KEYS
            .iter()
            .max_by(|a, b| similarity(a).total_cmp(&similarity(b)))
        {
            Some(key) if key.name() == name => Ok(key),
            Some(key) if similarity(&key) >= SIMILARITY_MIN => Err(format!(
                "there is no key `{name}`: did you mean `{}`?",
                key.name()
            )),
            _ => Err(format!(
                "there is no key `{name:.64}`: `pocketmesh job schema` lists all keys"
            )),
        }
    }

    /// Finds the first key in a list of arguments, as clap's errors show them.
    pub fn shown_as(shown: &str) -> Option<&'static Self> {
        KEYS.iter()
            .find(|key| shown.starts_with(&key.0.to_string()))
    }

    /// The name in a file.
    pub fn name(&self) -> &str {
        self.0.get_id().as_str()
    }

    /// The words with which a command line gives this value, which the file spells as `source`.
    /// The error is for people.
    pub fn words(&self, item: &Item, source: &str) -> Result<Vec<String>, String> {
        let needs = |what| format!("invalid `{}`: write {what}", self.name());
        let flag = self.0.get_long().map(|long| format!("--{long}"));
        let texts: Vec<_> = match self.0.get_action() {
            ArgAction::SetTrue => {
                let is_set = item.as_bool().ok_or_else(|| needs("true or false"))?;
                if self.name() == "fleet_only" && !is_set {
                    return Ok(vec!["--no-fleet-only".into()]);
                }
                return Ok(flag.filter(|_| is_set).into_iter().collect());
            }
            ArgAction::Append if item.as_array().is_some_and(|list| list.len() > ITEMS_MAX) => {
                return Err(format!(
                    "`{}` has more than {ITEMS_MAX} items: put them into a file that tasks read",
                    self.name()
                ));
            }
            // A program would get 3.10 as 3.1, and a long fraction rounded.
            ArgAction::Append if item.as_array().into_iter().flatten().any(Value::is_float) => {
                return Err(needs("fractions in quotes, such as [\"3.10\"]"));
            }
            ArgAction::Append => item
                .as_array()
                .and_then(|list| list.iter().map(text_of).collect())
                .ok_or_else(|| needs("a list in square brackets, such as [\"a\", \"b\"]"))?,
            _ => {
                let text = item.as_value().and_then(text_of);
                vec![text.ok_or_else(|| needs("one text or number"))?]
            }
        };
        // A name that really has such a character is written with its number, as `to_toml` does.
        let is_mangled = texts.iter().any(|text| text.contains(ESCAPED))
            && source.contains('\\')
            && !source.contains("\\u00");
        if is_mangled && PATHS.contains(&self.name()) {
            return Err(needs("a path with /, because a backslash begins an escape"));
        }
        // No value may be mistaken for a flag.
        match flag {
            Some(flag) => Ok(texts.iter().map(|text| format!("{flag}={text}")).collect()),
            None if self.0.is_last_set() => Ok([vec!["--".into()], texts].concat()),
            None if texts.concat().starts_with('-') => Err(needs("./ before this name")),
            None => Ok(texts),
        }
    }

    /// The value that a command line has given. `None` if it is not UTF-8.
    fn value(&self, matches: &ArgMatches) -> Option<Value> {
        let mut values = matches
            .get_raw(self.name())?
            .map(|raw| raw.to_str().map(value_of));
        match self.0.get_action() {
            ArgAction::SetTrue => Some(true.into()),
            ArgAction::Append => values.collect(),
            _ => values.next()?,
        }
    }

    fn schema(&self) -> serde_json::Value {
        let mut schema = match self.0.get_action() {
            ArgAction::SetTrue => json!({ "type": "boolean" }),
            ArgAction::Append => {
                json!({ "type": "array", "items": { "type": ["string", "integer"] } })
            }
            _ => json!({ "type": ["string", "number"] }),
        };
        let help = self.0.get_long_help().or(self.0.get_help());
        schema["title"] = self.0.to_string().into();
        schema["description"] = help.map(ToString::to_string).into();
        schema
    }
}

fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.value().clone()),
        Value::Integer(number) => Some(number.value().to_string()),
        Value::Float(number) => Some(number.value().to_string()),
        _ => None,
    }
}

/// A number if that reads back as the same text, which `007` would not.
fn value_of(text: &str) -> Value {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => number.into(),
        // What `output` would escape gets an escape of TOML, which is that of JSON.
        _ if terminal::one_line(text) != text => {
            let inner = text.chars().map(|next| match next {
                '"' | '\\' => format!("\\{next}"),
                ..' ' => format!("\\u{:04x}", u32::from(next)),
                _ => next.into(),
            });
            let quoted = terminal::json(&format!("\"{}\"", String::from_iter(inner)));
            quoted.parse().expect("a string of JSON is one of TOML")
        }
        _ => text.into(),
    }
}

/// The job file that says the same as these arguments of `run`.
pub fn to_toml(matches: &ArgMatches) -> Result<String, Error> {
    let mut document = DocumentMut::new();
    for key in KEYS.iter() {
        let name = key.name();
        if matches.value_source(name) == Some(ValueSource::CommandLine) {
            let value = key.value(matches).ok_or_else(|| {
                Error::usage(format!("a job file can hold only UTF-8: rename the {name}"))
            })?;
            document.insert(name, value.into());
        }
    }
    if matches.get_flag(NO_FLEET_ONLY) {
        document.insert("fleet_only", false.into());
    }
    Ok(document.to_string())
}

/// The JSON schema of job files, for editors.
pub fn schema() -> serde_json::Value {
    let mut top = Map::new();
    let mut step = Map::new();
    for key in KEYS.iter() {
        let name = key.name();
        top.insert(name.into(), key.schema());
        step.insert(
            name.into(),
            json!({ "$ref": format!("#/properties/{name}") }),
        );
    }
    let steps = json!({
        "description": "Jobs that run one after the other, and share the keys at the top",
        "type": "array",
        "items": { "type": "object", "properties": step, "additionalProperties": false },
    });
    top.insert(STEP.into(), steps);
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "pocketmesh job file",
        "type": "object",
        "properties": top,
        "additionalProperties": false,
    })
}
