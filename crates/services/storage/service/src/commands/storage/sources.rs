//! Which arguments of `storage backup` and `storage schedule` are sources, and their settings.

use crate::{
    args::{Policy, Put, Selection, Sources},
    schedules::Schedules,
};
use pocketmesh_backup::{Schedule, Settings, paths};
use pocketmesh_cli::{context::Context, outcome::Error};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The runs of one command.
pub struct Runs {
    pub each: Vec<Put>,
    /// Whether the person has used the form for several sources. JSON is a list then.
    pub is_list: bool,
}

impl Runs {
    pub fn new(mut first: Put, sources: Sources) -> Result<Self, Error> {
        let is_list = sources.each || !sources.more.is_empty();
        if let Some(second) = second_folder(&first).filter(|_| !is_list) {
            return Err(Error::usage(format!(
                "{second} is another folder here: add --each for both, or write --as {second} to \
                 store {} under that name",
                first.source.display()
            )));
        }
        let second = first.path.take_if(|_| is_list).map(PathBuf::from);
        first.path = sources
            .name
            .map(|it| format!("storage:{}", paths::typed(&it)))
            .or(first.path);
        let further = second.into_iter().chain(sources.more);
        let further = Vec::from_iter(further.map(|source| Put {
            source,
            ..first.clone()
        }));
        let each = [vec![first], further].concat();
        check_names(&each)?;
        Ok(Self { each, is_list })
    }
}

/// The second argument, if it names a folder of this machine that may be meant as a source too.
pub fn second_folder(put: &Put) -> Option<&str> {
    let second = put.path.as_deref()?;
    let place = Path::new(second).canonicalize().ok()?;
    // Nobody names a source beside a folder that contains it.
    let has_source = put
        .source
        .canonicalize()
        .is_ok_and(|it| it.starts_with(&place));
    // These are the usual ways to write the top of the storage.
    let is_top = paths::typed(second).is_empty();
    (place.is_dir() && !has_source && !is_top).then_some(second)
}

fn check_names(runs: &[Put]) -> Result<(), Error> {
    let mut names = BTreeMap::new();
    for Put { source, .. } in runs {
        let name = normal(source)?.file_name().map(ToOwned::to_owned);
        if let Some(other) = names.insert(name, source) {
            return Err(Error::usage(format!(
                "{} and {} would be stored under one name: back up one of them by itself, with --as",
                other.display(),
                source.display()
            )));
        }
    }
    Ok(())
}

pub fn normal(place: &Path) -> Result<PathBuf, Error> {
    paths::normal(place).map_err(|error| Error::unreadable("the path", place, &error))
}

/// They mean the same from any folder.
pub fn settings(selection: &Selection, policy: Option<&Policy>) -> Result<Settings, Error> {
    let Selection {
        delete,
        ref exclude,
        ref exclude_from,
        exclude_caches,
        one_file_system,
        checksum,
        ignore_room,
        yes: _,
    } = *selection;
    let files = exclude_from.iter().map(|it| normal(it));
    Ok(Settings {
        exclude: exclude.clone(),
        exclude_from: files.collect::<Result<_, _>>()?,
        exclude_caches,
        one_file_system,
        delete,
        checksum,
        ignore_room,
        keep: policy.and_then(|it| it.keep),
        before: policy.and_then(|it| it.before.clone()),
    })
}

/// The schedule of a run's source, if it has one for the run's path. Of several, that under the
/// source's own name comes first.
pub fn schedule_of(context: &Context, put: &Put) -> Result<Option<Schedule>, Error> {
    let source = normal(&put.source)?;
    let name = paths::stored(source.file_name().unwrap_or_default());
    let mut meant = Schedules::read(&context.dir).valid;
    meant.retain(|it| has_source(it, &source));
    if let Some(path) = &put.path {
        let folder = paths::folder(paths::typed(path));
        // A file that is sent to a folder is stored inside it.
        let inside = format!("{folder}{name}");
        meant.retain(|it| paths::folder(&it.path) == folder || it.path == inside);
    }
    let has_other_name = |it: &Schedule| it.path.trim_suffix('/') != name;
    Ok(meant.into_iter().min_by_key(has_other_name))
}

pub fn has_source(schedule: &Schedule, place: &Path) -> bool {
    paths::is_same_place(Path::new(&schedule.source), place)
}
