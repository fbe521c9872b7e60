//! `storage put`: sends those files of a tree that the keepers do not have as they are. The daemon
//! runs it for each scheduled backup too. specs/backups.md.

mod held;
mod plan;
mod seen;
mod send;
mod tree;

use super::{FILES_AT_ONCE, Tally, Trouble, paths, status, sync};
use crate::{
    activity::Activity,
    cli::storage::{Put, Selection},
    context::Context,
    exit::{Error, Outcome},
    output, progress,
    quantity::count,
    question,
    terminal::one_line,
};
use futures::{StreamExt, stream};
use held::Held;
use indicatif::ProgressBar;
use plan::{Item, Plan, is_file};
use pocketmesh_api::{
    Client,
    storage::{SURVEY_STORAGE, StorageTransfers, StoredFile},
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_node::Home;
use pocketmesh_types::size::Size;
use seen::Seen;
use std::{
    collections::HashSet,
    path::{Path, PathBuf},
};
use tree::Tree;

/// A source, and its place in the storage.
struct Destination {
    /// The source, without links in its path.
    root: PathBuf,
    /// The stored path of `root`.
    top: String,
    /// What is stored there.
    stored: Vec<StoredFile>,
}

/// A `put` that has changed nothing yet.
struct Prepared {
    top: String,
    plan: Plan,
    seen: Seen,
}

pub async fn run(context: &Context, args: &Put) -> Outcome {
    let client = &context.client();
    let cancellations = sync::Cancellations::so_far(client).await?;
    let Prepared {
        top,
        mut plan,
        seen,
    } = prepare(context, args).await?;
    let shown = one_line(if top.is_empty() { "/" } else { &top });
    plan.notes.iter().for_each(|note| context.note(note));
    let held = args
        .unattended
        .then(|| Held::apply(&context.dir, &top, &mut plan));
    let mut tally = Tally {
        unchanged: plan.unchanged,
        problems: plan.problems.clone(),
        warnings: plan.doubts.clone(),
        ..Tally::default()
    };
    if args.dry_run {
        tally.warnings.extend(lack_of_room(context, &plan).await?);
        return rehearse(context, &plan, tally, &shown);
    }
    review(context, &plan, args).await?;
    if let Some(Err(error)) = held.as_ref().map(Held::save) {
        return Err(Error::failed(format!(
            "cannot write to the data folder: {error}; see `pocketmesh doctor`"
        )));
    }
    let sent = cancellations
        .guard(send_all(context, &plan, &mut tally))
        .await?;
    let seen = cancellations
        .guard(remember(client, &top, &plan, &sent, seen))
        .await?;
    if let Err(error) = seen.save() {
        tracing::debug!(%error, "failed to save the cache of compared files");
    }
    // A file that was left out may be the new name of a stored one.
    if !tally.problems.is_empty() && !plan.deleted.is_empty() {
        plan.deleted.clear();
        context.note("--delete is skipped, because some files are left out");
    }
    // Removals come last, so that moved files find their bytes still in use.
    super::remove(context, &Vec::from_iter(plan.removals().cloned())).await?;
    tally.removed = plan.removals().filter(|path| is_file(path)).count() as u64;
    cancellations
        .guard(sync::until_safe(context, args.patience))
        .await?;
    tally.report(context, &format!("safe at the keepers, as {shown}"))
}

/// Asks and refuses as `put` would, but stores nothing. Returns the stored path of the source.
pub async fn vet(context: &Context, args: &Put) -> Result<String, Error> {
    let prepared = prepare(context, args).await?;
    review(context, &prepared.plan, args).await?;
    Ok(prepared.top)
}

async fn prepare(context: &Context, args: &Put) -> Result<Prepared, Error> {
    let client = &context.client();
    let root = args
        .source
        .canonicalize()
        .map_err(|error| Error::unreadable("the source", &args.source, &error))?;
    let activity = Activity::new(context, &[]);
    activity.show("asking the keepers what they have");
    activity.wait_for(client.call(SURVEY_STORAGE, ())).await?;
    activity.show("comparing the files with the storage");
    let to = destination(client, args, &root).await?;
    let selection = args.selection.clone();
    let data_folder = context.dir.clone();
    let comparing = spawn_blocking(move || compare(to, &selection, &data_folder));
    activity.wait_for(comparing).await.map_err(Error::failed)?
}

fn compare(to: Destination, selection: &Selection, data_folder: &Path) -> Result<Prepared, Error> {
    let mut seen = Seen::load(data_folder, &to.root);
    let tree = Tree::walk(&to.root, &to.top, &tree::exclusions(selection, &to.root)?);
    let plan = Plan::new(tree, &to, selection, &mut seen)?;
    Ok(Prepared {
        top: to.top,
        plan,
        seen,
    })
}

/// Fails if the plan cannot fit, or if the person declines it.
async fn review(context: &Context, plan: &Plan, args: &Put) -> Result<(), Error> {
    if !args.selection.ignore_room
        && let Some(lack) = lack_of_room(context, plan).await?
    {
        return Err(sync::partial(format!(
            "nothing was stored, because {lack}: ask their owners for more `keep space` or for \
             `keep allow`, leave files out with --exclude, or try with --ignore-room"
        )));
    }
    warn(&plan.doubts);
    if plan.doubts.is_empty() || question::terminal().is_none() {
        return Ok(());
    }
    let replaced = plan.items.values().filter(|it| it.replaces.is_some());
    let removed = plan.removals().filter(|path| is_file(path));
    let question = format!(
        "go on, replace {} and remove {}?",
        count(replaced.count() as u64, "stored file"),
        removed.count()
    );
    question::confirm(&question, args.selection.yes)
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        output::note(format!("warning: {}", one_line(warning)));
    }
}

async fn lack_of_room(context: &Context, plan: &Plan) -> Result<Option<String>, Error> {
    let own = status::own(context).await?;
    // The waiting bytes may be of cancelled or removed files, which are not sent.
    let room = own.room.map(|room| room.saturating_add(own.waiting_bytes));
    let Some(room) = room.filter(|&room| plan.bytes() > room) else {
        return Ok(None);
    };
    // The files may have moved here from any other stored folder.
    let client = context.client();
    let mut needed = plan.new_bytes(&paths::list(&client, "", true, None).await?);
    for (path, item) in &plan.items {
        needed = needed.saturating_sub(send::uploaded(&client, path, item).await?);
    }
    Ok((needed > room).then(|| {
        format!(
            "the keepers have no more room than {}, and {} are new",
            Size(room),
            Size(needed)
        )
    }))
}

/// Prints what the plan would do.
fn rehearse(context: &Context, plan: &Plan, mut tally: Tally, shown: &str) -> Outcome {
    for (path, item) in plan.items.iter().filter(|(path, _)| is_file(path)) {
        count_in(&mut tally, item, item.source.size());
        let verb = if item.replaces.is_some() {
            "replace"
        } else {
            "add"
        };
        tally.planned.insert(path.clone(), verb);
    }
    for path in plan.removals().filter(|path| is_file(path)) {
        tally.removed += 1;
        tally.planned.insert(path.clone(), "remove");
    }
    if !context.json {
        let lines = tally
            .planned
            .iter()
            .map(|(path, verb)| format!("{verb:8}{}\n", paths::shown(path)));
        output::text(String::from_iter(lines))?;
    }
    warn(&tally.warnings);
    tally.report(context, &format!("would be stored, as {shown}"))
}

fn count_in(tally: &mut Tally, item: &Item, bytes: u64) {
    tally.files += u64::from(!item.source.about.is_dir());
    tally.replaced += u64::from(item.replaces.is_some());
    tally.bytes += bytes;
}

/// Returns the paths that the daemon has taken.
async fn send_all<'a>(
    context: &Context,
    plan: &'a Plan,
    tally: &mut Tally,
) -> Result<HashSet<&'a String>, Error> {
    let client = &context.client();
    let activity = Activity::new(context, &[]);
    activity.show("storing");
    let read = &ProgressBar::hidden();
    let mut sending = stream::iter(&plan.items)
        .map(|(path, item)| async move { (path, item, send::send(client, read, path, item).await) })
        .buffer_unordered(FILES_AT_ONCE);
    let work = async {
        let mut taken = HashSet::new();
        while let Some((path, item, sent)) = sending.next().await {
            match sent {
                Ok(bytes) => {
                    count_in(tally, item, bytes);
                    taken.insert(path);
                }
                Err(Trouble::File(why)) => tally
                    .problems
                    .push(format!("{}: {why}", item.source.place.display())),
                Err(Trouble::All(error)) => {
                    return Err(error.advise("the same command then continues"));
                }
            }
        }
        Ok(taken)
    };
    let total = plan.bytes();
    let describe = |StorageTransfers { upload, .. }| {
        // The daemon knows only the files that it was handed so far.
        let ahead = total.saturating_sub(read.position());
        let transfer = sync::rescaled(upload, upload.bytes_done, upload.bytes_total + ahead);
        format!("sending to the keepers: {}", progress::line(&transfer))
    };
    sync::showing(client, &activity, describe, work).await
}

/// Spares the next `put` from reading the files that this one has compared or sent.
async fn remember(
    client: &Client,
    top: &str,
    plan: &Plan,
    sent: &HashSet<&String>,
    mut seen: Seen,
) -> Result<Seen, Error> {
    if !sent.is_empty() {
        for file in paths::list(client, top, true, None).await? {
            if let Some(item) = plan.items.get(&file.path)
                && sent.contains(&file.path)
                && plan::looks_same(&file, &item.source)
            {
                seen.note(&item.source.about, &file.etag);
            }
        }
    }
    Ok(seen)
}

async fn destination(client: &Client, args: &Put, root: &Path) -> Result<Destination, Error> {
    let name = paths::stored(
        args.source
            .file_name()
            .or(root.file_name())
            .unwrap_or_default(),
    );
    let path = args.path.as_deref().map_or(&*name, paths::typed);
    if paths::local(path).is_none() {
        return Err(Error::usage(format!(
            "{path} is no plain path: leave out `.`, `..` and doubled slashes"
        )));
    }
    if root.ancestors().any(Home::is_data_folder) || !(root.is_dir() || root.is_file()) {
        let source = args.source.display();
        return Err(Error::usage(format!(
            "{source} is a peer's data, or neither a file nor a folder: name another"
        )));
    }
    // A pattern such as `*.txt` may have become two names.
    let second = args
        .path
        .as_ref()
        .and_then(|it| Path::new(it).canonicalize().ok());
    if second.is_some_and(|it| it.is_file() && it != root) {
        return Err(Error::usage(format!(
            "{path} is another file here: put each by itself, or write storage:{path}"
        )));
    }
    let folder = paths::folder(path);
    let inside = paths::list(client, &folder, root.is_dir(), None).await?;
    let top = match root.is_dir() {
        true => folder,
        false if path == folder || !inside.is_empty() => folder + &name,
        false => path.into(),
    };
    for (end, _) in top.match_indices('/') {
        if let Some(file) = paths::file(client, &top[..end], None).await? {
            return Err(Error::usage(format!(
                "{} is a stored file: name another path",
                file.path
            )));
        }
    }
    let stored = if root.is_dir() {
        inside
    } else {
        Vec::from_iter(paths::file(client, &top, None).await?)
    };
    Ok(Destination {
        root: root.into(),
        top,
        stored,
    })
}
