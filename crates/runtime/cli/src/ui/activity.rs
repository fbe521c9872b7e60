//! Says what a command is doing while a person waits. A log gets only the slow steps.

use crate::{context::Context, ui::progress_log::ProgressLog};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use pocketmesh_api::Builtin;
use pocketmesh_home::Size;
use pocketmesh_local::{Module, Step};
use std::borrow::Cow;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, interval_at};

/// Smaller uploads finish before anybody could read a bar.
const BAR_FROM_BYTES: u64 = 64 << 20;
/// How often the spinner moves.
const TICK: Duration = Duration::from_millis(100);
/// A slow step is logged after this time, and then at that interval.
const LOG_AFTER: Duration = Duration::from_millis(200);
const LOG_EVERY: Duration = Duration::from_secs(5);

/// A line on standard error that names the current step. Dropping this removes it, which must
/// happen before anything else is printed.
pub struct Activity {
    line: ProgressBar,
    /// Whether standard error is a file or a pipe, in which a line cannot be replaced.
    is_logged: bool,
    /// Whether the current step stays out of a log, however long it takes.
    is_muted: AtomicBool,
    is_counted: AtomicBool,
}

/// A program that is being made ready to run.
#[derive(Clone, Copy)]
pub enum Preparing {
    Runtime(Builtin),
    /// Any other, of this many bytes.
    Program(u64),
}

impl Preparing {
    pub fn of(module: &Module) -> Self {
        match *module {
            Module::Builtin(runtime @ Builtin::Python(_)) => Self::Runtime(runtime),
            _ => Self::Program(module.size()),
        }
    }
}

impl Activity {
    /// `inputs` are those of the command line. Nothing is shown while a person types one of them.
    pub fn new(context: &Context, inputs: &[PathBuf]) -> Self {
        let is_typed =
            inputs.iter().any(|input| input == Path::new("-")) && io::stdin().is_terminal();
        if context.quiet || is_typed || !io::stderr().is_terminal() {
            return Self {
                line: ProgressBar::with_draw_target(None, ProgressDrawTarget::hidden()),
                is_logged: !context.quiet && !io::stderr().is_terminal(),
                is_counted: false.into(),
                is_muted: false.into(),
            };
        }
        let line = ProgressBar::new_spinner();
        line.enable_steady_tick(TICK);
        Self {
            line,
            is_logged: false,
            is_counted: false.into(),
            is_muted: false.into(),
        }
    }

    /// Shows the next step.
    pub fn show(&self, step: impl Into<Cow<'static, str>>) {
        self.show_as(ProgressStyle::default_spinner(), step);
    }

    fn show_as(&self, style: ProgressStyle, step: impl Into<Cow<'static, str>>) {
        self.line.set_style(style);
        self.line.set_message(step);
        self.is_muted.store(false, Relaxed);
        self.is_counted.store(false, Relaxed);
    }

    /// Shows the next step on a terminal only.
    pub fn show_unlogged(&self, step: &'static str) {
        self.is_muted.store(true, Relaxed);
        self.line.set_style(ProgressStyle::default_spinner());
        self.line.set_message(step);
    }

    /// Shows that a program is being checked, for which a runtime may have to be unpacked.
    pub fn show_checking(&self, program: Preparing) {
        match program {
            Preparing::Runtime(runtime) => self.show(format!("loading {}", runtime.name())),
            Preparing::Program(_) => self.show_unlogged("checking the program"),
        }
    }

    /// Shows that a program is being compiled, how far that is, and for how long.
    pub fn show_compiling(&self, program: Preparing, percent: u8) {
        let step = match program {
            Preparing::Runtime(runtime) => {
                format!("preparing {}, once for this device", runtime.name())
            }
            Preparing::Program(len) => format!("compiling the program ({})", Size(len)),
        };
        // A log gets a line for each change.
        let grain = if self.is_logged { 10 } else { 1 };
        let step = match percent / grain * grain {
            0 => step,
            percent => format!("{step}: {percent} %"),
        };
        let timed = ProgressStyle::with_template("{spinner} {msg} ({elapsed})");
        self.show_as(
            timed.unwrap_or_else(|_| ProgressStyle::default_spinner()),
            step,
        );
    }

    /// Shows a step of a task that runs without a daemon.
    pub fn show_local(&self, program: Preparing, step: Step) {
        match step {
            Step::Check => self.show_checking(program),
            Step::Compile { percent } => self.show_compiling(program, percent),
            Step::Run => self.show_unlogged("running"),
        }
    }

    /// Waits for the current step, which may take minutes, and logs that it is still under way.
    pub async fn wait_for<T>(&self, step: impl Future<Output = T>) -> T {
        let mut step = std::pin::pin!(step);
        let mut log = ProgressLog::default();
        let mut ticks = interval_at(Instant::now() + LOG_AFTER, LOG_EVERY);
        loop {
            tokio::select! {
                done = &mut step => return done,
                _ = ticks.tick(), if self.is_logged => {
                    if !self.is_muted.load(Relaxed) {
                        log.note(self.log_line());
                    }
                }
            }
        }
    }

    /// Shows an upload of `bytes` bytes. Standard input, whose length is unknown, does not count.
    pub fn show_upload(&self, bytes: u64) {
        self.show("uploading the input");
        if bytes < BAR_FROM_BYTES {
            return;
        }
        self.line.set_length(bytes);
        // A template that does not parse is a bug, but no reason to stop an upload.
        if let Ok(style) = ProgressStyle::with_template(
            "  {wide_bar:.cyan/blue} {bytes} of {total_bytes} uploaded, {eta} left",
        ) {
            self.line.set_style(style.progress_chars("━╸─"));
        }
    }

    /// Shows a step that moves `bytes` bytes. A log gets the count too.
    pub fn show_transfer(&self, step: &'static str, bytes: u64) {
        self.show(step);
        self.line.set_length(bytes);
        self.is_counted.store(true, Relaxed);
        let template = "{msg} {wide_bar:.cyan/blue} {bytes} of {total_bytes}, {eta} left";
        if let Ok(style) = ProgressStyle::with_template(template) {
            self.line.set_style(style.progress_chars("━╸─"));
        }
    }

    fn log_line(&self) -> String {
        let step = self.line.message();
        match self.line.length().filter(|_| self.is_counted.load(Relaxed)) {
            Some(all) => format!("{step}: {} of {}", Size(self.line.position()), Size(all)),
            None => step,
        }
    }

    /// The bar that counts the bytes.
    pub fn bytes(&self) -> &ProgressBar {
        &self.line
    }

    /// Counts bytes that need no upload, because the same content was uploaded before.
    pub fn skip(&self, bytes: u64) {
        self.line.inc(bytes);
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        self.line.finish_and_clear();
    }
}
