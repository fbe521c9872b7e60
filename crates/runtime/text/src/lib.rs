//! The one reader for text that users wrote, however their editor saved it.
//!
//! UTF-8 or UTF-16 after a byte order mark, CRLF and bare CR give the same text as the clean file.
//! The reader never guesses an encoding and never cuts a text: it refuses, and says where and what
//! to do. specs/guides/text.md.
//!
//! - [`Format::of`] tells from the first bytes whether a file is compressed or the like.
//! - [`Reader`] cleans a stream in constant memory.
//! - [`read_file`] returns a whole text, up to a stated [`Limit`].
//! - [`Items`] yields the lines that are not blank, each up to a stated [`Limit`].
//! - [`lookalike`] names what a person cannot see in a line that a parser refuses.
//! - [`expand_home`] reads the `~` of a path that no shell has seen.

mod fault;
mod format;
mod items;
mod lookalike;
mod path;
mod reader;
mod whole;

pub use fault::Fault;
pub use format::Format;
pub use items::{Item, Items};
pub use lookalike::lookalike;
pub use path::expand_home;
pub use reader::{Reader, clean};
pub use whole::{Error, Limit, Problem, read_file};
