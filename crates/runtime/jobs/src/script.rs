//! Python scripts as programs: a built-in runtime, and files under `/in`.
//!
//! Workers can read those files. So only the modules that the script imports go along, and never
//! its whole folder. The script is read, and never run, on this side of the sandbox. The installed
//! packages that it imports go along whole.

mod imports;
mod installed;
mod modules;

use crate::input_files::{InputFile, InputFiles};
use modules::{Modules, Need, is_built_in, may_hold};
use pocketmesh_api::builtin::Runtime;
use pocketmesh_cli::{format::terminal::one_line, outcome::Error};
use pocketmesh_types::placeholder;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The variable that names the modules which a runtime imports in its warm-up.
const WARM_IMPORTS: &str = "POCKETMESH_IMPORTS";
/// How many of a script's modules a note names.
const MODULES_SHOWN: usize = 8;
/// The most that Linux reads of a line that begins with `#!`.
const SHEBANG_BYTES: u64 = 256;

/// Where a script may find packages that no runtime has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Packages {
    /// Only beside it, and among the job's files.
    Given,
    /// Also in the `python3` on the `PATH`.
    Installed,
}

/// A script whose imports can be met.
#[derive(Debug)]
pub struct Script {
    /// The smallest one that has its imports.
    pub runtime: &'static Runtime,
    /// The script itself, then its modules, and then the files of its packages.
    pub files: Vec<InputFile>,
    /// The modules and packages that go along, for people.
    taken: Vec<String>,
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
    pub fn read(path: &Path, given: &InputFiles, packages: Packages) -> Result<Self, Error> {
        let Modules {
            mut files,
            mut needs,
        } = Modules::of(path, given)?;
        let mut taken = Vec::from_iter(files.iter().skip(1).map(|file| one_line(&file.place)));
        let is_absent = |need: &Need| !is_built_in(&need.name) && !may_hold(given, &need.name);
        if packages == Packages::Installed && needs.iter().any(is_absent) {
            let absent = Vec::from_iter(needs.extract_if(.., |need| is_absent(need)));
            let found = installed::find(absent, given)?;
            taken.splice(..0, found.names.iter().map(|name| one_line(name)));
            files.extend(found.files);
            needs.extend(found.needs);
        }
        let (met, unmet): (Vec<_>, Vec<_>) = needs.iter().partition(|need| is_built_in(&need.name));
        let is_missing = |need: &&Need| need.is_certain && !may_hold(given, &need.name);
        if let Some(Need { name, place, .. }) = unmet.into_iter().find(is_missing) {
            return Err(Error::usage(format!(
                "{place} imports `{name}`, which is neither beside the script nor in the \
                 sandbox's Python: install a package of pure Python with pip, add it with `-i \
                 FOLDER:{name}`, or use your own devices with `pocketmesh run --native`"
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
            taken,
            warm,
        })
    }

    /// Adds the files of scripts to those of a job. Returns the names under `/in` that only they
    /// have brought, and that the current folder lacks.
    pub fn add_all<'a>(
        scripts: impl IntoIterator<Item = &'a Self>,
        files: &mut InputFiles,
    ) -> Result<Vec<String>, Error> {
        let given = BTreeSet::from_iter(files.files().iter().map(top_of));
        let mut left_out = BTreeSet::new();
        for script in scripts {
            files.add(&script.files)?;
            let is_elsewhere = |file: &&InputFile| {
                file.path.canonicalize().ok() != Path::new(&file.place).canonicalize().ok()
            };
            left_out.extend(script.files.iter().filter(is_elsewhere).map(top_of));
        }
        Ok(left_out.difference(&given).cloned().collect())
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
        let script = one_line(&self.files.first()?.place);
        let modules = &self.taken;
        let (shown, others) = modules.split_at(modules.len().min(MODULES_SHOWN));
        let mut note = format!("{script} takes along {}", shown.join(", "));
        if !others.is_empty() {
            note += &format!(" and {} more; --dry-run lists all", others.len());
        }
        (!modules.is_empty()).then_some(note)
    }
}

/// The first name of a file's place.
fn top_of(file: &InputFile) -> String {
    file.place.split('/').next().unwrap_or_default().into()
}
