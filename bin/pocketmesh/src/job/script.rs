//! Python scripts as programs: a built-in runtime, and files under `/in`.
//!
//! Workers can read those files. So only the modules that the script imports go along, and never
//! its whole folder. The script is read, and never run, on this side of the sandbox.

mod imports;
mod modules;

use crate::format::terminal::one_line;
use crate::job::input_files::{InputFile, InputFiles};
use crate::outcome::Error;
use modules::{Modules, Need};
use pocketmesh_api::builtin::Runtime;
use pocketmesh_types::placeholder;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The variable that names the modules which a runtime imports in its warm-up.
const WARM_IMPORTS: &str = "POCKETMESH_IMPORTS";
/// How many of a script's modules a note names.
const MODULES_SHOWN: usize = 8;
/// The most that Linux reads of a line that begins with `#!`.
const SHEBANG_BYTES: u64 = 256;

/// A script whose imports can be met.
#[derive(Debug)]
pub struct Script {
    /// The smallest one that has its imports.
    pub runtime: &'static Runtime,
    /// The script itself, and then its modules.
    pub files: Vec<InputFile>,
    /// The modules of the runtime that every task imports.
    warm: Vec<String>,
}

impl Script {
    /// Whether the file's extension, or else its first line, says that it is Python.
    pub fn is_at(path: &Path) -> bool {
        if let Some(extension) = path.extension() {
            return extension.eq_ignore_ascii_case("py");
        }
        let mut head = Vec::new();
        // A pipe can be read only once. The caller reports a file that cannot be read.
        if path.is_file() {
            let _ = File::open(path).and_then(|it| it.take(SHEBANG_BYTES).read_to_end(&mut head));
        }
        let head = String::from_utf8_lossy(&head);
        let line = head.lines().next().unwrap_or_default();
        line.starts_with("#!") && line.contains("python")
    }

    /// Follows the script's imports. `given` are the job's other files, which may be modules too.
    pub fn read(path: &Path, given: &InputFiles) -> Result<Self, Error> {
        let Modules { files, needs } = Modules::of(path, given)?;
        let (met, unmet): (Vec<_>, Vec<_>) = needs.iter().partition(|need| is_built_in(&need.name));
        let is_missing = |need: &&Need| need.is_certain && !may_hold(given, &need.name);
        if let Some(Need { name, place, .. }) = unmet.into_iter().find(is_missing) {
            return Err(Error::usage(format!(
                "{place} imports `{name}`, which is neither beside the script nor in the \
                 sandbox's Python: add a package of pure Python with `-i FOLDER:{name}`, or use \
                 your own devices with `pocketmesh run --native`"
            )));
        }
        let lacks = |runtime: &&Runtime| met.iter().filter(|it| !runtime.has(&it.name)).count();
        let runtime = Runtime::all().iter().min_by_key(lacks);
        let certain = met.iter().filter(|need| need.is_certain);
        let mut warm = Vec::from_iter(certain.map(|need| need.name.clone()));
        warm.sort_unstable();
        warm.dedup();
        Ok(Self {
            runtime: runtime.expect("the binary has a runtime"),
            files,
            warm,
        })
    }

    /// Where tasks find the script: the runtime's first argument.
    pub fn path(&self) -> String {
        format!("/in/{}", self.files[0].place)
    }

    /// Turns the arguments and variables of the script into those of its runtime.
    pub fn invoke(&self, args: &mut Vec<String>, env: &mut Vec<(String, String)>) {
        args.insert(0, placeholder::escape(&self.path()));
        if !self.warm.is_empty() && env.iter().all(|(name, _)| name != WARM_IMPORTS) {
            env.push((WARM_IMPORTS.into(), self.warm.join(",")));
        }
    }

    /// Names the files that go along although the person has not named them, if there are any.
    pub fn note(&self) -> Option<String> {
        let places = Vec::from_iter(self.files.iter().map(|file| one_line(&file.place)));
        let (script, modules) = places.split_first()?;
        let (shown, others) = modules.split_at(modules.len().min(MODULES_SHOWN));
        let mut note = format!("{script} takes along {}", shown.join(", "));
        if !others.is_empty() {
            note += &format!(" and {} more; --dry-run lists all", others.len());
        }
        (!modules.is_empty()).then_some(note)
    }
}

/// Whether any runtime has this top-level module.
fn is_built_in(module: &str) -> bool {
    module == "__main__" || Runtime::all().iter().any(|runtime| runtime.has(module))
}

/// Whether a script that extends `sys.path` might find the module among these files.
fn may_hold(given: &InputFiles, module: &str) -> bool {
    let mut names = given.files().iter().flat_map(|file| file.place.split('/'));
    names.any(|name| {
        name.trim_end_matches(".py") == module || name.ends_with(".zip") || name.ends_with(".whl")
    })
}
