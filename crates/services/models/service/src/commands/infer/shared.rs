//! `embed`, `generate` and `rerank` with a shared model. There is no job: the lines go to the
//! holders, and the command writes the answers as they come.

use super::answers::Flaws;
use super::lines::{lines_of, name, open};
use super::{ending::show_ending, form::Form, npy};
use crate::{args::Infer, commands::model::shared};
use futures::TryStreamExt;
use pocketmesh_api::ClientError;
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Outcome},
    output,
    system::{
        fresh_folder::{FreshFolder, NewFile},
        wait,
    },
    ui::activity::Activity,
};
use pocketmesh_jobs::{
    inputs::InputArgs,
    run::row,
    sources::{self, Source},
    staged,
};
use pocketmesh_models_api::sharing::{
    ASK_SHARED, AskShared, AskUpdate, Basis, LINE_BYTES_MAX, SharedModel,
};
use pocketmesh_types::{Hash, JobId};
use serde::Deserialize;
use serde_json::{Value, json};
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;

/// The options of `run` that mean something without a job.
const OPTIONS: [&str; 5] = [
    "--output",
    "--mesh",
    "--fleet-only",
    "--no-fleet-only",
    "--yes",
];
/// All lines are read first, so that a bad one costs nothing.
const INPUT_BYTES_MAX: usize = 256 << 20;

/// The lines for the model, and where each came from.
#[derive(Default)]
struct Input {
    lines: Vec<String>,
    places: Vec<String>,
    bytes: usize,
    blank_lines: u64,
}

/// The answers so far.
#[derive(Default)]
struct Answers {
    file: Option<NewFile>,
    is_binary: bool,
    needs_whole: bool,
    count: usize,
    /// The length of the vectors.
    width: Option<usize>,
    flaws: Flaws,
    basis: Option<Basis>,
}

pub async fn run(
    context: &Context,
    model: &SharedModel,
    args: &Infer,
    sources: &[Source],
    form: &Form,
) -> Outcome {
    let request = request(model, args)?;
    let input = Input::read(context, args, sources, form).await?;
    let mut path = args.options.value("--output").map(PathBuf::from);
    if path.iter().any(|it| staged::output(context, it).is_some()) {
        return Err(Error::usage(
            "a shared model's answers go to this disk: name a folder",
        ));
    }
    let array = npy::divert(&mut path, form.is_binary)?;
    let folder = path.as_deref().map(FreshFolder::begin).transpose()?;
    // With --json, standard output is JSON.
    let is_binary = form.is_binary && (folder.is_some() || !context.json);
    let file = if is_binary { "stdout" } else { "answers.jsonl" };
    let mut answers = Answers {
        file: folder.as_ref().map(|it| it.create("", file)).transpose()?,
        is_binary,
        needs_whole: form.needs_whole,
        ..Answers::default()
    };
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let asked = tokio::select! {
        asked = ask(context, request.clone(), &input, &mut answers) => asked,
        () = interrupted => Err(Error::interrupted("the hosts have stopped")),
    };
    let done = format!("{} of {}", answers.count, input.lines.len());
    let Some(basis) = answers.basis else {
        return asked.and(Err(Error::failed("the daemon has sent no answer")));
    };
    if let Some((folder, written)) = folder.zip(answers.file) {
        folder.close(written)?;
        folder.finish()?;
    }
    context.note(row("done", format!("{done}, job {}", request.job.short())));
    shared::show_basis(context, &basis);
    if let Some(path) = path {
        match answers.width.filter(|_| asked.is_ok()) {
            Some(width) => npy::conclude(context, &path, width as u32, array)?,
            None => context.note(row("answers", format!("in {:?}", path.join(file)))),
        }
        if context.json {
            output::json(&json!({"job": request.job, "shared": basis}))?;
        }
    }
    asked.map_err(|error| error.at(&format!("only the first {done} are answered")))?;
    Ok(show_ending(
        context,
        model.context,
        input.blank_lines,
        &answers.flaws,
    ))
}

/// The request, still without lines.
fn request(model: &SharedModel, args: &Infer) -> Result<AskShared, Error> {
    let flag = args.options.flags().find(|it| !OPTIONS.contains(&&**it));
    let flag = flag.or(args.sizing.context.map(|_| "--context".into()));
    if let Some(flag) = flag.or(args.sizing.parallel.map(|_| "--parallel".into())) {
        let error = format!("{flag} does not apply to a shared model: leave it out");
        return Err(Error::usage(error));
    }
    let defaults = match (&args.args[..], model.kind.json_flag()) {
        ([], _) => None,
        ([arg], Some(flag)) if arg == flag => None,
        ([arg], None) => {
            pocketmesh_models::generate::Request::parse(arg.as_bytes()).map_err(Error::usage)?;
            Some(arg.clone())
        }
        _ => {
            return Err(Error::usage(
                "a shared model takes no such arguments after `--`",
            ));
        }
    };
    let fleet_only = args.options.has("--fleet-only");
    let random = RandomState::new().hash_one(()).to_le_bytes();
    Ok(AskShared {
        model: model.id,
        job: JobId(Hash::of_parts("pocketmesh shared request 1", &[&random])),
        first: 0,
        lines: Vec::new(),
        defaults,
        stream: false,
        fleet_only: (fleet_only || args.options.has("--no-fleet-only")).then_some(fleet_only),
        route: None,
    })
}

async fn ask(
    context: &Context,
    mut request: AskShared,
    input: &Input,
    answers: &mut Answers,
) -> Result<(), Error> {
    let client = context.client();
    // Printed answers show the progress themselves.
    let mut activity = Some(Activity::new(context, &[]));
    let mut step = shared::waiting(0);
    while answers.count < input.lines.len() {
        request.first = answers.count as u64;
        request.lines = input.portion(answers.count);
        let mut updates = client.call(ASK_SHARED, &request).await?;
        loop {
            activity.iter().for_each(|it| it.show(step.clone()));
            match updates.try_next().await? {
                None => break,
                Some(AskUpdate::Token { .. }) => {}
                Some(AskUpdate::Queued { place }) => step = shared::waiting(place),
                Some(AskUpdate::Failed { error }) => return Err(ClientError::Failed(error).into()),
                Some(AskUpdate::Answered { lines, basis }) => {
                    activity.take_if(|_| answers.file.is_none());
                    basis.add_to(&mut answers.basis);
                    for (line, place) in lines.iter().zip(&input.places[answers.count..]) {
                        answers.add(line, place).await?;
                    }
                    let all = quantity::count(input.lines.len() as u64, "answer");
                    step = format!("{} of {all}", quantity::grouped(answers.count as u64));
                }
            }
        }
    }
    Ok(())
}

impl Input {
    async fn read(
        context: &Context,
        args: &Infer,
        sources: &[Source],
        form: &Form,
    ) -> Result<Self, Error> {
        let line_of = |text: &str| {
            if form.wraps || form.is_binary {
                form.wrap(text)
            } else {
                text.into()
            }
        };
        let mut input = Self::default();
        for (number, item) in (1..).zip(&args.items) {
            let text = item.to_str();
            let text = text.ok_or_else(|| Error::usage("a text is not UTF-8: check the locale"))?;
            input.add(line_of(text), format!("text {number}"))?;
        }
        if !sources.is_empty() {
            let inputs = InputArgs::new(&args.input)?;
            inputs.find(&[], u64::MAX)?.refuse_data_folders()?;
        }
        for source in sources {
            let mut last_line = 0;
            for item in lines_of(source, open(&context.client(), source).await?) {
                let item = item.map_err(Error::usage)?;
                input.blank_lines += item.line - last_line - 1;
                last_line = item.line;
                input.add(line_of(&item.text), format!("{}:{last_line}", name(source)))?;
            }
        }
        if input.lines.is_empty() {
            return Err(sources::empty());
        }
        Ok(input)
    }

    fn add(&mut self, line: String, place: String) -> Result<(), Error> {
        self.bytes += line.len() + place.len();
        if line.len() > LINE_BYTES_MAX {
            return Err(Error::usage("a shared model takes up to 1 MiB: shorten it").at(&place));
        } else if self.bytes > INPUT_BYTES_MAX {
            return Err(Error::usage(
                "a shared model takes up to 256 MiB at once: divide the input",
            ));
        }
        self.lines.push(line);
        self.places.push(place);
        Ok(())
    }

    /// As many lines from `first` on as fit one request to the daemon, with their escapes.
    fn portion(&self, first: usize) -> Vec<String> {
        let mut bytes = 0;
        let lines = self.lines[first..].iter().take_while(|line| {
            let has_room = bytes < LINE_BYTES_MAX / 2;
            bytes += line.len();
            has_room
        });
        lines.cloned().collect()
    }
}

impl Answers {
    async fn add(&mut self, line: &str, place: &str) -> Result<(), Error> {
        let answer: Value = serde_json::from_str(line).map_err(Error::failed)?;
        if self.needs_whole && answer["truncated"] == true {
            let error =
                Error::usage("it is longer than the model's context: divide it into several lines");
            return Err(error.at(place));
        }
        self.flaws.add(&answer, Some(place.into()));
        let bytes = if self.is_binary {
            // A row cannot say that it has failed, and leaving it out would shift all later ones.
            let why = answer["error"]
                .as_str()
                .unwrap_or("its vector is malformed");
            let row = self.row(line);
            row.ok_or_else(|| Error::failed(format!("{why:.300}")).at(place))?
        } else {
            format!("{line}\n").into_bytes()
        };
        match &mut self.file {
            Some(file) => file.write(&bytes)?,
            None => output::in_memory(&bytes).await?,
        }
        self.count += 1;
        Ok(())
    }

    fn row(&mut self, line: &str) -> Option<Vec<u8>> {
        #[derive(Deserialize)]
        struct Vector {
            embedding: Vec<f32>,
        }
        let Vector { embedding } = serde_json::from_str(line).ok()?;
        let fits = *self.width.get_or_insert(embedding.len()) == embedding.len();
        fits.then(|| embedding.into_iter().flat_map(f32::to_le_bytes).collect())
    }
}
