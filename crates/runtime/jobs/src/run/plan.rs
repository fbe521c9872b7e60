//! Turns the arguments of `run` into a job. Everything that needs no daemon is checked here.

use crate::{
    args::{Layout, Run, Task, TrustedWorkers},
    input_files::{HiddenNames, InputFiles},
    inputs::{InputArgs, Inputs},
    origins,
    program::Program,
    run::{native, paths::Paths, rows::Rows},
    script::{Packages, Script},
    sources::{self, Source, checks},
};
use pocketmesh_api::submit::{CHECK_PROGRAMS, COMPILE_PROGRAMS, LIST_COMPILING};
use pocketmesh_api::{
    self as api, Attached, Chance, Client, ClientError, Code, Input, JobPrograms, Limits, Origin,
    Reduce, RunJob, Split, SubmitJob,
};
use pocketmesh_cli::{
    format::terminal::one_line,
    outcome::Error,
    ui::activity::{Activity, Preparing},
};
use pocketmesh_home::Size;
use pocketmesh_types::factors::Requirements;
use pocketmesh_types::job::{self, Invalid};
use pocketmesh_types::limits::{OK_CODES_MAX, PER_GIB_MAX, TASKS_PER_JOB_MAX};
use pocketmesh_types::{
    BlobId, Credits, Native, PerGib, Policy, Price, WorkingFolder, placeholder,
};
use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

const PROGRESS_EVERY: Duration = Duration::from_millis(500);

/// A job whose arguments, program and inputs have been checked.
#[derive(Debug)]
pub struct Plan {
    name: Option<String>,
    /// `None` if the job is native.
    program: Option<Program>,
    native: Option<Box<Native>>,
    folder: Option<Box<WorkingFolder>>,
    retries: Option<u16>,
    exclude: Vec<String>,
    program_path: Option<PathBuf>,
    check: Option<Program>,
    reduce: Option<Program>,
    reduce_args: Vec<String>,
    fan_in: Option<u32>,
    reduce_partial: bool,
    ok_codes: Vec<i32>,
    args: Vec<String>,
    env: Vec<(String, String)>,
    tasks: Tasks,
    /// Whether each part begins with the first line of its source.
    header: bool,
    files: InputFiles,
    hidden: HiddenNames,
    /// The origins of its folders and its table.
    places: Vec<Origin>,
    input_name: String,
    policy: Policy,
    answer_risk: Option<Chance>,
    step: Option<api::Step>,
    assume_independent: bool,
    max_price: Option<u64>,
    per_gib: Option<u64>,
    budget: Option<Credits>,
    limits: Limits,
    mesh: bool,
    fleet_only: Option<bool>,
    trusted: TrustedWorkers,
    require: Requirements,
    deadline: Option<Duration>,
    max_failures: Option<NonZeroU32>,
}

#[derive(Debug)]
enum Tasks {
    Once,
    Range(Range<u64>),
    Rows(Rows),
    Split(Vec<Source>, Split),
}

impl Plan {
    /// Checks everything that can be checked without the daemon.
    pub fn check(args: &Run) -> Result<Self, Error> {
        args.check_bounds()?;
        let is_detached = args.submitting.detach || args.submitting.id_only;
        args.layout.check(args.output.as_deref(), is_detached)?;
        let mut input_args = input_args(args)?;
        let large = args.command.native.then(|| input_args.take_large());
        let native = native::of(args, large.unwrap_or_default())?;
        let program = args.read_program(args.program.as_deref(), "the program")?;
        let reduce = args.read_program(args.reduce.as_deref(), "the reduce program")?;
        let check = args
            .trust
            .check
            .as_ref()
            .map(|path| Program::read(path, "the checking program"))
            .transpose()?;
        let limits = args.task.limits();
        let memory = limits.resolve_for(args.command.native).memory;
        let mut inputs = input_args.find(&args.args, memory)?;
        if let Some(native) = &native {
            native::add_command(args, native, &mut inputs.files)?;
        }
        let (rows, hidden) = args.add_paths(&mut inputs, memory)?;
        let left_out = Script::add_all(
            scripts(program.as_ref(), reduce.as_ref()),
            &mut inputs.files,
        )?;
        args.refuse_data_folders(&inputs)?;
        let Inputs {
            streams,
            files,
            name,
        } = inputs;
        sources::check_not_empty(&streams)?;
        let split = args.split_of_daemon()?;
        checks::check(&streams, split, native.is_some())?;
        args.check_names(&streams, split)?;
        let tasks = match (rows, &args.range) {
            (Some(rows), _) => Tasks::Rows(rows),
            (None, Some(range)) => Tasks::Range(check_task_count(range)?),
            (None, None) if streams.is_empty() => Tasks::Once,
            (None, None) => Tasks::Split(streams, split),
        };
        let folder = args.folder(program.as_ref(), reduce.as_ref(), left_out);
        Ok(Self {
            name: args.name.clone(),
            places: args.places(folder.is_some()),
            folder,
            hidden,
            program,
            native,
            retries: args.command.retries,
            exclude: args.command.exclude.clone(),
            program_path: args.program.clone(),
            check,
            reduce,
            reduce_args: words(&args.reduce_args)?,
            fan_in: args.fan_in,
            reduce_partial: args.reduce_partial,
            ok_codes: args.ok_codes.clone(),
            args: args.args.clone(),
            env: args.task.variables(),
            tasks,
            header: args.header,
            files,
            input_name: name,
            policy: args.trust.policy(),
            answer_risk: args.trust.answer_risk,
            step: args.step,
            assume_independent: args.trust.assume_independent,
            max_price: args.max_price,
            per_gib: args.per_gib,
            budget: args.budget,
            limits,
            mesh: args.mesh,
            fleet_only: args.privacy.choice(),
            trusted: args.trusted,
            require: args.require.unwrap_or_default(),
            deadline: args.deadline,
            max_failures: args.max_failures,
        })
    }

    /// Says which modules go along with scripts.
    pub fn script_notes(&self) -> impl Iterator<Item = String> {
        scripts(self.program.as_ref(), self.reduce.as_ref()).filter_map(Script::note)
    }

    /// Has the programs checked and compiled. Uploads them only if the daemon lacks one.
    pub async fn prepare(&self, activity: &Activity, client: &Client) -> Result<(), Error> {
        // A native job has at most a reduce program.
        let Some(main) = self.program.as_ref().or(self.reduce.as_ref()) else {
            return Ok(());
        };
        let all = self.reduce.iter().chain([main]);
        let largest = all.max_by_key(|program| program.module.size());
        let shown = largest.unwrap_or(main);
        let preparing = Preparing::of(&shown.module);
        activity.show_checking(preparing);
        let programs = JobPrograms {
            program: main.id,
            reduce: self.reduce.as_ref().map(|reduce| reduce.id),
            check: self.check.as_ref().map(|check| check.id),
            // The time does not matter here, and that of a native job may be too long.
            limits: Limits {
                wall_ms: None,
                ..self.limits
            },
        };
        let checked = match activity
            .wait_for(client.call(CHECK_PROGRAMS, &programs))
            .await
        {
            Err(ClientError::Failed(failure)) if failure.code == Code::NotFound => {
                for program in self.reduce.iter().chain(&self.check).chain([main]) {
                    program.upload(client).await?;
                }
                client.call(CHECK_PROGRAMS, &programs).await?
            }
            checked => checked?,
        };
        if !checked.compiled {
            activity.show_compiling(preparing, 0);
            tokio::select! {
                compiled = activity.wait_for(client.call(COMPILE_PROGRAMS, &programs)) => compiled?,
                never = follow_compiler(activity, client, shown) => match never {},
            }
        }
        Ok(())
    }

    /// Uploads what does not fit into the request for the job, and returns that request.
    pub async fn upload(&self, activity: &Activity, client: &Client) -> Result<RunJob, Error> {
        let sources = self.sources();
        let attached = match sources {
            [only] => only.attached(),
            _ => None,
        };
        let fits = self.program.is_some()
            && self.files.files().is_empty()
            && (sources.is_empty() || attached.is_some());
        if !fits {
            let files = self.files.files().iter();
            let files = files.map(|file| Source::File(file.path.clone()));
            checks::check_room(client, sources.iter().cloned().chain(files)).await?;
            // A program that cannot run is refused before a long upload.
            self.prepare(activity, client).await?;
            activity.show_upload(self.bytes());
        }
        let input = match &self.tasks {
            Tasks::Once => Input::None,
            Tasks::Rows(rows) => rows.upload(client).await?,
            Tasks::Range(range) => Input::Range {
                start: range.start,
                end: range.end,
            },
            Tasks::Split(sources, split) => {
                let split = *split;
                let sources = match &attached {
                    Some(Attached(bytes)) => vec![api::Source {
                        name: sources[0].shown(),
                        blob: BlobId::of(bytes),
                        len: bytes.len() as u64,
                        files: Vec::new(),
                    }],
                    None => upload(client, activity, sources, split).await?,
                };
                Input::Split {
                    sources,
                    split,
                    header: self.header,
                }
            }
        };
        let mut files = self.files.upload(client, activity).await?;
        // A script is one of the files.
        let module = self.program.as_ref().filter(|it| it.script.is_none());
        let module = self.program_path.as_deref().zip(module.map(|it| it.id));
        let mut origins = origins::of(module, &self.files, &files);
        origins.extend_from_slice(&self.places);
        files.extend(self.hidden.upload(client).await?);
        Ok(RunJob {
            origins,
            job: self.job(input, files),
            source: attached,
            only_if_compiled: fits,
            agreed: false,
            with_result: false,
            ticket: None,
            fetched: Vec::new(),
            with_receipts: false,
        })
    }

    fn job(&self, input: Input, files: Vec<api::InputFile>) -> SubmitJob {
        let mut args = self.args.clone();
        let mut env = self.env.clone();
        let program = self.program.as_ref();
        if let Some(script) = program.and_then(|program| program.script.as_ref()) {
            script.invoke(&mut args, &mut env);
        }
        let script = self
            .reduce
            .iter()
            .flat_map(|it| &it.script)
            .map(Script::path);
        let reduce = self.reduce.as_ref().map(|reduce| Reduce {
            program: reduce.id,
            args: script.chain(self.reduce_args.clone()).collect(),
            fan_in: self.fan_in,
            partial: self.reduce_partial,
        });
        let name = self.name.as_ref().or(program.map(|program| &program.name));
        SubmitJob {
            name: name.map_or_else(|| native::name(&self.args), Clone::clone),
            program: program.map(|program| program.id).unwrap_or_default(),
            native: self.native.clone(),
            folder: self.folder.clone(),
            retries: self.retries,
            exclude: self.exclude.clone(),
            args,
            env,
            input,
            files,
            input_name: self.input_name.clone(),
            reduce,
            check: self.check.as_ref().map(|check| check.id),
            ok_codes: self.ok_codes.clone(),
            stream: false,
            verification: self.policy,
            answer_risk: self.answer_risk,
            step: self.step,
            assume_independent: self.assume_independent,
            max_price: self.max_price.map(Price),
            per_gib: self.per_gib.map(PerGib),
            budget: self.budget,
            limits: self.limits,
            mesh: self.mesh,
            fleet_only: self.fleet_only,
            trusted_only: self.trusted.trusted_only,
            check_trusted: self.trusted.check_trusted,
            require: self.require,
            deadline_ms: self.deadline.map(millis),
            max_failures: self.max_failures,
        }
    }

    /// The sources of the tasks' standard input.
    fn sources(&self) -> &[Source] {
        match &self.tasks {
            Tasks::Once | Tasks::Range(_) | Tasks::Rows(_) => &[],
            Tasks::Split(sources, _) => sources,
        }
    }

    /// Whether all inputs are plain files: a pipe gives its bytes only once.
    pub fn can_be_read_again(&self) -> bool {
        self.sources().iter().all(|source| source.len().is_some())
            && self.files.files().iter().all(|file| file.len.is_some())
    }

    /// How many bytes will be uploaded, not counting standard input, whose length is unknown.
    fn bytes(&self) -> u64 {
        let streams: u64 = self.sources().iter().filter_map(Source::len).sum();
        self.files.bytes() + streams
    }

    /// The files that the inputs stand for, as comments for a job file.
    pub fn found_files(&self) -> String {
        let mut lines = Vec::new();
        for script in scripts(self.program.as_ref(), self.reduce.as_ref()) {
            let runtime = api::Builtin::Python(script.runtime).name();
            lines.push(format!(
                "the script {} runs in builtin:{runtime}",
                script.path()
            ));
        }
        if let Tasks::Split(sources, _) = &self.tasks {
            lines.extend(
                sources
                    .iter()
                    .map(|source| format!("standard input: {}", source.shown())),
            );
        }
        if !self.input_name.is_empty() {
            lines.push(format!("/in/{}: standard input", self.input_name));
        }
        for file in self.files.files() {
            lines.push(format!("/in/{}: {}", file.place, file.path.display()));
        }
        lines
            .iter()
            .map(|line| format!("\n# {}", one_line(line)))
            .collect()
    }
}

fn scripts<'a>(
    program: Option<&'a Program>,
    reduce: Option<&'a Program>,
) -> impl Iterator<Item = &'a Script> {
    let programs = program.into_iter().chain(reduce);
    programs.flat_map(|program| &program.script)
}

/// Parses `-i`, and checks that it fits `--range` and `--split`.
fn input_args(args: &Run) -> Result<InputArgs, Error> {
    let input_args = InputArgs::new(&args.input)?;
    if args.range.is_some() && input_args.has_streams() {
        return Err(Error::usage(
            "-i SRC cannot be used with --range, which leaves standard input empty: give the \
             file to every task with -i SRC: or -i SRC:DST",
        ));
    }
    if args.command.rows.is_some() && input_args.has_streams() {
        return Err(Error::usage(
            "-i SRC cannot be used with --rows, which gives each task its row on standard input: \
             name files with --send, as in --send '{file}'",
        ));
    }
    if args.split.is_some() && !input_args.has_streams() {
        return Err(Error::usage(
            "--split divides standard input: name the input with -i SRC, without a colon",
        ));
    }
    Ok(input_args)
}

impl Run {
    /// Fails if the job would be out of bounds whatever its files hold. Reads none of them.
    pub fn check_bounds(&self) -> Result<(), Error> {
        let refused = |invalid| Error::usage(api::Refusal::Bounds(invalid));
        let stem_len = self
            .program
            .as_ref()
            .and_then(|path| path.file_stem())
            .map_or(0, |name| name.len());
        let name_len = self.name.as_ref().map_or(stem_len, String::len);
        let env = self.task.variables();
        for args in [&self.args, &words(&self.reduce_args)?] {
            job::check_text(name_len, args, &env).map_err(refused)?;
        }
        if self.ok_codes.len() > OK_CODES_MAX {
            return Err(refused(Invalid::OkCodes(self.ok_codes.len())));
        }
        if let Some(price) = self.per_gib.filter(|&price| price > PER_GIB_MAX) {
            return Err(refused(Invalid::PerGib(PerGib(price))));
        }
        let limits = self.task.limits().resolve_for(self.command.native);
        if self.command.native {
            Native::check_limits(limits).map_err(refused)
        } else {
            limits.check().map_err(refused)
        }
    }

    fn read_program(&self, path: Option<&Path>, what: &str) -> Result<Option<Program>, Error> {
        // A detached step may run on another person's device.
        let packages = match self.ticket {
            Some(_) => Packages::Given,
            None => Packages::Installed,
        };
        path.map(|path| Program::read_or_script(path, what, &self.input, packages))
            .transpose()
    }

    /// Checks the paths of all tasks, and adds what a sandboxed job sends to its `inputs`. Returns
    /// the job's table, and the hidden files of its folders.
    fn add_paths(
        &self,
        inputs: &mut Inputs,
        memory: u64,
    ) -> Result<(Option<Rows>, HiddenNames), Error> {
        let mut paths = Paths::of(self)?;
        let table = self.command.rows.as_ref();
        let rows = table.map(|table| Rows::read(table, self, &mut paths));
        if rows.is_none() {
            let split = self.split.unwrap_or(Split::File);
            paths.add_tasks(self.range.clone(), &inputs.streams, split)?;
        }
        let rows = rows.transpose()?;
        let hidden = paths.send_with(&mut inputs.files)?;
        inputs.files.check_input_name(&inputs.name)?;
        inputs.files.check_memory(memory)?;
        Ok((rows, hidden))
    }

    /// The origins of the job's folders and of its table.
    fn places(&self, has_folder: bool) -> Vec<Origin> {
        let mut places = Vec::from_iter(self.command.rows.as_deref().and_then(origins::of_rows));
        // The reduce program of a native job has a working folder too.
        if has_folder || (self.command.native && self.reduce.is_some()) {
            places.extend(origins::of_folders(self.output.as_deref()));
        }
        places
    }

    /// The working folder of a sandboxed job.
    fn folder(
        &self,
        program: Option<&Program>,
        reduce: Option<&Program>,
        left_out: Vec<String>,
    ) -> Option<Box<WorkingFolder>> {
        let flags = &self.command;
        let is_asked_for =
            flags.rows.is_some() || !(flags.send.is_empty() && flags.returns.is_empty());
        let may_search = program?.may_search() || reduce.is_some_and(Program::may_search);
        (may_search || is_asked_for).then(|| {
            Box::new(WorkingFolder {
                rows: flags.rows.is_some(),
                returns: flags.returns.clone(),
                left_out,
                first_epoch: None,
            })
        })
    }

    /// A detached step is exempt: its own copy of the files is in a data folder.
    fn refuse_data_folders(&self, inputs: &Inputs) -> Result<(), Error> {
        match self.ticket {
            Some(_) => Ok(()),
            None => inputs.refuse_data_folders(),
        }
    }

    /// Fails if the names of the input files are wanted, and cannot be had.
    fn check_names(&self, streams: &[Source], split: Split) -> Result<(), Error> {
        let Layout {
            tag, named_outputs, ..
        } = self.layout;
        let mut texts = self.args.iter().chain(&self.command.returns);
        let has_names = texts.any(|text| placeholder::has_names(text));
        let has_stem =
            |arg: &String| placeholder::escape_stem(arg) != *arg && placeholder::has_names(arg);
        if streams.is_empty() && self.args.iter().any(has_stem) {
            return Err(Error::usage(
                "`{input.stem}` needs the name of an input: name the tasks' files with -i SRC",
            ));
        }
        if has_names && split.joins_files() {
            return Err(Error::usage(api::Refusal::SeveralNames));
        }
        if (has_names || tag || named_outputs) && !sources::names_fit(streams) {
            return Err(Error::usage(api::Refusal::LongPaths));
        }
        Ok(())
    }

    /// The split that the daemon is asked for.
    fn split_of_daemon(&self) -> Result<Split, Error> {
        match self.split.unwrap_or(Split::File) {
            // A file with a header is a table, and half a cell is of no use to any task.
            Split::Lines(lines) if self.header => Ok(Split::Records(lines)),
            Split::Bytes(_) | Split::File | Split::Tar(_) if self.header => Err(Error::usage(
                "--header repeats the first row of a table: use it with --split records=N",
            )),
            split => Ok(split),
        }
    }
}

/// Splits texts into words, as a shell does.
fn words(texts: &[String]) -> Result<Vec<String>, Error> {
    let mut words = Vec::new();
    for text in texts {
        let split = shlex::split(text);
        words.extend(split.ok_or_else(|| {
            Error::usage(format!(
                "--reduce-args has a quote without its counterpart: {text}; add the closing one"
            ))
        })?);
    }
    Ok(words)
}

impl Task {
    /// The environment of the tasks. Of two variables with the same name, the last one counts, as
    /// in a shell. Most programs would take the first.
    pub fn variables(&self) -> Vec<(String, String)> {
        let mut seen = BTreeSet::new();
        let last = self.env.iter().rev().filter(|(name, _)| seen.insert(name));
        let mut variables: Vec<_> = last.cloned().collect();
        variables.reverse();
        variables
    }

    /// The limits, as the daemon's API expects them.
    pub fn limits(&self) -> Limits {
        let bytes = |size: Option<Size>| size.map(|size| size.0);
        let wall_ms = self.timeout.map(millis);
        Limits {
            fuel: self.fuel,
            memory: bytes(self.memory),
            output: bytes(self.output_limit),
            wall_ms,
        }
    }
}

/// Shows how far the daemon has compiled the program. The caller's own request reports a failure.
async fn follow_compiler(activity: &Activity, client: &Client, program: &Program) -> ! {
    while let Ok(all) = client.call(LIST_COMPILING, ()).await {
        if let Some(ours) = all.iter().find(|it| it.program == program.id) {
            activity.show_compiling(Preparing::of(&program.module), ours.percent);
        }
        tokio::time::sleep(PROGRESS_EVERY).await;
    }
    std::future::pending().await
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

fn check_task_count(range: &Range<u64>) -> Result<Range<u64>, Error> {
    let tasks = range.end - range.start;
    let max = u64::from(TASKS_PER_JOB_MAX);
    if tasks > max {
        Err(Error::usage(api::Refusal::TooManyTasks { tasks, max }))
    } else {
        Ok(range.clone())
    }
}

async fn upload(
    client: &Client,
    activity: &Activity,
    sources: &[Source],
    split: Split,
) -> Result<Vec<api::Source>, Error> {
    let mut uploaded = sources::packs::upload(client, activity, sources, split).await?;
    if !sources::names_fit(sources) {
        for source in &mut uploaded {
            sources::shorten(&mut source.name);
            for file in &mut source.files {
                sources::shorten(&mut file.name);
            }
        }
    }
    // Whether standard input is empty is known only after it was read.
    if uploaded.iter().all(|source| source.len == 0) && !sources.iter().any(Source::is_blob) {
        Err(sources::empty())
    } else {
        Ok(uploaded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_for_the_reduce_program_are_split_as_by_a_shell() {
        let split = words(&["--top 10".into(), "'two words'".into()]);
        assert_eq!(split.expect("words"), ["--top", "10", "two words"]);
    }
}
