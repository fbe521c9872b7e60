//! The items of a model's job, and where each came from. A line of text is checked and cleaned
//! here, because a task would take any bytes for a text.

use super::lines::{is_clean_file, lines_of, name, open};
use super::prompts::measure;
use futures::{StreamExt, stream};
use pocketmesh_api::blob::{GET_BLOB, PUT_BLOB};
use pocketmesh_api::{Client, Split};
use pocketmesh_cli::outcome::Error;
use pocketmesh_jobs::{
    inputs::InputArgs,
    sources::{self, Source},
};
use pocketmesh_models::embed;
use pocketmesh_models_api::{Model, ModelKind, Prompts};
use pocketmesh_nn::{bert::Bert, gguf::Gguf};
use pocketmesh_text::Item;
use pocketmesh_types::limits::TASKS_PER_JOB_MAX;
use std::ffi::OsString;
use std::path::PathBuf;

/// Clean text is measured and uploaded in pieces of about this size. *Guess*.
const PIECE_BYTES: usize = 32 << 20;

/// The pictures of a job, or its lines that are not blank.
pub struct Items {
    sources: Vec<Source>,
    /// Empty for pictures, which are one item for each source.
    stretches: Vec<Stretch>,
    pub count: u64,
    /// The values of `-i` with which `run` gets exactly these items.
    pub input: Vec<PathBuf>,
    /// The blank lines before an item of their source, after which lines and answers differ.
    pub blank_lines: u64,
    /// What the lines need, if they are for a language model.
    pub prompts: Option<Prompts>,
}

/// The start of items that stand on consecutive lines of one source.
struct Stretch {
    item: u64,
    source: usize,
    line: u64,
}

/// What is done with the lines of a job.
#[derive(Clone, Copy)]
pub struct Reading<'a> {
    pub client: &'a Client,
    pub model: &'a Model,
    /// The arguments of its program.
    pub args: &'a [String],
    /// Whether to refuse the texts that the model would cut.
    pub measures: bool,
    /// If so, pipes stay unread and nothing is uploaded.
    pub is_dry: bool,
    /// Turns a text into its line, unless it is one.
    pub wrap: Option<&'a dyn Fn(&str) -> String>,
}

impl Reading<'_> {
    fn line(&self, text: &str) -> String {
        self.wrap
            .map_or_else(|| text.replace(['\n', '\r'], " "), |wrap| wrap(text))
            + "\n"
    }
}

impl Items {
    /// Uploads texts from the command line.
    pub async fn typed(texts: &[OsString], reading: Reading<'_>) -> Result<Self, Error> {
        let lines = texts
            .iter()
            .map(|text| text.to_str().map(|text| reading.line(text)));
        let piece = Option::<String>::from_iter(lines)
            .ok_or_else(|| Error::usage("a text is not UTF-8: check the locale"))?;
        let mut items = Self {
            count: texts.len() as u64,
            ..Self::pictures(Vec::new(), Vec::new())
        };
        items.take(piece, reading, true).await?;
        Ok(items)
    }

    /// One item for each of the `sources`, which `input` names.
    pub fn pictures(sources: Vec<Source>, input: Vec<PathBuf>) -> Self {
        Self {
            count: sources.len() as u64,
            sources,
            stretches: Vec::new(),
            input,
            blank_lines: 0,
            prompts: None,
        }
    }

    /// Reads the lines of the `sources`. Unless all are clean files, it uploads their clean text.
    pub async fn lines(
        sources: Vec<Source>,
        input: Vec<PathBuf>,
        reading: Reading<'_>,
    ) -> Result<Self, Error> {
        let uploads =
            !reading.is_dry && (reading.wrap.is_some() || !sources.iter().all(is_clean_file));
        let mut items = Self {
            count: 0,
            ..Self::pictures(sources.clone(), input)
        };
        if uploads {
            // `run` will see only blobs.
            let inputs = InputArgs::new(&std::mem::take(&mut items.input))?;
            inputs.find(&[], u64::MAX)?.refuse_data_folders()?;
        }
        let mut piece = String::new();
        for (index, source) in sources.iter().enumerate() {
            if reading.is_dry && source.len().is_none() {
                continue;
            }
            let mut last_line = 0;
            for item in lines_of(source, open(reading.client, source).await?) {
                let Item { line, text } = item.map_err(Error::usage)?;
                items.add(index, line, last_line);
                last_line = line;
                piece += &reading.line(&text);
                if piece.len() >= PIECE_BYTES {
                    let piece = std::mem::take(&mut piece);
                    items.take(piece, reading, uploads).await?;
                }
            }
        }
        if items.count == 0 && !reading.is_dry {
            return Err(sources::empty());
        }
        items.take(piece, reading, uploads).await?;
        Ok(items)
    }

    /// Names an item for people: its picture, or `FILE:LINE`.
    pub fn place(&self, item: u64) -> Option<String> {
        let begun = self.stretches.partition_point(|next| next.item <= item);
        let Some(stretch) = self.stretches[..begun].last() else {
            return self.sources.get(item as usize).map(Source::shown);
        };
        let line = stretch.line + (item - stretch.item);
        Some(format!("{}:{line}", name(&self.sources[stretch.source])))
    }

    fn add(&mut self, source: usize, line: u64, last_line: u64) {
        let blank_lines = line - last_line - 1;
        if last_line == 0 || blank_lines > 0 {
            let item = self.count;
            self.stretches.push(Stretch { item, source, line });
        }
        self.blank_lines += blank_lines;
        self.count += 1;
    }

    /// Takes the clean text of the newest items.
    async fn take(
        &mut self,
        piece: String,
        reading: Reading<'_>,
        uploads: bool,
    ) -> Result<(), Error> {
        if let Split::Lines(lines) = reading.model.split(self.count)
            && let max = lines * u64::from(TASKS_PER_JOB_MAX)
            && self.count > max
        {
            return Err(Error::usage(format!(
                "the input has more than {max} lines, the limit for one job: divide it among \
                 several"
            )));
        }
        if reading.measures {
            self.require_whole(&piece, reading).await?;
        }
        if reading.model.description.kind == ModelKind::Generate {
            let defaults = reading.args.first().map(String::as_str);
            let prompts = self
                .prompts
                .get_or_insert_with(|| Prompts::new(reading.model, defaults));
            if reading.is_dry {
                prompts.add(&piece, &[]);
            } else {
                measure(reading.client, prompts, &piece).await;
            }
        }
        if uploads && !piece.is_empty() {
            let chunks = stream::iter([Ok(piece.into())]).boxed();
            let blob = reading.client.call(PUT_BLOB, chunks).await?;
            self.input.push(blob.id.to_string().into());
        }
        Ok(())
    }

    /// Runs the tokenizer of the tasks, but fetches it only if a text may be too long.
    async fn require_whole(&self, piece: &str, reading: Reading<'_>) -> Result<(), Error> {
        // A token has at least one byte, and two more enclose the text. The model's own prompt
        // takes at most half of the context. JSON has more bytes than it has such tokens.
        let may_be_cut =
            |text: &str| text.len() + 2 > reading.model.description.context as usize / 2;
        if !piece.lines().any(may_be_cut) {
            return Ok(());
        }
        let mut bytes = Vec::new();
        let mut chunks = reading.client.call(GET_BLOB, reading.model.blob).await?;
        while let Some(chunk) = chunks.next().await {
            bytes.extend_from_slice(&chunk.map_err(Error::failed)?);
        }
        let file = Gguf::parse(&bytes).map_err(Error::failed)?;
        let model = Bert::load(&file).map_err(Error::failed)?;
        let first = self.count - piece.lines().count() as u64;
        for (item, text) in (first..).zip(piece.lines()) {
            if may_be_cut(text) && is_cut(&model, text, reading.wrap.is_some()) {
                let place = self
                    .place(item)
                    .unwrap_or_else(|| format!("text {}", item + 1));
                return Err(Error::usage(format!(
                    "{place} is longer than the model's {} tokens: divide it into several lines",
                    model.context()
                )));
            }
        }
        Ok(())
    }
}

/// Whether the model would read only a part of a line: of a text, or of a query and a text.
fn is_cut(model: &Bert, line: &str, is_json: bool) -> bool {
    if !is_json {
        return embed::tokenize(model, line).is_truncated;
    }
    if let Ok(pair) = serde_json::from_str::<[String; 2]>(line) {
        let [query, text] = pair.map(|text| embed::tokenize(model, &text).ids.len());
        return query + text - usize::from(!model.separates_twice) > model.context();
    }
    serde_json::from_str::<String>(line).is_ok_and(|text| is_cut(model, &text, false))
}
