//! How a command ends: one of seven exit codes, and at most one line on standard error.

use console::style;
use pocketmesh_api::{ClientError, Code, Failure};
use pocketmesh_home::{EditError, InitError, OpenError, address::AddressError};
use std::fmt;
use std::io;
use std::path::Path;
use std::process::ExitCode;

/// The exit codes. Scripts rely on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// 0: success; a job is complete, and has passed its checks.
    Complete,
    /// 1: the command failed.
    Failed,
    /// 2: the command cannot work as given, and the person has to change something.
    Usage,
    /// 3: only a part of the result is available, or it is not final.
    Partial,
    /// 4: no daemon is running.
    NoDaemon,
    /// 5: a result that was fetched while its job ran has proved wrong.
    Retracted,
    /// 130: Ctrl-C or a signal ended the command.
    Interrupted,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Complete => 0,
            Exit::Failed => 1,
            Exit::Usage => 2,
            Exit::Partial => 3,
            Exit::NoDaemon => 4,
            Exit::Retracted => 5,
            Exit::Interrupted => 130,
        }
        .into()
    }
}

/// How a command ends.
pub type Outcome = Result<Exit, Error>;

/// An error that is reported to the person.
#[derive(Debug)]
pub struct Error {
    pub exit: Exit,
    /// One line. `None` if nobody can read it any more.
    message: Option<String>,
    /// Whether it is the answer of the daemon to a request.
    pub is_of_daemon: bool,
    /// The argument that the command could not find as a name. It may be a verb instead.
    pub unknown_name: Option<String>,
}

impl Error {
    /// The command was tried and failed.
    pub fn failed(message: impl fmt::Display) -> Self {
        Self {
            exit: Exit::Failed,
            message: Some(message.to_string()),
            is_of_daemon: false,
            unknown_name: None,
        }
    }

    /// The command cannot work as given: the person has to change something.
    pub fn usage(message: impl fmt::Display) -> Self {
        Self {
            exit: Exit::Usage,
            message: Some(message.to_string()),
            is_of_daemon: false,
            unknown_name: None,
        }
    }

    /// Ctrl-C or a signal has ended the command. `message` says what became of its work.
    pub fn interrupted(message: impl fmt::Display) -> Self {
        Self {
            exit: Exit::Interrupted,
            message: Some(message.to_string()),
            is_of_daemon: false,
            unknown_name: None,
        }
    }

    /// The daemon has not accepted a new job. If its budget covers no task, the command ends as it
    /// does when a budget runs out later.
    pub fn not_submitted(error: ClientError) -> Self {
        match &error {
            ClientError::Failed(failure) if failure.code == Code::NoResult => Self {
                exit: Exit::Partial,
                ..Self::from(error)
            },
            _ => error.into(),
        }
    }

    /// A file that the person has named cannot be read. `what` is its role, such as "the input".
    pub fn unreadable(what: &str, path: &Path, error: &io::Error) -> Self {
        let why = match error.kind() {
            io::ErrorKind::NotFound => "there is no such file, so check the path".into(),
            io::ErrorKind::IsADirectory => "it is a folder, so name a file in it".into(),
            _ => format!("{error}; check the path and its permissions"),
        };
        Self::usage(format!("cannot read {what} {}: {why}", path.display()))
    }

    /// Adds the place of the mistake, such as `job.toml:7`.
    pub fn at(self, place: &str) -> Self {
        Self {
            message: self.message.map(|message| format!("{place}: {message}")),
            ..self
        }
    }

    /// Adds what the person can do now.
    pub fn advise(self, advice: impl fmt::Display) -> Self {
        Self {
            message: self.message.map(|message| format!("{message}; {advice}")),
            ..self
        }
    }

    /// Records that the command has not found `name`. It must not have changed anything yet.
    pub fn with_unknown_name(self, name: &str) -> Self {
        Self {
            unknown_name: Some(name.into()),
            ..self
        }
    }

    /// Lets the advice to run `command` begin with `program`, which names the data folder. The
    /// daemon and the libraries do not know how the person has called us.
    pub fn aim_advice(self, program: &str, command: &str) -> Self {
        let plain = format!("`pocketmesh {command} ");
        let aimed = format!("`{program} {command} ");
        Self {
            message: self.message.map(|message| message.replace(&plain, &aimed)),
            ..self
        }
    }

    /// Writing to standard output failed. A closed pipe is no error: the reader has seen enough.
    pub fn output(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self {
                exit: Exit::Complete,
                message: None,
                is_of_daemon: false,
                unknown_name: None,
            },
            _ => Self::failed(format!("cannot write to standard output: {error}")),
        }
    }

    /// Prints the message on standard error, always as one line, and returns the exit code.
    pub fn report(self) -> ExitCode {
        if let Some(message) = self.message {
            use io::Write;
            let label = match self.exit {
                Exit::Interrupted => style("interrupted:").yellow(),
                _ => style("error:").red(),
            };
            let message =
                crate::format::terminal::one_line(&crate::format::names::put_in(&message));
            let line = format!("{} {message}", label.bold().for_stderr());
            let folded = crate::format::fold::for_stream(io::stderr(), &line);
            // Standard error may be closed too.
            let _ = writeln!(io::stderr(), "{folded}");
        }
        self.exit.into()
    }

    /// The message.
    pub fn message(&self) -> &str {
        self.message.as_deref().unwrap_or_default()
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        let exit = match &error {
            ClientError::NoDaemon(_) | ClientError::NotOurs(_) => Exit::NoDaemon,
            ClientError::Failed(Failure { code, .. }) if code.is_bad_input() => Exit::Usage,
            _ => Exit::Failed,
        };
        Self {
            exit,
            message: Some(error.to_string()),
            is_of_daemon: matches!(error, ClientError::Failed(_)),
            unknown_name: None,
        }
    }
}

impl From<clap::Error> for Error {
    fn from(error: clap::Error) -> Self {
        Self::usage(error)
    }
}

impl From<OpenError> for Error {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Io(..) => Self::failed(error),
            _ => Self::usage(error),
        }
    }
}

impl From<InitError> for Error {
    fn from(error: InitError) -> Self {
        match error {
            InitError::Io(..) | InitError::Key(_) | InitError::Lock(_) => Self::failed(error),
            _ => Self::usage(error),
        }
    }
}

impl From<EditError> for Error {
    fn from(error: EditError) -> Self {
        match error {
            EditError::Io(..) => Self::failed(error),
            EditError::Open(error) => error.into(),
            _ => Self::usage(error),
        }
    }
}

impl From<AddressError> for Error {
    fn from(error: AddressError) -> Self {
        Self::usage(error)
    }
}
