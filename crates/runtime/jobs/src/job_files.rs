//! Job files: the arguments of `run` in TOML, for one step or several.
//! specs/guides/job-files.md.
//!
//! A step is turned into a command line, which the parser of `run` reads. So a file can say what
//! `run` can say, by the same rules.

mod keys;

pub use keys::{parser, schema, to_toml};

use crate::args::Run;
use clap::FromArgMatches;
use clap::error::{ContextKind, ErrorKind};
use keys::{KEYS, Key, STEP};
use pocketmesh_cli::{args::why_invalid, outcome::Error};
use pocketmesh_text::{Fault, Limit, Problem, lookalike};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;
use std::path::Path;
use toml_edit::{Document, Table};

/// The largest job file. It has room for the names of all input files that a job may have.
const FILE: Limit = Limit {
    bytes: 4 << 20,
    of: "a job file",
    remedy: "name many inputs by their folder or by a pattern, and keep data in files of its own",
};
/// The most keys, values, signs, spaces and comments. Each may take 500 bytes in the parser. The
/// longest list needs four for each item, if that has a line of its own.
const TOKENS_MAX: usize = 100_000;
/// The memory for the values of all steps, each of which has a copy of those at the top.
const VALUES_BYTES_MAX: usize = 16 << 20;
/// What a value takes besides its text.
const VALUE_BYTES: usize = 64;

/// One job of a file.
#[derive(Debug)]
pub struct Step {
    pub run: Run,
    pub places: Places,
}

/// Where a step and its keys are written, each as `FILE:LINE`.
#[derive(Debug, Default)]
pub struct Places {
    step: String,
    keys: BTreeMap<String, String>,
    /// Each value that names files, after its key.
    paths: Vec<(String, String)>,
}

impl Places {
    /// The place of the step.
    pub fn step(&self) -> &str {
        &self.step
    }

    /// Each value that names files, after its place.
    pub fn paths(&self) -> impl Iterator<Item = (&str, &str)> {
        let paths = self.paths.iter();
        paths.map(|(key, path)| (self.of(key), path.as_str()))
    }

    /// The place of a key, or of the step if it does not have that key.
    pub fn of(&self, key: &str) -> &str {
        self.keys.get(key).unwrap_or(&self.step)
    }
}

/// Reads the steps of a file, at least one. Does not look at the files that they name.
pub fn read(path: &Path) -> Result<Vec<Step>, Error> {
    let name = path.display().to_string();
    let text = pocketmesh_text::read_file(path, FILE).map_err(|error| match &error.problem {
        Problem::Io(error) => Error::unreadable("the job file", path, error),
        Problem::NotText(Fault::Nul { line: 1 }) => Error::usage(format!(
            "{name} is not a job file, or not UTF-8: `pocketmesh run PROG.wasm --dry-run` prints one"
        )),
        _ => Error::usage(&error),
    })?;
    if toml_parser::Source::new(&text).lex().count() > TOKENS_MAX {
        return Err(Error::usage(format!(
            "{name} has more than {TOKENS_MAX} words and signs, the limit for a job file: {}",
            FILE.remedy
        )));
    }
    JobFile::new(&name, &text).steps()
}

struct JobFile<'a> {
    name: &'a str,
    text: &'a str,
    /// A file may consist of nothing else, so they are kept short.
    line_ends: Vec<u32>,
    /// What the steps so far count towards [`VALUES_BYTES_MAX`].
    values_bytes: usize,
}

impl<'a> JobFile<'a> {
    fn new(name: &'a str, text: &'a str) -> Self {
        let line_ends = memchr::memchr_iter(b'\n', text.as_bytes());
        Self {
            name,
            text,
            line_ends: line_ends.map(|end| end as u32).collect(),
            values_bytes: 0,
        }
    }

    fn steps(&mut self) -> Result<Vec<Step>, Error> {
        let document = Document::parse(self.text).map_err(|error| {
            let cause = error.span().and_then(|at| lookalike(self.text, at.start));
            let advice = cause.unwrap_or("correct the TOML");
            self.error(error.span(), format!("{}: {advice}", error.message()))
        })?;
        let mut shared = document.into_table();
        let Some(steps) = shared.remove(STEP) else {
            return Ok(vec![self.step(&Table::new(), &shared)?]);
        };
        let tables = steps.as_array_of_tables();
        let tables =
            tables.ok_or_else(|| self.error(steps.span(), "begin each step with `[[step]]`"))?;
        tables.iter().map(|own| self.step(&shared, own)).collect()
    }

    /// Reads a step. Its `own` keys replace the `shared` ones at the top of the file.
    fn step(&mut self, shared: &Table, own: &Table) -> Result<Step, Error> {
        let mut places = Places {
            step: self.place(own.span()),
            ..Places::default()
        };
        let mut words = BTreeMap::new();
        for table in [shared, own] {
            for (name, item) in table {
                let place = self.place(table.key(name).and_then(toml_edit::Key::span));
                let source = &self.text[item.span().unwrap_or_default()];
                let read = Key::named(name).and_then(|key| key.words(item, source));
                words.insert(name, read.map_err(|why| Error::usage(why).at(&place))?);
                places.keys.insert(name.into(), place);
            }
        }
        let sizes = words
            .values()
            .flatten()
            .map(|word| word.len() + VALUE_BYTES);
        self.values_bytes += sizes.sum::<usize>();
        if self.values_bytes > VALUES_BYTES_MAX {
            let max = VALUES_BYTES_MAX >> 20;
            let message = format!(
                "the steps take more than {max} MiB, each with the keys at the top: {}",
                FILE.remedy
            );
            return Err(Error::usage(message).at(places.step()));
        }
        for (&key, words) in &words {
            let paths = keys::paths(key, words).map(|path| (key.into(), path.into()));
            places.paths.extend(paths);
        }
        // In this order, the program's own arguments come last.
        let words = KEYS
            .iter()
            .filter_map(|key| words.get(key.name()))
            .flatten();
        let matches = keys::parser().try_get_matches_from(words);
        match matches.and_then(|matches| Run::from_arg_matches(&matches)) {
            Ok(run) => {
                run.check_bounds()
                    .map_err(|error| error.at(places.step()))?;
                Ok(Step { run, places })
            }
            Err(error) => Err(explain(&error, &places)),
        }
    }

    fn place(&self, span: Option<Range<usize>>) -> String {
        let start = span.map_or(0, |span| span.start as u32);
        let line = self.line_ends.partition_point(|&end| end < start) + 1;
        format!("{}:{line}", self.name)
    }

    fn error(&self, span: Option<Range<usize>>, message: impl Display) -> Error {
        Error::usage(message).at(&self.place(span))
    }
}

/// Says an error of the parser with keys in the place of flags.
fn explain(error: &clap::Error, places: &Places) -> Error {
    let key_in = |context| {
        let shown = error.get(context).map(ToString::to_string);
        shown
            .and_then(|shown| Key::shown_as(&shown))
            .map_or("", Key::name)
    };
    let key = key_in(ContextKind::InvalidArg);
    let message = match error.kind() {
        ErrorKind::MissingRequiredArgument => format!("this job needs the key `{key}`: add it"),
        ErrorKind::ArgumentConflict => {
            let other = key_in(ContextKind::PriorArg);
            format!("`{key}` cannot be used with `{other}`: remove one of them")
        }
        _ => format!("invalid `{key}`: {}", why_invalid(error)),
    };
    Error::usage(message).at(places.of(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(text: &str) -> Vec<Step> {
        JobFile::new("job", text).steps().expect(text)
    }

    #[test]
    fn every_argument_of_run_survives_the_way_through_a_file() {
        let lines = [
            "007 -i a -i 'b c:d' --split lines=2 --header --reduce r --reduce-args '--top 1' \
             --fan-in all --reduce-partial --ok-codes 0,-1 -o out --mesh --confidence 99.99% \
             --assume-saboteurs 0.3 --audit own --max-price 18446744073709551615 --per-gib 8 \
             --budget 0.5 --deadline 2h --memory 1025KiB --fuel 5G --timeout 9s \
             --check c --output-limit 77 --env 'A=\"\n' --env B= -- {index} '' -- -x 1",
            "p --range 0..9 --replicas 3 --provisional --fleet-only --custodian nas",
            "p --range 0..9 --require country=DE,uptime>=0.9 --trusted-only --check-trusted",
            "p --range 0..9 --answer-risk 0.5% --assume-independent --max-failures 3",
            "p -i a --split block=1MB --name n --tag --one-header --named-outputs --no-fleet-only",
            "--native --python 3.10 --requirements r.txt -- python -V",
            "--native --needs cores=2,memory=1GiB --needs label=gpu --checkpoint -- true",
            "--native --rows t.csv --send '{a}' --return '{b}' --retries 2 --exclude self -- true",
        ];
        let mut unused: Vec<_> = KEYS.iter().map(Key::name).collect();
        for line in lines {
            let words = shlex::split(line).expect("words");
            let matches = keys::parser().try_get_matches_from(words).expect(line);
            let step = steps(&to_toml(&matches).expect("a file")).remove(0);
            let run = Run::from_arg_matches(&matches).expect(line);
            assert_eq!(format!("{:?}", step.run), format!("{run:?}"));
            unused.retain(|key| !step.places.keys.contains_key(*key));
        }
        assert!(unused.is_empty(), "add to this test: {unused:?}");
    }

    #[test]
    fn a_step_has_the_keys_at_the_top_unless_it_replaces_them() {
        let steps = steps("program = 'a'\nmesh = true\n[[step]]\n[[step]]\nmesh = false");
        assert!(steps[0].run.mesh && !steps[1].run.mesh);
        let places = &steps[1].places;
        assert_eq!(
            [places.of("program"), places.of("mesh"), places.step()],
            ["job:1", "job:5", "job:4"]
        );
    }
}
