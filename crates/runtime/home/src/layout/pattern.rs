//! Names of files in the data folder, with wildcards.

use std::{
    fs,
    path::{Path, PathBuf},
};

const WILDCARDS: [char; 2] = ['*', '#'];

/// A relative path in which each part may have one wildcard: `#` for a number, or `*` for any text.
///
/// No wildcard matches a leading dot, which temporary files have. A final `/` only tells the reader
/// that this is a folder.
#[derive(Debug, Clone, Copy)]
pub struct Pattern(pub &'static str);

impl Pattern {
    /// Whether it matches the whole of the relative path `name`.
    pub fn matches(self, name: &Path) -> bool {
        self.parts().count() == name.iter().count() && self.agrees_with(name)
    }

    /// Whether it may match something inside the folder with the relative path `name`.
    pub fn is_inside(self, name: &Path) -> bool {
        self.parts().count() > name.iter().count() && self.agrees_with(name)
    }

    /// The matches in the folder `dir`, sorted.
    pub fn find(self, dir: &Path) -> Vec<PathBuf> {
        let mut found = vec![dir.to_owned()];
        for part in self.parts() {
            found = found
                .iter()
                .flat_map(|folder| find_part(folder, part))
                .collect();
        }
        found.sort();
        found
    }

    /// The name with `id` in the place of the wildcard.
    pub(super) fn with(self, id: &str) -> String {
        self.0.trim_end_matches('/').replace(WILDCARDS, id)
    }

    fn parts(self) -> impl Iterator<Item = &'static str> {
        self.0.split_terminator('/')
    }

    fn agrees_with(self, name: &Path) -> bool {
        let mut pairs = self.parts().zip(name);
        pairs.all(|(part, name)| part_matches(part, &name.to_string_lossy()))
    }
}

fn find_part(folder: &Path, part: &str) -> Vec<PathBuf> {
    if !part.contains(WILDCARDS) {
        let path = folder.join(part);
        return Vec::from_iter(path.symlink_metadata().is_ok().then_some(path));
    }
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    files
        .filter(|file| part_matches(part, &file.file_name().to_string_lossy()))
        .map(|file| file.path())
        .collect()
}

fn part_matches(part: &str, name: &str) -> bool {
    let Some((prefix, suffix)) = part.split_once(WILDCARDS) else {
        return part == name;
    };
    match name
        .strip_prefix(prefix)
        .and_then(|rest| rest.strip_suffix(suffix))
    {
        Some(id) if part.contains('#') => id.parse::<u64>().is_ok(),
        Some(_) => !name.starts_with('.'),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_matches_within_one_part() {
        for (pattern, name, matches) in [
            ("journal.#", "journal.12", true),
            ("journal.#", "journal.next", false),
            ("journal.#", "journal.", false),
            ("custody-*.json", "custody-ab.json", true),
            ("own/*/", "own/flu", true),
            ("own/*/", "own/.tmp1", false),
            ("own/*/", "own/flu/plan.json", false),
            ("own/*/", "own", false),
        ] {
            assert_eq!(
                Pattern(pattern).matches(Path::new(name)),
                matches,
                "{pattern} {name}"
            );
        }
    }
}
