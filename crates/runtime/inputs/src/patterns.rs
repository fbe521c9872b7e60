//! Which files to leave out: patterns as in `.gitignore`, and paths as people write them.

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use pocketmesh_text::Limit;
use std::path::{Path, PathBuf};

const PATTERNS: Limit = Limit {
    bytes: 1 << 20,
    of: "a file of patterns",
    remedy: "exclude whole folders",
};
const HOMES: [&str; 3] = ["~/", "$HOME/", "${HOME}/"];
const WILDCARDS: [char; 4] = ['*', '?', '[', '\\'];
const BRACES: &str = "means its braces literally, as in git: write a pattern for each name";
/// The classes that git knows inside brackets, and the library does not.
const CLASSES: [(&str, &str); 8] = [
    ("[:alnum:]", "0-9A-Za-z"),
    ("[:alpha:]", "A-Za-z"),
    ("[:blank:]", " \t"),
    ("[:digit:]", "0-9"),
    ("[:lower:]", "a-z"),
    ("[:space:]", " \t\n\r"),
    ("[:upper:]", "A-Z"),
    ("[:xdigit:]", "0-9A-Fa-f"),
];

/// The person has to change a pattern, or the name of their file.
#[derive(Debug, thiserror::Error)]
pub enum PatternError {
    /// A file of patterns cannot be read, or all together are too many.
    #[error(transparent)]
    Unusable(Box<dyn std::error::Error + Send + Sync>),
    /// The message begins with the file and the line, if the pattern is in one.
    #[error("{0}; write patterns as in .gitignore")]
    Invalid(String),
}

/// Matches paths relative to a source.
pub struct Patterns {
    matcher: Gitignore,
    /// One sentence for each pattern that probably does not do what was meant.
    pub notes: Vec<String>,
    /// One for each exception that fails to keep the files which it names.
    pub losses: Vec<String>,
}

struct Line {
    text: String,
    /// Its file and number, as the start of a message.
    origin: String,
    /// What follows the source, if the pattern is a path that leads through it.
    inside: Option<String>,
}

impl Patterns {
    /// Later patterns win, and `arguments` come last. `root` has no links in its path.
    pub fn new(files: &[PathBuf], arguments: &[String], root: &Path) -> Result<Self, PatternError> {
        let mut lines = Vec::new();
        for file in files {
            let text = pocketmesh_text::read_file(file, PATTERNS);
            let text = text.map_err(|error| PatternError::Unusable(error.into()))?;
            for (number, line) in (1..).zip(text.lines()) {
                let origin = format!("{}:{number}: ", file.display());
                lines.extend((!line.starts_with('#')).then(|| Line::new(line, origin, root)));
            }
        }
        lines.extend(
            arguments
                .iter()
                .map(|it| Line::new(it, String::new(), root)),
        );
        let mut builder = GitignoreBuilder::new(".");
        for line in &lines {
            line.add_to(&mut builder)
                .map_err(|why| PatternError::Invalid(format!("{}{why}", line.origin)))?;
        }
        let matcher = builder
            .build()
            .map_err(|it| PatternError::Unusable(it.into()))?;
        let (mut notes, mut losses) = (Vec::new(), Vec::new());
        for line in &lines {
            let say = |flaw| format!("{}the pattern {} {flaw}", line.origin, line.text);
            match line.loss(&matcher, root) {
                Some(loss) => losses.push(say(loss)),
                None => notes.extend(line.flaw(root).map(say)),
            }
        }
        Ok(Self {
            matcher,
            notes,
            losses,
        })
    }

    /// Whether the last line that matches is a pattern, and no exception.
    pub fn excludes(&self, path: &Path, is_folder: bool) -> bool {
        self.matcher.matched(path, is_folder).is_ignore()
    }

    /// Whether a pattern or an exception matches.
    pub fn mentions(&self, path: &Path, is_folder: bool) -> bool {
        !self.matcher.matched(path, is_folder).is_none()
    }

    /// The form of a pattern that still holds when `root` has moved.
    pub fn portable(pattern: &str, root: &Path) -> String {
        let line = Line::new(pattern, String::new(), root);
        let (sign, rest) = line.split();
        format!("{sign}{}", line.inside.as_deref().unwrap_or(rest))
    }
}

impl Line {
    fn new(text: &str, origin: String, root: &Path) -> Self {
        Self {
            inside: inside(text.trim_prefix('!'), root),
            text: text.into(),
            origin,
        }
    }

    /// The `!` of an exception, and the rest.
    fn split(&self) -> (&str, &str) {
        self.text.split_at(self.text.starts_with('!').into())
    }

    fn add_to(&self, builder: &mut GitignoreBuilder) -> Result<(), String> {
        let (sign, pattern) = self.split();
        for form in self.inside.as_deref().into_iter().chain([pattern]) {
            let line = format!("{sign}{}", for_library(form)?);
            builder.add_line(None, &line).map_err(|it| it.to_string())?;
        }
        Ok(())
    }

    /// The pattern as a path, which may have wildcards.
    fn path(&self) -> &str {
        let path = self.inside.as_deref().unwrap_or(self.split().1);
        path.trim_end_matches([' ', '/'])
    }

    fn has_braces(&self) -> bool {
        self.text.contains('{') && self.text.contains(',')
    }

    fn loss(&self, matcher: &Gitignore, root: &Path) -> Option<&'static str> {
        if !self.text.starts_with('!') {
            return None;
        }
        let relative = Path::new(self.path().trim_start_matches('/'));
        let mut above = relative.ancestors().skip(1).filter(|it| !it.is_empty());
        let is_plain = |path: &&Path| !path.to_string_lossy().contains(WILDCARDS);
        let named = relative.ancestors().find(is_plain)?;
        if above.any(|it| matcher.matched(it, true).is_ignore()) && root.join(named).exists() {
            return Some("brings nothing back from an excluded folder: exclude FOLDER/* instead");
        }
        self.has_braces().then_some(BRACES)
    }

    fn flaw(&self, root: &Path) -> Option<&'static str> {
        let (_, pattern) = self.split();
        if self.has_braces() {
            return Some(BRACES);
        }
        if self.inside.is_none() && HOMES.iter().any(|it| pattern.starts_with(it)) {
            return Some("matches nothing: its path does not lead through the source");
        }
        let path = self.path();
        let relative = Path::new(path.trim_start_matches('/'));
        let is_plain = path.contains('/') && !path.contains(WILDCARDS);
        (is_plain && root.join(relative).symlink_metadata().is_err()).then_some("matches nothing")
    }
}

/// People also write `./cache`, `~/cache` or the whole path. For git, these would match nothing.
fn inside(pattern: &str, root: &Path) -> Option<String> {
    if pattern.starts_with("./") {
        return Some(pattern[1..].into());
    }
    let whole = match HOMES.iter().find_map(|it| pattern.strip_prefix(it)) {
        Some(rest) => format!("{}/{rest}", std::env::home_dir()?.to_str()?),
        None => pattern.starts_with('/').then(|| pattern.to_owned())?,
    };
    // Any start of the path may be a link.
    whole.match_indices('/').find_map(|(end, _)| {
        let start = Path::new(&whole[..=end]).canonicalize().ok()?;
        let below = start.strip_prefix(root).ok()?;
        let rest = whole[end..].trim_start_matches('/');
        Some(Path::new("/").join(below).join(rest).to_str()?.into())
    })
}

/// Unlike git, the library takes braces for alternatives. An argument `#recycle` is no comment.
fn for_library(pattern: &str) -> Result<String, &'static str> {
    let mut written = String::new();
    let mut is_in_brackets = false;
    let mut rest = pattern.chars();
    while let Some(letter) = rest.next() {
        match letter {
            '[' if is_in_brackets && rest.as_str().starts_with(':') => {
                let known = CLASSES
                    .iter()
                    .find(|it| rest.as_str().starts_with(&it.0[1..]));
                let (name, members) = known.ok_or("this class of characters is not known here")?;
                written.push_str(members);
                rest = rest.as_str()[name.len() - 1..].chars();
            }
            '\\' => written.extend([letter].into_iter().chain(rest.next())),
            '{' | '}' | '#' if !is_in_brackets => written.extend(['\\', letter]),
            '[' | ']' => {
                is_in_brackets = letter == '[';
                written.push(letter);
            }
            _ => written.push(letter),
        }
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn patterns(lines: &str, root: &Path) -> Patterns {
        Patterns::new(&[], &Vec::from_iter(lines.lines().map(String::from)), root).unwrap()
    }

    fn keeps(patterns: &Patterns, file: &str) -> bool {
        let mut paths = Path::new(file).ancestors().filter(|it| !it.is_empty());
        !paths.any(|it| patterns.excludes(it, it != file))
    }

    #[test]
    fn paths_work_as_patterns_and_as_exceptions_also_through_a_link() {
        let home = std::env::home_dir().unwrap().canonicalize().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let link = folder.path().join("link");
        std::os::unix::fs::symlink(&home, &link).unwrap();
        for start in [".", "~", "$HOME", "${HOME}", link.to_str().unwrap()] {
            let patterns = patterns(&format!("{start}/d/*\n!{start}/d/tax/\n#bin"), &home);
            let kept = ["d/x", "d/tax/x", "d/tax", "e/d/x", "#bin"].map(|it| keeps(&patterns, it));
            assert_eq!(kept, [false, true, false, true, false], "{start}");
        }
    }

    #[test]
    fn a_pattern_without_effect_is_named() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("d/tax")).unwrap();
        for (lines, counts) in [
            ("d/*\n!d/tax", (0, 0)),
            ("d\n!d/tax\n!d/*.pdf\n!*.{a,b}", (0, 3)),
            ("e\n!e/*.pdf", (0, 0)),
            ("/typo\n~/*\n*.{a,b}", (3, 0)),
        ] {
            let Patterns { notes, losses, .. } = patterns(lines, folder.path());
            assert_eq!((notes.len(), losses.len()), counts, "{lines}");
        }
    }

    mod with_tools {
        use super::*;
        use std::process::Command;

        #[test]
        #[ignore = "needs git: `just e2e tools` runs it"]
        fn patterns_leave_the_files_that_git_leaves() {
            let folder = tempfile::tempdir().unwrap();
            let root = folder.path();
            let files = [
                "!x",
                "#x",
                "7",
                "a",
                "b/a",
                "b/c/d.tmp",
                "c",
                "k.tmp",
                "{",
                "{a,b}",
            ];
            for file in files.map(|it| root.join(it)) {
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, "").unwrap();
            }
            let git = |arguments: &[&str]| {
                let done = Command::new("git")
                    .args(arguments)
                    .current_dir(root)
                    .output();
                String::from_utf8(done.unwrap().stdout).unwrap()
            };
            git(&["init"]);
            let cases = "a|/a|c/|a  |{a,b}|{|[{]|[[:digit:]a]|[!a]|[^a]|\\!x|\\#x|b/*|b/**|**/c|\
                b/**/a|*.tmp\n!k.tmp|b\n!b/a|b/*\n!b/a|*\n!*/\n!*.tmp|/*\n!/b";
            for lines in cases.split('|') {
                fs::write(root.join(".git/patterns"), lines).unwrap();
                let theirs = git(&["ls-files", "--others", "--exclude-from=.git/patterns"]);
                let patterns = patterns(lines, root);
                let ours = Vec::from_iter(files.into_iter().filter(|it| keeps(&patterns, it)));
                assert_eq!(ours, Vec::from_iter(theirs.lines()), "{lines}");
            }
        }
    }
}
