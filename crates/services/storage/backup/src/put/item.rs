//! One file of a run, and the source in which it lies.

use crate::{
    attributes::Extended,
    contents::Stat,
    paths::{self, Kind},
};
use std::path::{Path, PathBuf};

/// A file, link or folder. There may be millions.
pub struct Item {
    /// Its path in the storage.
    pub path: Box<str>,
    /// From before its bytes were read.
    pub stat: Stat,
    pub state: State,
    /// Whether this run has sent it.
    pub is_sent: bool,
    pub extended: Option<Box<Extended>>,
    /// Whether it has extended attributes that do not fit.
    pub lacks_attributes: bool,
    /// Whether its bytes may change at any time while `stat` stays the same.
    pub hides_writes: bool,
}

pub enum State {
    New,
    /// The storage has another version, of this length.
    Changed(u64),
    /// The storage has it as it is, with this ETag.
    Stored(Box<str>),
    /// With the reason.
    Unread(Box<str>),
    /// It has vanished since the walk.
    Gone,
}

impl Item {
    pub fn new(path: String, stat: Stat) -> Self {
        Self {
            path: path.into(),
            stat,
            state: State::New,
            is_sent: false,
            extended: None,
            lacks_attributes: false,
            hides_writes: false,
        }
    }

    pub fn is_unsent(&self) -> bool {
        matches!(self.state, State::New | State::Changed(_))
    }

    pub fn is_stored_file(&self) -> bool {
        matches!(self.state, State::Stored(_)) && paths::is_file(&self.path)
    }

    pub fn is_link(&self) -> bool {
        self.stat.kind() == Some(Kind::Link)
    }

    pub fn problem(&self) -> Option<&str> {
        match &self.state {
            State::Unread(why) => Some(why),
            _ => None,
        }
    }

    pub fn fail(&mut self, why: impl ToString) {
        self.state = State::Unread(why.to_string().into());
    }
}

/// A source, and its path in the storage.
#[derive(Clone)]
pub struct Root {
    /// It has no links in its path.
    pub place: PathBuf,
    pub top: String,
}

impl Root {
    /// Where the item with a stored path is.
    pub fn place_of(&self, path: &str) -> PathBuf {
        match &path[self.top.len()..] {
            "" => self.place.clone(),
            suffix if self.is_file() => paths::with_suffix(&self.place, suffix),
            inside => self.place.join(paths::unescaped(inside)),
        }
    }

    pub fn path_of(&self, place: &Path, is_folder: bool) -> String {
        let inside = place.trim_prefix(&self.place);
        let path = [&*self.top, &paths::stored(inside.as_os_str())].concat();
        if is_folder {
            paths::folder(&path)
        } else {
            path
        }
    }

    pub fn is_file(&self) -> bool {
        !self.top.is_empty() && paths::is_file(&self.top)
    }
}
