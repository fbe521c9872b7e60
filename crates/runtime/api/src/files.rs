//! Files in requests and answers. A file is named here; its bytes are a blob.

use pocketmesh_types::{BlobId, Lookups};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A file that every task of a job finds under `/in`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InputFile {
    /// The path relative to `/in`: names joined by `/`.
    pub path: String,
    pub blob: BlobId,
    pub len: u64,
}

/// A file that a task left under `/out`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutputFile {
    /// The path relative to `/out`: names joined by `/`.
    pub path: String,
    pub blob: BlobId,
    pub len: u64,
    /// The permissions that a native task has given it, unless they are the usual ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<u32>,
    /// When a native task last wrote it, in nanoseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified_ns: Option<u64>,
    /// Whether a native task has added it to a sent working folder, to which it returns if its path
    /// is free. Never true for a hidden file or for code.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_added: bool,
}

/// A symbolic link that a native task left. Its target may lead anywhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutputLink {
    pub path: String,
    pub target: String,
}

/// What a native task found at a path that it then removed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Seen {
    Folder,
    /// A symbolic link with this target.
    Link(String),
    /// A file with these bytes.
    Content {
        blob: BlobId,
        len: u64,
    },
    /// A file of this length, last written so many nanoseconds after 1970.
    Stamp {
        len: u64,
        modified_ns: u64,
    },
}

/// The files that one task left under `/out`: one line of a job's file list. A native task with
/// many thousands of files has several lines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskFiles {
    /// The value of `{index}` in the task's arguments.
    pub index: u64,
    /// Sorted by path.
    pub files: Vec<OutputFile>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<OutputLink>,
    /// The paths of empty folders.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<String>,
    /// Those of them that a native task has added to a sent working folder, to which they return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added_folders: Vec<String>,
    /// The paths that a native task has removed. Remove one only if it lies in a returned path, and
    /// is still as the task saw it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub removed: BTreeMap<String, Seen>,
    /// The permissions that a native task has set for returned and added files and folders. No umask
    /// applies to them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub modes: BTreeMap<String, u32>,
    /// If the task has succeeded: the paths that its job wants back below the working folder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub returned: Vec<String>,
    /// What a sandboxed task has looked for in its working folder. If its owner has one of these
    /// paths, a local run may give another result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lookups: Option<Lookups>,
}

/// Where the owner has a job's program, or one of its files. No other peer learns this.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Origin {
    /// The path relative to `/in`. Empty for the program, `.` for the working folder, `/out` for the
    /// folder of the result, and `/rows` for the table of rows.
    pub place: String,
    /// The absolute path on the owner's device.
    pub path: String,
    /// What the file held when the job was submitted.
    pub blob: BlobId,
    /// The inode number of the working folder. If the daemon finds the same one at `path`, it fails
    /// each task that misses a file there. Otherwise it removes the number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inode: Option<u64>,
}

impl Origin {
    /// The place of the folder from which a job was submitted. It has no blob.
    pub const WORKING_FOLDER: &str = ".";
    /// The place of the folder to which the result goes. It has no blob.
    pub const RESULT_FOLDER: &str = "/out";
    /// The place of the table whose rows are the tasks' inputs.
    pub const ROWS: &str = "/rows";

    /// The one with this place.
    pub fn find<'a>(origins: &'a [Self], place: &str) -> Option<&'a Self> {
        origins.iter().find(|origin| origin.place == place)
    }

    /// Whether it is that of a file under `/in`.
    pub fn is_input_file(&self) -> bool {
        !matches!(
            &*self.place,
            "" | Self::WORKING_FOLDER | Self::RESULT_FOLDER | Self::ROWS
        )
    }
}
