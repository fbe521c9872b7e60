//! Both ends of `job submit --detach` for a file with steps: the command that hands them over, and
//! the one that a daemon starts for them. specs/protocol/custody.md §4.

use futures::{StreamExt, stream};
use pocketmesh_api::custody::{Privacy, SUBMIT_STEPS, Steps, SubmitSteps};
use pocketmesh_api::{InputFile, blob::PUT_BLOB};
use pocketmesh_cli::{
    context::{Context, Custodian},
    format::quantity,
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_jobs::{
    args::{Layout, Submitting},
    custody::{self, Ticket},
    inputs::InputArgs,
    job_files::Step,
    result_folder::{REPORT, misses::copy},
    run,
    sources::Source,
    staged::SCHEME,
};
use pocketmesh_text::Limit;
use pocketmesh_types::{JobId, PeerId, limits::SHARED_FILE_BYTES_MAX, text::quoted, tree};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf, absolute};

const FILE: Limit = Limit {
    bytes: SHARED_FILE_BYTES_MAX,
    of: "a file of detached steps",
    remedy: "cut it into several files",
};

/// Fails unless the steps can run in a copy of their folder. At a custodian, this check keeps a
/// guest from the owner's files.
pub fn require_portable(steps: &[Step]) -> Result<(), Error> {
    for Step { run, places } in steps {
        if run.command.native {
            let message = "a native step cannot run detached: leave out --detach";
            return Err(Error::usage(message).at(places.step()));
        }
        let flags = &run.command;
        if flags.rows.is_some() || !(flags.send.is_empty() && flags.returns.is_empty()) {
            let message = "a step with `rows`, `send` or `return` needs your own folder: leave out \
                           --detach";
            return Err(Error::usage(message).at(places.step()));
        }
        if let Some((place, path)) = places.paths().find(|(_, path)| !stays_inside(path)) {
            let message = format!(
                "detached steps use only the folder of their file, so {path} has to be a path in \
                 it, without `..`, braces or backslashes"
            );
            return Err(Error::usage(message).at(place));
        }
    }
    Ok(())
}

/// Whether a path, a pattern or `SRC:DST` names only what is below the current folder. Braces and
/// backslashes could spell any other path.
fn stays_inside(path: &str) -> bool {
    !(path == "-"
        || path.starts_with(['/', '~'])
        || path.starts_with(SCHEME)
        || path.contains(['{', '\\'])
        || path.split(['/', ':']).any(|name| name == ".."))
}

/// Fails for an input whose own files cannot be told from results that do not exist yet.
fn require_apart(steps: &[Step]) -> Result<(), Error> {
    let mut outputs = BTreeSet::new();
    for Step { run, places } in steps {
        let is_result = |input: &Path| {
            let text = input.to_string_lossy();
            let source = absolute(text.split(':').next().unwrap_or_default());
            source.is_ok_and(|source| source.ancestors().any(|above| outputs.contains(above)))
        };
        let mut inputs = run.input.iter();
        if let Some(input) = inputs.find(|it| InputArgs::may_read(it, &outputs) && !is_result(it)) {
            let message = format!(
                "{} may mean both your files and earlier results: for detached steps, give each \
                 `output` an input of its own",
                input.display()
            );
            return Err(Error::usage(message).at(places.of("input")));
        }
        outputs.extend(run.output.iter().flat_map(absolute));
    }
    Ok(())
}

/// Hands the steps to their custodian, or else to this device's daemon. The current folder has the
/// job file `name`, and the `files` that the steps read.
pub async fn hand_over(
    context: &Context,
    flags: Submitting,
    (name, mut files): (PathBuf, BTreeSet<PathBuf>),
    steps: &[Step],
) -> Outcome {
    require_apart(steps)?;
    let there = custodian_of(context, steps).await?;
    let is_here = there.custodian.is_none();
    let custodian = match there.custodian {
        Some(custodian) => custodian,
        None => Custodian {
            peer: context.home()?.seed().map_err(Error::failed)?.peer(),
            name: "this device".into(),
        },
    };
    let there = context.at(custodian.clone());
    let file = place_of(&name)?;
    files.insert(name);
    let mut request = SubmitSteps {
        ticket: Default::default(),
        file,
        files: upload(&there, files).await?,
        count: steps.len(),
        agreed: flags.yes,
        privacy: match is_here {
            true => Privacy::default(),
            false => custody::privacy(context)?,
        },
    };
    let (ticket, number) = Ticket::of(context, &custodian, &request)?;
    request.ticket = number;
    // After the ticket, so that a new file beside the job file makes no second job.
    request.files.push(upload_names(&there).await?);
    let id = there.client().call(SUBMIT_STEPS, &request).await?;
    custody::note_steps(context, &custodian, id)?;
    if context.json && !flags.id_only {
        output::json(&json!({ "id": id, "steps": steps.len() }))?;
    } else {
        output::text(id.to_string())?;
    }
    ticket.redeem();
    if let Some(Step { run: last, .. }) = steps.last().filter(|_| !flags.id_only) {
        let mut watch = run::command(context, "job watch", &id.to_string()) + &last.layout.flags();
        if let Some(folder) = &last.output {
            watch += &format!(" -o {}", quoted(&folder.to_string_lossy()));
        }
        let steps = quantity::count(steps.len() as u64, "step");
        let come_back = run::come_back(if is_here { context } else { &there });
        context.note(format!("{steps}; {come_back}: `{watch}`"));
    }
    Ok(Exit::Complete)
}

/// Each step has to agree to the custodian, by its own privacy.
async fn custodian_of(context: &Context, steps: &[Step]) -> Result<Context, Error> {
    let mut there = context.clone();
    for (index, Step { run, places }) in steps.iter().enumerate() {
        if run.custodian != steps[0].run.custodian {
            let message = "detached steps need the same `custodian`: name it at the top";
            return Err(Error::usage(message).at(places.of("custodian")));
        }
        // Its limits are shown once.
        let here = Context {
            quiet: context.quiet || index > 0,
            ..context.clone()
        };
        there.custodian = run::custodian::of(&here, run).await?.custodian;
    }
    Ok(there)
}

async fn upload(there: &Context, paths: BTreeSet<PathBuf>) -> Result<Vec<InputFile>, Error> {
    let mut sources = std::collections::BTreeMap::new();
    for path in paths {
        sources.insert(place_of(&path)?, Source::File(path));
    }
    let activity = Activity::new(there, &[]);
    activity.show_upload(sources.values().filter_map(Source::len).sum());
    let client = there.client();
    let mut files = Vec::new();
    for (path, source) in sources {
        let blob = source.put(&client, activity.bytes(), FILE).await?;
        files.push(InputFile {
            path,
            blob: blob.id,
            len: blob.len,
        });
    }
    Ok(files)
}

/// Lets the steps notice if a task looks for a file that has stayed here.
async fn upload_names(there: &Context) -> Result<InputFile, Error> {
    let chunks = stream::iter([Ok(copy::names_here()?.into())]).boxed();
    let blob = there.client().call(PUT_BLOB, chunks).await?;
    Ok(InputFile {
        path: copy::NAMES.into(),
        blob: blob.id,
        len: blob.len,
    })
}

/// The path of a file in the copy of the current folder.
fn place_of(path: &Path) -> Result<String, Error> {
    let plain = PathBuf::from_iter(path.components().filter(|it| *it != Component::CurDir));
    let place = plain
        .to_str()
        .filter(|it| tree::is_path(it) && path.is_file());
    place.map(Into::into).ok_or_else(|| {
        Error::usage(format!(
            "detached steps cannot take {} along: they need plain files, in the folder of the job \
             file",
            path.display()
        ))
    })
}

/// The context of the command that a daemon has started. With the id of the steps in the place of
/// a custodian, the daemon gives it only the rights of the device that has handed them over.
pub fn context_of(context: &Context, id: JobId) -> Context {
    Context {
        // Its errors go to another person.
        program: "pocketmesh".into(),
        ..context.at(Custodian {
            peer: PeerId(*id.as_bytes()),
            name: "the custodian".into(),
        })
    }
}

/// Prepares the steps that were handed over as `id`. Returns how many an earlier run has finished.
pub fn take_up(id: JobId, steps: &mut [Step]) -> Result<usize, Error> {
    require_portable(steps)?;
    // Its result stays with the daemon, until the person fetches it.
    if let Some(Step { run, .. }) = steps.last_mut() {
        run.output = None;
        run.layout = Layout::default();
    }
    for (number, Step { run, .. }) in (1..).zip(&mut *steps) {
        run.ticket = Some(Steps::ticket(id, number));
        run.custodian = None;
        run.provisional = false;
        // The copy has no empty folders.
        if let Some(parent) = run.output.as_deref().and_then(Path::parent) {
            std::fs::create_dir_all(parent).map_err(Error::failed)?;
        }
    }
    let outputs = steps.iter().map_while(|step| step.run.output.as_ref());
    Ok(outputs.take_while(|it| it.join(REPORT).exists()).count())
}

/// Ends when the daemon that has started this process is gone.
pub async fn abandoned() -> Error {
    let read = || std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
    // A failure means the same.
    let _ = pocketmesh_io::spawn_blocking(read).await;
    Error::failed("the daemon has stopped")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_spelling_of_a_path_leaves_the_folder() {
        for path in ["a", "./a/b", "**/*.txt", "a:", "a:b/c", "builtin:primes"] {
            assert!(stays_inside(path), "{path}");
        }
        let outside = "/a ~/a .. a/../../b ..: ..:b .{.,}/a {/a,b} \\.\\./a - storage:a";
        for path in outside.split(' ') {
            assert!(!stays_inside(path), "{path}");
        }
    }
}
