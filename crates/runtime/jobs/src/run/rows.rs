//! The table of `--rows`: one task for each of its rows. specs/guides/pipelines.md.

use crate::{args::Run, failed::ROWS_OF, run::paths::Paths};
use futures::{StreamExt, stream};
use pocketmesh_api::blob::{CHUNK_BYTES, PUT_BLOB};
use pocketmesh_api::{Chunk, Client, Input, Source, Split};
use pocketmesh_cli::outcome::Error;
use pocketmesh_inputs::table::{self, Reader, StringRecord};
use pocketmesh_types::limits::NATIVE_ROWS_BYTES_MAX;
use pocketmesh_types::placeholder::{self, Row, fill_columns, with_index};
use pocketmesh_types::text::excerpt;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Cursor, Write};
use std::path::Path;

/// The programs whose argument behind `-c` is a script.
const SHELLS: [&str; 6] = ["sh", "bash", "dash", "zsh", "ksh", "fish"];
/// What a shell takes as plain text, besides letters and digits.
const PLAIN: &str = "_-+=.,:/@%";
/// How much of a cell or a header an error shows.
const SHOWN_CHARS: usize = 200;

/// The rows below the header.
#[derive(Debug)]
pub struct Rows {
    file: String,
    /// The tasks' input: one line of JSON for each row.
    lines: Vec<u8>,
}

/// A column that the job names in braces.
struct Used<'a> {
    name: &'a str,
    /// Its place in a row.
    place: usize,
    is_in_path: bool,
    /// `Some` if a shell's script has it, and true if always within quotes.
    is_quoted: Option<bool>,
}

impl Rows {
    /// Reads and checks the table, and adds each of its tasks to `paths`.
    pub fn read(path: &Path, args: &Run, paths: &mut Paths) -> Result<Self, Error> {
        let file = path.display().to_string();
        let refusal = |error| match error {
            table::Error::Io(error) => Error::unreadable("the table", path, &error),
            error => Error::usage(error).at(&file),
        };
        let opened = File::open(path).map_err(table::Error::Io);
        let mut table = opened.and_then(Reader::new).map_err(refusal)?;
        let columns = columns_of(table.header(), args, paths).map_err(|error| error.at(&file))?;
        let used = used_columns(&columns, args, paths).map_err(|error| error.at(&file))?;
        // Only the pages that are written take memory.
        let mut lines = Cursor::new(vec![0; NATIVE_ROWS_BYTES_MAX as usize].into_boxed_slice());
        let mut index = 0;
        while let Some((line, cells)) = table.next_row().map_err(refusal)? {
            row_of(cells, &used)
                .and_then(|row| paths.add_task(&with_index(row, index)))
                .map_err(|error| error.at(&format!("{file}:{line}")))?;
            index += 1;
            let named = columns
                .iter()
                .zip(cells)
                .filter(|(name, _)| !name.is_empty());
            let written = serde_json::to_writer(&mut lines, &BTreeMap::from_iter(named));
            if written.is_err() || lines.write_all(b"\n").is_err() {
                let max = NATIVE_ROWS_BYTES_MAX >> 20;
                return Err(Error::usage(format!(
                    "the rows of {file} take more than {max} MiB with their names: divide the table"
                )));
            }
        }
        let len = lines.position() as usize;
        if len == 0 {
            return Err(Error::usage(format!(
                "{file} has no row below its header: name the columns in its first row"
            )));
        }
        let mut lines = lines.into_inner().into_vec();
        lines.truncate(len);
        Ok(Self { file, lines })
    }

    /// Stores the rows in the daemon.
    pub async fn upload(&self, client: &Client) -> Result<Input, Error> {
        let chunks = self.lines.chunks(CHUNK_BYTES).map(Chunk::copy_from_slice);
        let chunks = stream::iter(Vec::from_iter(chunks.map(Ok))).boxed();
        let blob = client.call(PUT_BLOB, chunks).await?;
        let source = Source {
            name: format!("{ROWS_OF}{}", self.file),
            blob: blob.id,
            len: blob.len,
            files: Vec::new(),
        };
        Ok(Input::Split {
            sources: vec![source],
            split: Split::RawLines(1),
            header: false,
        })
    }
}

/// The names of the columns, as the job writes them. Fails if it names another one.
fn columns_of(header: &StringRecord, args: &Run, paths: &Paths) -> Result<Vec<String>, Error> {
    let mut names = BTreeSet::new();
    for name in header.iter().map(str::trim).filter(|name| !name.is_empty()) {
        if !names.insert(name) {
            let name = excerpt(name, SHOWN_CHARS);
            return Err(Error::usage(format!(
                "two columns are called `{name}`: rename one"
            )));
        }
    }
    let mut columns = Vec::from_iter(header.iter().map(|name| name.trim().to_owned()));
    let texts = paths.all().chain(texts_of(args));
    let words = BTreeSet::from_iter(texts.flat_map(|text| words_in(text)));
    for word in words.iter().filter(|word| !names.contains(word.as_str())) {
        // The job may write a name in another case, unless it writes both.
        let lower = word.to_lowercase();
        let is_meant = |name: &&mut String| name.to_lowercase() == lower && !words.contains(*name);
        let mut meant = columns.iter_mut().filter(is_meant);
        let (Some(name), None) = (meant.next(), meant.next()) else {
            let names = excerpt(&Vec::from_iter(header).join(", "), SHOWN_CHARS);
            return Err(Error::usage(format!(
                "there is no column `{word}` among {names}: correct the name, or write \
                 `{{ {word} }}` if the braces belong to a script"
            )));
        };
        name.clone_from(word);
    }
    Ok(columns)
}

/// Finds how the job uses each column.
fn used_columns<'a>(
    columns: &'a [String],
    args: &Run,
    paths: &Paths,
) -> Result<Vec<Used<'a>>, Error> {
    let texts = paths.all().chain(texts_of(args));
    let in_braces = texts.flat_map(|text| text.split('{').filter_map(|rest| rest.split_once('}')));
    let in_braces = BTreeSet::from_iter(in_braces.map(|(word, _)| word));
    let mut used = Vec::new();
    for (place, name) in columns.iter().enumerate() {
        if name.is_empty() || !in_braces.contains(name.as_str()) {
            continue;
        }
        let word = format!("{{{name}}}");
        if placeholder::fill(&word, |_| "").is_empty()
            && args.args.iter().any(|arg| arg.contains(&word))
        {
            return Err(Error::usage(format!(
                "{word} has a meaning of its own in a command: rename that column"
            )));
        }
        // No text has a NUL, so it marks where the cell goes.
        let row = Row::from([(name.clone(), "\0".into())]);
        let marked = |text: &String| fill_columns(text, &row);
        let is_beside_slash = |text: String| text.contains("/\0") || text.contains("\0/");
        let script = script_of(&args.args).map(marked);
        used.push(Used {
            name,
            place,
            is_in_path: paths.all().any(|path| marked(path).contains('\0'))
                || texts_of(args).map(marked).any(is_beside_slash),
            is_quoted: script.filter(|script| script.contains('\0')).map(|script| {
                let mut marks = script.match_indices('\0');
                marks.all(|(at, _)| ends_within_quotes(&script[..at]))
            }),
        });
    }
    Ok(used)
}

/// The cells that the job uses.
fn row_of(cells: &StringRecord, used: &[Used<'_>]) -> Result<Row, Error> {
    let mut row = Row::new();
    for column in used {
        let cell = &cells[column.place];
        column.check(cell)?;
        row.insert(column.name.into(), cell.into());
    }
    Ok(row)
}

impl Used<'_> {
    /// Fails if a cell would name another path than it seems to, or a shell would take it for code.
    fn check(&self, cell: &str) -> Result<(), Error> {
        let name = self.name;
        // `reads/{sample}` would stand for all of `reads`.
        if self.is_in_path && cell.trim().is_empty() {
            return Err(Error::usage(format!(
                "the cell for {{{name}}} is empty, but it is a part of a path: fill it, or remove \
                 the row"
            )));
        }
        let Some(is_quoted) = self.is_quoted else {
            return Ok(());
        };
        let is_plain = |next: char| {
            next.is_alphanumeric() || PLAIN.contains(next) || (is_quoted && next == ' ')
        };
        if cell.chars().all(is_plain) {
            return Ok(());
        }
        Err(Error::usage(format!(
            "the shell would not take the cell {:?} as text: write \"$CELL\" in the script, and \
             add --env 'CELL={{{name}}}'",
            excerpt(cell, SHOWN_CHARS)
        )))
    }
}

/// The arguments, and the values of the variables.
fn texts_of(args: &Run) -> impl Iterator<Item = &String> {
    let values = args.task.env.iter().map(|(_, value)| value);
    args.args.iter().chain(values)
}

/// The words in braces that look like the names of columns.
fn words_in(text: &str) -> Vec<String> {
    let text = placeholder::fill(text, |_| "").replace("${", "");
    let words = text.split('{').skip(1).filter_map(|it| it.split_once('}'));
    let is_letter = |next: char| next.is_alphanumeric() || "_-".contains(next);
    let is_name = |word: &&str| {
        word.starts_with(char::is_alphabetic)
            && word.trim_start_matches("input.").chars().all(is_letter)
    };
    words
        .map(|(word, _)| word)
        .filter(is_name)
        .map(Into::into)
        .collect()
}

/// The script that a command gives to a shell.
fn script_of(command: &[String]) -> Option<&String> {
    let is_shell = |arg: &&String| SHELLS.contains(&arg.rsplit('/').next().unwrap_or_default());
    let asks_for_script =
        |arg: &&String| arg.starts_with('-') && !arg.starts_with("--") && arg.contains('c');
    let from_shell = command.iter().skip_while(|arg| !is_shell(arg));
    from_shell.skip_while(|arg| !asks_for_script(arg)).nth(1)
}

fn ends_within_quotes(script: &str) -> bool {
    // Within `$(…)`, quotes count afresh.
    let script = script.rsplit_once("$(").map_or(script, |(_, inner)| inner);
    shlex::split(script).is_none()
}
