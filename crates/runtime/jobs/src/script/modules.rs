//! Follows the imports of a script to files, by the rules of Python's own search.

use crate::{
    input_files::{InputFile, InputFiles},
    script::imports::{self, Import},
};
use pocketmesh_api::builtin::Runtime;
use pocketmesh_cli::{outcome::Error, system::whole_file};
use pocketmesh_text::Limit;
use pocketmesh_types::limits::TREE_FILES_MAX;
use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

const SOURCE: Limit = Limit {
    bytes: 16 << 20,
    of: "a Python file",
    remedy: "move its data to a file, and pass that with -i SRC:DST",
};

/// All that a script imports, directly or through its modules.
#[derive(Default)]
pub struct Modules {
    /// The script itself comes first.
    pub files: Vec<InputFile>,
    pub needs: Vec<Need>,
}

/// The import of a top-level module that is none of the script's files.
pub struct Need {
    pub name: String,
    /// The file and the line, for messages.
    pub place: String,
    /// Whether every run of the script gets here.
    pub is_certain: bool,
}

struct Search<'a> {
    /// The script's folder, which becomes `/in`.
    folder: &'a Path,
    given: &'a InputFiles,
    /// Certain ones come first, so a file that is also imported on a condition counts as certain.
    unread: VecDeque<Module>,
    found: Modules,
}

struct Module {
    /// Relative to `/in`.
    place: String,
    path: PathBuf,
    is_certain: bool,
}

impl Modules {
    /// Searches the script's folder, and then the files that are `given` for `/in`.
    pub fn of(script: &Path, given: &InputFiles) -> Result<Self, Error> {
        // Python looks for modules beside the target of a link.
        let target = script.canonicalize().ok().filter(|_| script.is_symlink());
        let script = target.as_deref().unwrap_or(script);
        let main = Module {
            place: script.file_name().unwrap_or_default().display().to_string(),
            path: script.into(),
            is_certain: true,
        };
        let mut search = Search {
            folder: script.parent().unwrap_or(script),
            given,
            unread: [main].into(),
            found: Self::default(),
        };
        let mut seen = BTreeSet::new();
        // Links can make a package endless. With one file too many, the job is refused.
        while let Some(module) = search.unread.pop_front()
            && seen.len() <= TREE_FILES_MAX
        {
            if seen.insert(module.place.clone()) {
                search.read(module)?;
            }
        }
        Ok(search.found)
    }
}

impl Search<'_> {
    fn read(&mut self, module: Module) -> Result<(), Error> {
        let bytes = whole_file::read("the script", &module.path, SOURCE)?;
        let text = decode(&bytes).ok_or_else(|| {
            let path = module.path.display();
            Error::usage(format!("Python cannot read {path}: save it as UTF-8"))
        })?;
        // An installed package often has extras, as tqdm has for pandas. A script that uses one
        // imports that library itself.
        let mut folders = module.path.iter().filter_map(|name| name.to_str());
        let is_installed = folders.any(|name| matches!(name, "site-packages" | "dist-packages"));
        let needs_before = self.found.needs.len();
        for import in imports::of(&text) {
            self.follow(&module, &import)?;
        }
        if is_installed {
            let needs = &mut self.found.needs;
            needs
                .extract_if(needs_before.., |need| !need.is_certain)
                .for_each(drop);
        }
        self.found.files.push(InputFile {
            place: module.place,
            path: module.path,
            len: Some(bytes.len() as u64),
        });
        Ok(())
    }

    fn follow(&mut self, from: &Module, import: &Import) -> Result<(), Error> {
        let is_certain = from.is_certain && import.is_certain;
        let mut names = Vec::new();
        if import.level > 0 {
            names.extend(from.place.split('/'));
            names.truncate(names.len().saturating_sub(import.level));
            if names.is_empty() {
                // There is no such package, which Python will say if it gets here.
                return Ok(());
            }
        } else if let Some(&top) = import.names.first()
            && !self.is_local(top)?
        {
            self.found.needs.push(Need {
                name: top.into(),
                place: format!("{}:{}", from.path.display(), import.line),
                is_certain,
            });
            return Ok(());
        }
        names.extend(&import.names);
        for depth in 1..=names.len() {
            let stem = names[..depth].join("/");
            match self.find(&stem, is_certain) {
                Some(module) if is_certain => self.unread.push_front(module),
                Some(module) => self.unread.push_back(module),
                None if self.is_folder(&stem) => {}
                None => break,
            }
        }
        Ok(())
    }

    fn is_local(&self, top: &str) -> Result<bool, Error> {
        match self.find(top, false) {
            // A warm runtime may have imported its own already, and would ignore this one.
            Some(module) if top != "__main__" && is_built_in(top) => Err(Error::usage(format!(
                "{} hides Python's own module `{top}`: rename it",
                module.path.display()
            ))),
            _ if is_built_in(top) => Ok(false),
            Some(_) => Ok(true),
            None => Ok(self.is_folder(top)),
        }
    }

    /// Whether this may be a package without `__init__.py`.
    fn is_folder(&self, stem: &str) -> bool {
        let mut given = self.given.files().iter();
        self.folder.join(stem).is_dir() || given.any(|it| Path::new(&it.place).starts_with(stem))
    }

    /// The package or the module at a place such as `package/module`.
    fn find(&self, stem: &str, is_certain: bool) -> Option<Module> {
        let places = [format!("{stem}/__init__.py"), format!("{stem}.py")];
        places.into_iter().find_map(|place| {
            let given = self.given.files().iter().filter(|file| file.place == place);
            let path = std::iter::once(self.folder.join(&place))
                .chain(given.map(|file| file.path.clone()))
                .find(|path| path.is_file())?;
            Some(Module {
                place,
                path,
                is_certain,
            })
        })
    }
}

/// The text, with LF for line ends. `None` if Python, which gets the file as it is, would refuse it.
fn decode(bytes: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(bytes);
    // PEP 263. Such an encoding agrees with ASCII, which is enough to find imports.
    let names_encoding = text.lines().take(2).any(|line| line.contains("coding"));
    let is_readable = !bytes.contains(&0) && (names_encoding || str::from_utf8(bytes).is_ok());
    let text = text.trim_start_matches('\u{feff}');
    is_readable.then(|| text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Whether any runtime has this top-level module.
pub(super) fn is_built_in(module: &str) -> bool {
    module == "__main__" || Runtime::all().iter().any(|runtime| runtime.has(module))
}

/// Whether a script that extends `sys.path` might find the module among these files.
pub(super) fn may_hold(given: &InputFiles, module: &str) -> bool {
    let mut names = given.files().iter().flat_map(|file| file.place.split('/'));
    names.any(|name| {
        name.trim_end_matches(".py") == module || name.ends_with(".zip") || name.ends_with(".whl")
    })
}
