//! The owner's `--include` and `--exclude`: those that a site has, and those of this command.

use pocketmesh_cli::outcome::Error;
use pocketmesh_inputs::patterns::Patterns;
use pocketmesh_types::site::SitePatterns;
use std::path::Path;

pub struct Filter {
    /// What the site has after this command.
    pub all: SitePatterns,
    include: Patterns,
    exclude: Patterns,
    /// The new patterns that have matched nothing so far, each as it was typed.
    unmatched: Vec<(String, Patterns)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    Included,
    Excluded,
    Unnamed,
}

impl Filter {
    /// `root` has no links in its path.
    pub fn new(saved: &SitePatterns, given: &SitePatterns, root: &Path) -> Result<Self, Error> {
        let compile = |list: &[String]| Patterns::new(&[], list, root).map_err(Error::usage);
        let mut all = saved.clone();
        let mut unmatched = Vec::new();
        for (flag, list, given) in [
            ("--include", &mut all.include, &given.include),
            ("--exclude", &mut all.exclude, &given.exclude),
        ] {
            // A script repeats its patterns, also when their files are gone.
            let known = list.clone();
            for typed in given {
                let pattern = Patterns::portable(typed, root);
                if !typed.is_empty() && !known.contains(&pattern) {
                    let alone = compile(std::slice::from_ref(&pattern))?;
                    unmatched.push((format!("{flag} {typed}"), alone));
                }
                add(list, pattern);
            }
        }
        Ok(Self {
            include: compile(&all.include)?,
            exclude: compile(&all.exclude)?,
            all,
            unmatched,
        })
    }

    /// Takes each path of the folder, a folder before its contents.
    pub fn choose(&mut self, path: &Path, is_folder: bool) -> Choice {
        self.unmatched
            .retain(|(_, pattern)| !pattern.mentions(path, is_folder));
        if self.exclude.excludes(path, is_folder) {
            Choice::Excluded
        } else if self.include.excludes(path, is_folder) {
            Choice::Included
        } else {
            Choice::Unnamed
        }
    }

    /// Whether a path, or a folder above it, is excluded.
    pub fn hides(&self, path: &Path, is_folder: bool) -> bool {
        let mut folders = path.ancestors().skip(1).filter(|above| !above.is_empty());
        self.exclude.excludes(path, is_folder)
            || folders.any(|above| self.exclude.excludes(above, true))
    }

    /// A slip in a pattern would publish what it was meant to hide.
    pub fn check_all_matched(&self, dir: &Path) -> Result<(), Error> {
        let Some((pattern, _)) = self.unmatched.first() else {
            return Ok(());
        };
        Err(Error::usage(format!(
            "nothing is published, because {pattern} matches nothing in {}, outside of the folders \
             that are left out: write it as in a .gitignore of that folder",
            dir.display()
        )))
    }
}

/// A later pattern wins, and an empty one clears the list. No other replaces the earlier ones, or
/// hiding one more file would publish the others.
fn add(list: &mut Vec<String>, pattern: String) {
    if pattern.is_empty() {
        list.clear();
    } else {
        list.retain(|earlier| *earlier != pattern);
        list.push(pattern);
    }
}
