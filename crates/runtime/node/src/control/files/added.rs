//! Which of a task's unnamed files may join those of its owner's folder. specs/protocol/sent.md §4.
//!
//! A lender chooses their names. So none may be one that the owner's tools would run, load, or take
//! for the mark of installed software, whose hidden files are sent.

const CODE_EXTENSIONS: &str = "\
    bash bat cjs class cmake desktop dll dylib egg-link exe fish ipynb jar jl js lua m mjs mk nf \
    php pl pm ps1 pth py pyc pyd r rb rmd rprofile smk so sh ts zsh";
const CODE_NAMES: &str = "\
    cmakelists.txt conda-meta dist-packages dockerfile gnumakefile justfile makefile \
    nextflow.config node_modules package.json package.rds profiles pyproject.toml pytest.ini \
    pyvenv.cfg setup.cfg site-packages snakefile tox.ini";

/// Whether a file is neither hidden nor code, as far as its path and its mode tell.
pub fn is_data(path: &str, mode: Option<u32>) -> bool {
    // Some file systems ignore the case.
    let path = path.to_lowercase();
    let is_special = |name: &str| name.starts_with('.') || is_among(CODE_NAMES, name);
    let extension = path.rsplit_once('.').map_or("", |(_, extension)| extension);
    mode.is_none_or(|mode| mode & 0o111 == 0)
        && !path.split('/').any(is_special)
        && !is_among(CODE_EXTENSIONS, extension)
}

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|other| other == word)
}
