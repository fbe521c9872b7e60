//! Files and folders that every task finds under `/in`. All of them are found and checked before
//! anything is uploaded.

mod file;
mod hidden;
mod upload;
mod walk;

pub use file::InputFile;
pub use hidden::HiddenNames;
use pocketmesh_cli::outcome::Error;
use pocketmesh_home::Size;
use pocketmesh_types::Output;
use pocketmesh_types::tree::{self, Tree};
pub use upload::hash;
pub use walk::Placement;

/// All files for `/in`, sorted by place.
#[derive(Debug, Default)]
pub struct InputFiles(Vec<InputFile>);

impl InputFiles {
    /// Finds and checks all files.
    pub fn find(placements: &[Placement]) -> Result<Self, Error> {
        let mut files = Vec::new();
        for placement in placements {
            walk::walk(placement, &mut files)?;
        }
        files.sort_unstable_by(|a, b| a.place.cmp(&b.place));
        check_places(&files)?;
        Ok(Self(files))
    }

    /// The same for placements of which one may include another.
    pub fn find_overlapping(placements: &[Placement]) -> Result<Self, Error> {
        let mut files = Vec::new();
        for placement in placements {
            walk::walk(placement, &mut files)?;
        }
        let mut found = Self::default();
        found.add(&files)?;
        Ok(found)
    }

    /// Adds files, of which some may be here already.
    pub fn add(&mut self, files: &[InputFile]) -> Result<(), Error> {
        self.0.extend_from_slice(files);
        self.0.sort_by(|a, b| a.place.cmp(&b.place));
        self.0.dedup_by(|a, b| {
            a.place == b.place && a.path.canonicalize().ok() == b.path.canonicalize().ok()
        });
        if let Some([a, b]) = self.0.array_windows().find(|[a, b]| a.place == b.place) {
            return Err(Error::usage(format!(
                "both {} and {} would become /in/{}: rename one of them",
                a.path.display(),
                b.path.display(),
                a.place
            )));
        }
        check_places(&self.0)
    }

    /// Fails if the files take up all of the `memory` bytes that a task may use.
    pub fn check_memory(&self, memory: u64) -> Result<(), Error> {
        let bytes = self.bytes();
        if self.0.is_empty() || bytes < memory {
            return Ok(());
        }
        let bytes = Size(bytes);
        let memory = Size(memory);
        Err(Error::usage(format!(
            "the files under /in take {bytes} together, but a task may use {memory} in all: raise \
             the limit with --memory"
        )))
    }

    /// Fails if a file or folder already occupies `/in/name`, where each task's own input goes.
    pub fn check_input_name(&self, name: &str) -> Result<(), Error> {
        match self
            .0
            .iter()
            .find(|file| file.place.split('/').next() == Some(name))
        {
            None => Ok(()),
            Some(file) => Err(Error::usage(format!(
                "/in/{name} is where `{{input}}` puts each task's own input: place {} elsewhere",
                file.path.display()
            ))),
        }
    }

    /// All files, sorted by place.
    pub fn files(&self) -> &[InputFile] {
        &self.0
    }

    /// The total size in bytes, without pipes.
    pub fn bytes(&self) -> u64 {
        let lengths = self.0.iter().filter_map(|file| file.len);
        lengths.fold(0, u64::saturating_add)
    }
}

/// Fails unless the places form a tree: none twice, and none both a file and a folder. The contents
/// do not matter, so they are left out.
fn check_places(files: &[InputFile]) -> Result<(), Error> {
    let file = |file: &InputFile| tree::File {
        path: file.place.clone(),
        content: Output {
            len: file.len.unwrap_or_default(),
            ..Output::default()
        },
    };
    let tree = Tree::new(files.iter().map(file).collect());
    tree.map(drop).map_err(|error| {
        Error::usage(format!(
            "cannot place these files under /in: {error}; change DST"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{ffi::OsStr, path::Path};

    fn placement(place: &str) -> Result<(String, bool), Error> {
        Placement::new(Path::new("x"), OsStr::new(place))
            .map(|placement| (placement.place, placement.is_folder))
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_pattern_fills_a_folder_and_files_of_the_kernel_are_read_to_their_end() {
        let placement = Placement::new(Path::new("/proc/self/{comm,stat}"), OsStr::new("me"));
        let found = InputFiles::find(&[placement.expect("a place")]).expect("found");
        let places: Vec<_> = found.files().iter().map(|file| &file.place).collect();
        assert_eq!(places, ["me/comm", "me/stat"]);
        assert!(!found.files()[0].read().expect("read").is_empty());
    }

    #[test]
    fn places_are_relative_to_in() {
        let cases = [
            ("", "", true),
            (".", "", true),
            ("./", "", true),
            ("a", "a", false),
            ("./a", "a", false),
            ("a/b", "a/b", false),
            ("a//b", "a/b", false),
            ("a/", "a", true),
            ("a/.", "a", true),
        ];
        for (text, place, is_folder) in cases {
            assert_eq!(
                placement(text).expect("a place"),
                (place.into(), is_folder),
                "{text:?}"
            );
        }
        for bad in ["/", "/in/a", "..", "a/../b", "a\\b", "a\nb"] {
            placement(bad).expect_err(bad);
        }
    }

    #[test]
    fn no_two_files_share_a_place() {
        let file = |place: &str| InputFile {
            place: place.into(),
            path: place.into(),
            len: Some(1),
        };
        check_places(&[file("a"), file("b/c")]).expect("a tree");
        check_places(&[file("a"), file("a")]).expect_err("twice");
        check_places(&[file("a"), file("a/b")]).expect_err("a file and a folder");
        let many: Vec<_> = (0..5000).map(|n| file(&n.to_string())).collect();
        let error = check_places(&many).expect_err("too many");
        assert!(
            error.message().contains("more than 4096 files"),
            "{}",
            error.message()
        );
    }

    #[test]
    fn files_must_leave_memory_for_the_task() {
        let files = InputFiles(vec![InputFile {
            place: "a".into(),
            path: "a".into(),
            len: Some(1 << 20),
        }]);
        files.check_memory(2 << 20).expect("some memory is left");
        let error = files.check_memory(1 << 20).expect_err("none is left");
        assert!(error.message().contains("1 MiB together"), "{error:?}");
        assert!(error.message().contains("--memory"), "{error:?}");
    }

    #[test]
    fn a_file_must_not_take_the_place_of_the_tasks_input() {
        let files = InputFiles(vec![InputFile {
            place: "input.png/a".into(),
            path: "a".into(),
            len: Some(1),
        }]);
        files.check_input_name("").expect("it is not asked for");
        files.check_input_name("input").expect("another name");
        files.check_input_name("input.png").expect_err("taken");
    }
}
