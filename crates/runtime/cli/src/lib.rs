//! What all commands share, those of the binary and those of services. It names no service.
//!
//! | module | contents |
//! | --- | --- |
//! | `background`, `settings`, `unsealed` | starts a daemon; changes its settings; warns of a weak sandbox |
//! | `grants`, `which_peer` | what other peers are granted, and which one a name means |
//! | `ui` | progress, questions and reports |
//! | `context` | the global flags, resolved, and the [`Commands`](context::Commands) of services |
//! | `finding` | one line of `doctor` |
//! | `args` | arguments that several commands take |
//! | `output`, `system` | standard output and error; files and signals |
//! | `outcome` | exit codes, and the error that ends a command |
//! | `format` | values as people read and type them |

pub mod args;
pub mod background;
pub mod context;
pub mod finding;
pub mod format;
pub mod grants;
pub mod outcome;
pub mod output;
pub mod settings;
pub mod system;
pub mod ui;
pub mod unsealed;
pub mod which_peer;
