//! Jobs: one program, many independent tasks, and the terms on which they run.

use crate::{
    BlobId, Bytes, Credits, Exit, Fuel, Native, Output, PerGib, Placeholder, Price, ProfileId,
    Tariff, UnixTime, WorkingFolder, limits,
    native::InvalidNative,
    parts,
    placeholder::{self, Row},
    tree,
    working_folder::{self, InvalidFolder},
};
use alloc::{boxed::Box, format, string::String, string::ToString, vec::Vec};
use core::time::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The position of a task in its job, from 0.
pub type TaskIndex = u32;

/// The description of a job, signed by its requester.
///
/// The id of a job is the hash of the signed bytes, so it covers the program, every input and all
/// terms. [`check`](Self::check) enforces the limits of every field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobSpec {
    /// A WASI preview 1 command. All zeros in a native job.
    pub program: BlobId,
    /// The program's size in bytes.
    pub program_len: u64,
    /// If set, `args` is a full command line, which runs outside the sandbox. See
    /// specs/protocol/native.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native: Option<Box<Native>>,
    /// If set, sandboxed tasks also find `files` in the folder where they start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<Box<WorkingFolder>>,
    /// The checking program, which auditors run instead of the program.
    /// specs/protocol/verification.md §11.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Output>,
    /// A display name, with no other effect.
    pub name: String,
    /// The arguments after the program's name, with [placeholders](crate::placeholder). `{index}`
    /// becomes `first_index` + the task's position, and `{input}` the path of the task's input, if
    /// it has one.
    pub args: Vec<String>,
    /// Environment variables, in the order that the program sees them.
    pub env: Vec<(String, String)>,
    /// The [`Tree`](crate::Tree) of files that every task finds under `/in`. Empty if there are
    /// none.
    pub files: Output,
    /// The [table](crate::parts) of the tasks' inputs. Empty if they have none.
    #[serde(default, skip_serializing_if = "Output::is_empty")]
    pub inputs: Output,
    /// If not empty, each task also finds its input under `/in` by this name.
    pub input_name: String,
    pub tasks: TaskIndex,
    /// The value of `{index}` in task 0.
    pub first_index: u64,
    /// Whether the job's only task streams its standard output while running.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub stream: bool,
    /// The exit codes that count as success. If empty, only 0 does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ok_codes: Vec<i32>,
    pub limits: TaskLimits,
    pub policy: Policy,
    /// The highest price for fuel that a worker can get.
    pub max_price: Price,
    /// The price for each GiB that a task transfers.
    #[serde(default, skip_serializing_if = "PerGib::is_zero")]
    pub per_gib: PerGib,
    /// The maximum total cost of the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Credits>,
    /// Only outcomes of this execution profile are compared.
    pub profile: ProfileId,
    /// The job's creation time. In each task, the program's clock starts at this time.
    pub epoch: UnixTime,
    /// Distinguishes jobs that are equal in everything else.
    pub nonce: [u8; 16],
}

/// The limits of one task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskLimits {
    /// The fuel limit. A task that runs out of fuel still has an outcome.
    pub fuel: Fuel,
    /// In bytes: linear memory, tables, the files under `/in` and all files that the task writes.
    pub memory: u64,
    /// In bytes: standard output, standard error and the files under `/out` together.
    pub output: u64,
    /// Processor time in milliseconds. This limit only protects the device, and never decides an
    /// outcome.
    pub wall_ms: u64,
}

impl Default for TaskLimits {
    fn default() -> Self {
        Self {
            fuel: Fuel(limits::DEFAULT_TASK_FUEL),
            memory: limits::DEFAULT_TASK_MEMORY_BYTES,
            output: limits::DEFAULT_TASK_OUTPUT_BYTES,
            wall_ms: limits::DEFAULT_TASK_WALL_MS,
        }
    }
}

/// How results are checked. specs/protocol/verification.md §1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Policy {
    /// This many unrelated peers run every task. With two or more, they commit to their results
    /// before any result is revealed.
    Replicas(u8),
    /// Results are audited after delivery, as often as the target requires.
    Audited(Target),
}

/// What audits must achieve. specs/protocol/verification.md §4.
///
/// A request may leave values out, which then have their defaults. A message has all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Target {
    /// The largest expected share of wrong results among the accepted ones, in parts per billion:
    /// one minus the confidence.
    pub error_ppb: u32,
    /// The assumed share of saboteurs among the workers, in parts per million.
    pub saboteurs_ppm: u32,
    pub by: Auditors,
}

/// Who runs the audited tasks again.
///
/// Text formats such as JSON and TOML contain the [`name`](Self::name). Messages contain the name
/// of the variant, as for all other enums.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self")]
#[schemars(rename = "Auditors", rename_all = "snake_case")]
pub enum Auditors {
    /// The requester.
    Own,
    /// Other workers of the job. They cannot distinguish an audit from any other task.
    Mesh,
    /// Other workers if there are enough of them, otherwise the requester.
    #[default]
    Auto,
}

impl Auditors {
    /// The name that people and scripts use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Own => "own",
            Self::Mesh => "mesh",
            Self::Auto => "auto",
        }
    }

    /// The auditors with this name.
    pub fn of_name(name: &str) -> Option<Self> {
        [Self::Own, Self::Mesh, Self::Auto]
            .into_iter()
            .find(|by| by.name() == name)
    }
}

impl Serialize for Auditors {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_str(self.name())
        } else {
            Self::serialize(self, serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Auditors {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return Self::deserialize(deserializer);
        }
        let name = String::deserialize(deserializer)?;
        Self::of_name(&name)
            .ok_or_else(|| de::Error::unknown_variant(&name, &["own", "mesh", "auto"]))
    }
}

/// The size of an audited job, which decides how its results are audited.
/// specs/protocol/verification.md §4.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Regime {
    /// Not known until the first auction has selected workers.
    #[default]
    Unknown,
    /// The requester can run the whole job, and confirms every result with a local run.
    Small,
    /// One worker per task. Workers check each other, with one error tolerance for the whole job.
    Middle,
    /// One worker per task, and as many audits as the target needs.
    Big,
}

impl Default for Target {
    fn default() -> Self {
        Self {
            error_ppb: 1_000_000,
            saboteurs_ppm: 200_000,
            by: Auditors::Auto,
        }
    }
}

impl Target {
    /// Whether audits can achieve this target.
    fn is_supported(&self) -> bool {
        (1..=limits::ERROR_PPB_MAX).contains(&self.error_ppb)
            && self.saboteurs_ppm <= limits::SABOTEURS_PPM_MAX
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self::Audited(Target::default())
    }
}

impl Policy {
    /// The number of seats that each task has at first.
    pub fn seats(self) -> u8 {
        match self {
            Self::Replicas(count) => count,
            Self::Audited(_) => 1,
        }
    }

    /// The target of the audits, if the job is audited.
    pub fn target(self) -> Option<Target> {
        match self {
            Self::Replicas(_) => None,
            Self::Audited(target) => Some(target),
        }
    }
}

/// Why a job was refused before anything was done for it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error("the job has no tasks")]
    NoTasks,
    #[error("the job has {0} tasks; a job has at most {max}", max = limits::TASKS_PER_JOB_MAX)]
    TooManyTasks(TaskIndex),
    #[error("the job has {0} tasks; only a job with one task can stream its output")]
    Stream(TaskIndex),
    #[error("replicas must be between 1 and {max}", max = limits::REPLICAS_MAX)]
    Replicas,
    /// The target error is zero or too large, or there are too many saboteurs.
    #[error(
        "the confidence must be below 1 and at least {least}, and saboteurs at most {most} %",
        least = 1.0 - f64::from(limits::ERROR_PPB_MAX) / 1e9,
        most = limits::SABOTEURS_PPM_MAX / 10_000
    )]
    Target,
    #[error("the program has {0} bytes; it needs 1 to {max}", max = limits::PROGRAM_BYTES_MAX)]
    Program(u64),
    #[error(
"a checking program needs a job with audits, not replicas, and with at most {max} tasks",
max = limits::TASKS_PER_JOB_MAX / 2
)]
    Check,
    #[error(
        "the list of input files has {0} bytes; at most {max} are allowed",
        max = limits::TREE_BYTES_MAX
    )]
    Files(u64),
    /// The length of the table does not match the number of tasks.
    #[error("a table of inputs with {0} bytes does not fit a job with {1} tasks")]
    Inputs(u64, TaskIndex),
    #[error("`{0}` is not a valid file name")]
    InputName(String),
    #[error(
        "{0} exit codes count as success; at most {max} are allowed",
        max = limits::OK_CODES_MAX
    )]
    OkCodes(usize),
    #[error(
        "name, arguments and environment take {0} bytes; at most {max} are allowed: put the rest \
         into a file for /in",
        max = limits::JOB_TEXT_BYTES_MAX
    )]
    Text(usize),
    #[error(
        "{} nano-credits are paid for a GiB; at most {max} are allowed",
        .0.0,
        max = limits::PER_GIB_MAX
    )]
    PerGib(PerGib),
    #[error("the {0} limit is out of range: {1} allows {2} to {3}")]
    Limit(&'static str, &'static str, u64, u64),
    #[error(transparent)]
    Native(#[from] InvalidNative),
    #[error(transparent)]
    Folder(#[from] InvalidFolder),
    #[error(
        "there is no `{{{0}}}`: write `{{input.name}}`, `{{input.stem}}` or `{{input.path}}`, or \
         `{{ {0} }}` if the braces belong to a script"
    )]
    UnknownName(String),
}

/// Whether a task that ended like this has succeeded, in a job with these [`JobSpec::ok_codes`].
pub fn is_success(exit: Exit, ok_codes: &[i32]) -> bool {
    match exit {
        Exit::Code(code) if ok_codes.is_empty() => code == 0,
        Exit::Code(code) => ok_codes.contains(&code),
        Exit::Trap | Exit::OutOfFuel | Exit::OutputLimit => false,
    }
}

/// Fails if one of the arguments and paths of a new job has a misspelt `{input.…}`.
pub fn check_names<'a>(mut texts: impl Iterator<Item = &'a String>) -> Result<(), Invalid> {
    let unknown = texts.find_map(|text| placeholder::unknown_name(text));
    unknown.map_or(Ok(()), |word| Err(Invalid::UnknownName(word.into())))
}

/// Fails if arguments and variables, with `names_len` bytes of names, do not fit into a job.
pub fn check_text(
    names_len: usize,
    args: &[String],
    env: &[(String, String)],
) -> Result<(), Invalid> {
    let variables = env.iter().map(|(key, value)| key.len() + value.len());
    let lens = args.iter().map(String::len).chain(variables);
    // Each argument and variable counts 8 bytes more, so that many empty ones are not free.
    let text = names_len + lens.map(|len| len + 8).sum::<usize>();
    if text > limits::JOB_TEXT_BYTES_MAX {
        return Err(Invalid::Text(text));
    }
    Ok(())
}

impl TaskLimits {
    /// Fails if a limit is out of range.
    pub fn check(&self) -> Result<(), Invalid> {
        let ranges = [
            ("fuel", self.fuel.0, 1, limits::TASK_FUEL_MAX),
            (
                "memory",
                self.memory,
                limits::WASM_PAGE_BYTES,
                limits::TASK_MEMORY_BYTES_MAX,
            ),
            ("output", self.output, 0, limits::TASK_OUTPUT_BYTES_MAX),
            ("timeout", self.wall_ms, 1, limits::TASK_WALL_MS_MAX),
        ];
        for (name, value, low, high) in ranges {
            if !(low..=high).contains(&value) {
                return Err(Invalid::Limit(name, "a task", low, high));
            }
        }
        Ok(())
    }
}

impl JobSpec {
    /// The rates of the job at this price for fuel.
    pub fn tariff(&self, price: Price) -> Tariff {
        Tariff {
            price,
            per_gib: self.per_gib,
        }
    }

    /// Checks every limit that does not depend on the requester.
    pub fn check(&self) -> Result<(), Invalid> {
        match self.tasks {
            0 => return Err(Invalid::NoTasks),
            n if n > limits::TASKS_PER_JOB_MAX => return Err(Invalid::TooManyTasks(n)),
            n @ 2.. if self.stream => return Err(Invalid::Stream(n)),
            _ => {}
        }
        if !(1..=limits::REPLICAS_MAX).contains(&self.policy.seats()) {
            return Err(Invalid::Replicas);
        }
        if self
            .policy
            .target()
            .is_some_and(|target| !target.is_supported())
        {
            return Err(Invalid::Target);
        }
        for program in self.programs() {
            if !(1..=limits::PROGRAM_BYTES_MAX).contains(&program.len) {
                return Err(Invalid::Program(program.len));
            }
        }
        // Checks have task numbers too, and receipts must be able to name them.
        let has_room = self.tasks <= limits::TASKS_PER_JOB_MAX / 2;
        if self.check.is_some() && !(has_room && self.policy.target().is_some()) {
            return Err(Invalid::Check);
        }
        if self.files.len > limits::TREE_BYTES_MAX {
            return Err(Invalid::Files(self.files.len));
        }
        if self.has_inputs() && !parts::is_table_len(self.inputs.len, self.tasks) {
            return Err(Invalid::Inputs(self.inputs.len, self.tasks));
        }
        if !self.input_name.is_empty() && !tree::is_name(&self.input_name) {
            return Err(Invalid::InputName(self.input_name.clone()));
        }
        if self.ok_codes.len() > limits::OK_CODES_MAX {
            return Err(Invalid::OkCodes(self.ok_codes.len()));
        }
        if self.per_gib.0 > limits::PER_GIB_MAX {
            return Err(Invalid::PerGib(self.per_gib));
        }
        check_text(
            self.name.len() + self.input_name.len(),
            &self.args,
            &self.env,
        )?;
        if let Some(folder) = &self.folder {
            folder.check(self)?;
        }
        let Some(native) = &self.native else {
            return self.limits.check();
        };
        native.check(self)?;
        Native::check_limits(self.limits)
    }

    /// Whether the tasks are commands, which run outside the sandbox.
    pub fn is_native(&self) -> bool {
        self.native.is_some()
    }

    /// Whether each task's input is a row of a table.
    pub fn has_rows(&self) -> bool {
        self.native.as_ref().is_some_and(|native| native.rows)
            || self.folder.as_ref().is_some_and(|folder| folder.rows)
    }

    /// The paths that its tasks return, with their placeholders.
    pub fn returns(&self) -> &[String] {
        match (&self.native, &self.folder) {
            (Some(native), _) => &native.returns,
            (None, Some(folder)) => &folder.returns,
            (None, None) => &[],
        }
    }

    /// The same for the task with this row, in their plain form.
    pub fn returns_of(&self, row: &Row) -> Result<Vec<String>, Invalid> {
        Ok(match &self.native {
            Some(native) => native.returns_of(row)?,
            None => working_folder::returns_of(self.returns(), row)?,
        })
    }

    /// All paths of its owner that the job names, with their placeholders.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        let sent = self.native.iter().flat_map(|native| &native.sent);
        sent.flat_map(|sent| &sent.paths).chain(self.returns())
    }

    /// Whether what its tasks save reaches their next runs.
    pub fn has_checkpoints(&self) -> bool {
        self.native.as_ref().is_some_and(|it| it.checkpoints)
    }

    /// The most bytes in the files that a task returns, and in a checkpoint. Only the disks bound
    /// those of a native task, unless its owner has lowered the limit on output.
    pub fn files_bytes_max(&self) -> u64 {
        if self.is_native() && self.limits.output == limits::TASK_OUTPUT_BYTES_MAX {
            u64::MAX
        } else {
            self.limits.output
        }
    }

    /// The terms on which a reduce program runs: always in the sandbox, and within its time limit.
    pub fn for_reduction(&self) -> Self {
        let mut job = self.clone();
        if job.native.take().is_some() {
            // Without a folder, nobody would learn what the reduce program has missed.
            job.folder = Some(Box::default());
        }
        if let Some(folder) = &mut job.folder {
            folder.rows = false;
            folder.returns.clear();
        }
        job.limits.wall_ms = job.limits.wall_ms.min(limits::TASK_WALL_MS_MAX);
        job
    }

    /// The program, and the checking program if there is one. A native job has none.
    pub fn programs(&self) -> impl Iterator<Item = Output> + use<> {
        let program = Output {
            id: self.program,
            len: self.program_len,
        };
        let program = (!self.is_native()).then_some(program);
        program.into_iter().chain(self.check)
    }

    /// The length of these programs together, in bytes.
    pub fn programs_len(&self) -> u64 {
        self.programs()
            .map(|program| program.len)
            .fold(0, u64::saturating_add)
    }

    /// The number of the check of a task. `None` without a checking program.
    ///
    /// A check is a task of its own, numbered behind those of the job. So it is assigned, claimed,
    /// paid and refuted like any other, and no claim about it can pass for one about the program.
    pub fn check_of(&self, task: TaskIndex) -> Option<TaskIndex> {
        self.check.and(self.tasks.checked_add(task))
    }

    /// The task that the check with this number is about. `None` if it is not that of a check.
    pub fn checked_by(&self, number: TaskIndex) -> Option<TaskIndex> {
        let task = self.check.and(number.checked_sub(self.tasks))?;
        (task < self.tasks).then_some(task)
    }

    /// Whether a task or a check has this number.
    pub fn has_task(&self, number: TaskIndex) -> bool {
        number < self.tasks || self.checked_by(number).is_some()
    }

    /// The program that runs for a task or a check.
    pub fn program_of(&self, number: TaskIndex) -> BlobId {
        let check = self.checked_by(number).and(self.check);
        check.map_or(self.program, |check| check.id)
    }

    /// Whether the tasks have inputs.
    pub fn has_inputs(&self) -> bool {
        !self.inputs.is_empty()
    }

    /// The value of `{index}` in a task and in its check: the number by which its owner knows it.
    pub fn index_of(&self, task: TaskIndex) -> u64 {
        let task = self.checked_by(task).unwrap_or(task);
        self.first_index.saturating_add(u64::from(task))
    }

    /// The task whose `{index}` has this value, if the job has one.
    pub fn task_with(&self, index: u64) -> Option<TaskIndex> {
        let task = TaskIndex::try_from(index.checked_sub(self.first_index)?).ok()?;
        (task < self.tasks).then_some(task)
    }

    /// Whether a task that ended like this has succeeded.
    pub fn is_success(&self, exit: Exit) -> bool {
        is_success(exit, &self.ok_codes)
    }

    /// The arguments of one task, with its [placeholders](crate::placeholder) filled in.
    pub fn args_of(&self, task: TaskIndex) -> Vec<String> {
        let index = self.index_of(task).to_string();
        let input = if self.input_name.is_empty() {
            // The task's input has no path, so the text stays as it is.
            "{input}".to_string()
        } else if self.is_native() {
            self.input_name.clone()
        } else {
            format!("/in/{}", self.input_name)
        };
        let value_of = |placeholder| match placeholder {
            Placeholder::Index => index.as_str(),
            Placeholder::Input => input.as_str(),
        };
        let args = self.args.iter().map(|arg| placeholder::fill(arg, value_of));
        if self.profile.has_input_names() && !self.profile.has_input_stems() {
            // The pass that fills in the names knows no profile.
            return args.map(|arg| placeholder::escape_stem(&arg)).collect();
        }
        args.collect()
    }

    /// The time limit of a task.
    pub fn wall(&self) -> Duration {
        Duration::from_millis(self.limits.wall_ms)
    }
}

/// The standard input of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskInput {
    /// No input. The task learns its index from its arguments.
    #[default]
    None,
    /// A few bytes that travel in the message.
    Inline(Bytes),
    /// The id and length of a blob that the worker fetches.
    Blob(BlobId, u64),
}

impl TaskInput {
    /// The length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Self::None => 0,
            Self::Inline(bytes) => bytes.len() as u64,
            Self::Blob(_, len) => *len,
        }
    }

    /// Whether the input is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The id of the input, or `None` if there is none.
    pub fn id(&self) -> Option<BlobId> {
        match self {
            Self::None => None,
            Self::Inline(bytes) => Some(BlobId::of(bytes)),
            Self::Blob(blob, _) => Some(*blob),
        }
    }
}
