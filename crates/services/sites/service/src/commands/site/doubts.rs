//! What an owner should hear before a folder is published.

use super::folder::{Folder, INDEX, LISTING_START, Source};
use crate::api::{LIST_SITE_FILES, Site, SiteFiles};
use pocketmesh_cli::{context::Context, format::terminal::one_line, outcome::Error, output};
use pocketmesh_sites::{hashed, rules};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read,
    path::{Path, PathBuf},
};

const PROJECT: &str = "package.json";

/// Names each rule that edges will not follow, and fails if one was meant to protect a page.
pub fn review_rules(dir: &Path, folder: &Folder) -> Result<(), Error> {
    let mut review = rules::Review::new(folder.files.keys());
    let above = netlify_file_above(dir);
    // A `.htaccess` is left out, unlike the files that it protects.
    for path in &folder.left_out {
        review.note_file(path);
    }
    for path in folder.files.keys().chain(&folder.left_out).chain(&above) {
        let place = dir.join(path);
        if rules::Review::wants(path) && place.is_file() {
            let mut bytes = Vec::new();
            File::open(&place)
                .and_then(|file| file.take(rules::REVIEWED_BYTES_MAX).read_to_end(&mut bytes))
                .map_err(|error| Error::unreadable("the file", &place, &error))?;
            review.read(path, &bytes);
        }
    }
    for note in &review.notes {
        output::note(one_line(note));
    }
    review.refusal().map(Error::usage).map_or(Ok(()), Err)
}

/// The path from `dir` to the `netlify.toml` of its project, unless that is for another folder.
fn netlify_file_above(dir: &Path) -> Option<String> {
    let dir = dir.canonicalize().ok()?;
    let mut above = dir.ancestors().enumerate().skip(1);
    let (levels, top) = above.find(|(_, it)| it.join(rules::NETLIFY).is_file())?;
    netlify_folder(top)
        .is_none_or(|it| dir.starts_with(&it) || it.starts_with(&dir))
        .then(|| "../".repeat(levels) + rules::NETLIFY)
}

/// The folder that the `netlify.toml` in `top` publishes, if it names one that exists.
fn netlify_folder(top: &Path) -> Option<PathBuf> {
    let text = fs::read_to_string(top.join(rules::NETLIFY)).ok()?;
    let file: toml::Table = text.parse().ok()?;
    let setting = |key: &str| {
        Some(
            file.get("build")?
                .get(key)?
                .as_str()?
                .trim_start_matches('/'),
        )
    };
    let base = top.join(setting("base").unwrap_or_default());
    base.join(setting("publish")?).canonicalize().ok()
}

/// Warns of an update that may publish more or less than was meant, and returns whether it has.
pub async fn warn_of_update(
    context: &Context,
    site: &Site,
    folder: &Folder,
    may_lack_patterns: bool,
) -> Result<bool, Error> {
    let before = context.client().call(LIST_SITE_FILES, &site.name).await?;
    if let Some(doubt) = doubt(&before, folder) {
        output::note(format!(
            "This may be the wrong folder: {doubt}.\n`{} site rollback {}` undoes an update.",
            context.program, site.label
        ));
        return Ok(true);
    }
    if may_lack_patterns {
        let public = BTreeSet::from_iter(&before.paths);
        if let Some(new) = folder.files.keys().find(|path| !public.contains(path)) {
            output::note(format!(
                "The site was restored, without its --exclude. The folder has more files, such as {}.",
                one_line(new)
            ));
            return Ok(true);
        }
    }
    Ok(false)
}

fn doubt(before: &SiteFiles, folder: &Folder) -> Option<String> {
    let is_listing = matches!(folder.files.get(INDEX), Some(Source::Made(_)));
    if is_listing
        && before
            .front
            .as_ref()
            .is_some_and(|it| !it.starts_with(LISTING_START))
    {
        return Some("the site has an index.html, and this folder has none".into());
    }
    // Each build renames its hashed files and their compressed forms, and every site has an index.
    let is_lasting = |path: &&String| {
        let plain = path.rsplit_once('.').map_or("", |(plain, _)| plain);
        *path != INDEX && !hashed::may_be(path) && !hashed::may_be(plain)
    };
    let lasting = Vec::from_iter(before.paths.iter().filter(is_lasting));
    let gone = Vec::from_iter(lasting.iter().filter(|it| !folder.files.contains_key(**it)));
    if 2 * gone.len() > lasting.len() {
        return Some(format!(
            "it lacks {} of the site's {} files, such as {}",
            gone.len(),
            before.paths.len(),
            one_line(gone[0])
        ));
    }
    let is_project =
        folder.files.contains_key(PROJECT) && !before.paths.iter().any(|it| it == PROJECT);
    is_project.then(|| format!("it has a {PROJECT}, as the sources of a site do"))
}
