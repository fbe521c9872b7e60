//! `site publish`: hashes a folder, and uploads what the daemon lacks.

use super::{
    doubts,
    folder::{self, Folder, INDEX, Source},
    follow::{self, is_settled},
};
use crate::{
    api::{self, PublishSite},
    args::Publish,
};
use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending::if_priced, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    ui::{activity::Activity, question::confirm, transfer, twelve_words},
    which_peer,
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_jobs::sources;
use pocketmesh_types::{
    BlobId, Hash, Output, PeerId, limits,
    site::{self, Domain, SiteName, SitePatterns},
    size::Size,
    tree::File,
};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

const UPLOADS_AT_ONCE: usize = 16;
const LEFT_OUT_SHOWN: usize = 8;

pub async fn run(context: &Context, args: Publish) -> Outcome {
    let domains = domains(args.domain)?;
    let saved =
        pocketmesh_sites::saved_patterns(&context.dir, &args.label).map_err(Error::failed)?;
    let given = SitePatterns {
        include: args.include,
        exclude: args.exclude,
    };
    let mut folder = folder::read(&args.dir, &saved.patterns, &given)?;
    let patterns = folder.patterns.clone();
    note_patterns(context, &patterns);
    // An excluded file goes offline at once, even if its name has a hash.
    let hides_more = pocketmesh_sites::hides_more(&patterns, &saved.patterns);
    ensure_index(context, &mut folder, args.spa == Some(true))?;
    doubts::review_rules(&args.dir, &folder)?;
    let before = published(context, &args.label).await;
    if args.dry_run {
        // A dry run needs no daemon.
        if let Ok(Some(site)) = &before {
            doubts::warn_of_update(context, site, &folder, saved.may_lack_some).await?;
        }
        return list(context, &folder);
    }
    let before = before?;
    let chosen = chosen(context, &args.with).await?;
    let edges = args.edges.or_else(|| {
        u8::try_from(chosen.as_ref()?.len())
            .ok()
            .filter(|&count| count > 0)
    });
    note_left_out(context, &folder, LEFT_OUT_SHOWN);
    match &before {
        None => ask(&folder, args.yes)?,
        Some(site) => {
            if doubts::warn_of_update(context, site, &folder, saved.may_lack_some).await? {
                confirm("replace the site with it, in PUBLIC?", args.yes)?;
            }
        }
    }

    let had_words = twelve_words::saved(context)?.is_some();
    let request = PublishSite {
        label: args.label,
        trees: upload(context, folder).await?,
        spa: args.spa,
        require: args.require,
        edges,
        chosen,
        domains,
        fresh: Some(args.fresh || hides_more),
        patterns: Some(patterns),
    };
    let name = submit(context, &request).await?;
    // Standard error may go to the log of a build, so the words themselves are not shown.
    if !had_words {
        context.note(format!(
            "If this device is lost, you need the label and your site recovery phrase.\n\
             Print the phrase with `{} site words`, and write it on paper.",
            context.program
        ));
    }
    let hires =
        before.is_none() || edges.is_some() || args.require.is_some() || !args.with.is_empty();
    follow::change(context, name, |site| {
        is_settled(site) && !(site.is_searching && (hires || site.edges.is_empty()))
    })
    .await
}

fn ensure_index(context: &Context, folder: &mut Folder, is_spa: bool) -> Result<(), Error> {
    if folder.files.contains_key(INDEX) {
        return Ok(());
    }
    if is_spa {
        return Err(Error::usage(
            "--spa needs an index.html: name the folder that the build has written",
        ));
    }
    context.note("there is no index.html, so readers get a list of the files");
    folder.add_listings()
}

/// `None` leaves the chosen edges as they are.
async fn chosen(context: &Context, with: &[String]) -> Result<Option<Vec<PeerId>>, Error> {
    let mut peers = match with {
        [] => return Ok(None),
        [any] if any == "any" => Vec::new(),
        names => which_peer::named(context, names).await?,
    };
    peers.sort();
    peers.dedup();
    Ok(Some(peers))
}

/// The owner's site with this label, unless it is removed.
async fn published(context: &Context, label: &str) -> Result<Option<api::Site>, Error> {
    let own = context.client().call(api::GET_SITES, ()).await?.own;
    Ok(own
        .into_iter()
        .find(|it| it.label == label && !it.is_removed))
}

/// `None` leaves the domains as they are.
fn domains(mut named: Vec<Domain>) -> Result<Option<Vec<Domain>>, Error> {
    let mut seen = BTreeSet::new();
    named.retain(|it| seen.insert(it.clone()));
    match &named[..] {
        [] => Ok(None),
        [only] if only.as_str() == "none" => Ok(Some(Vec::new())),
        all if all.iter().all(|it| it.as_str().contains('.')) => Ok(Some(named)),
        _ => Err(Error::usage(
            "--domain takes whole domains such as example.org, or `none` alone",
        )),
    }
}

async fn submit(context: &Context, request: &PublishSite) -> Result<SiteName, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("compressing the files");
    Ok(activity
        .wait_for(context.client().call(api::PUBLISH_SITE, request))
        .await?)
}

fn list(context: &Context, folder: &Folder) -> Outcome {
    if context.json {
        output::json(
            &json!({ "files": Vec::from_iter(folder.files.keys()), "left_out": folder.left_out }),
        )?;
    } else {
        output::text(String::from_iter(
            folder.files.keys().map(|path| one_line(path) + "\n"),
        ))?;
        note_left_out(context, folder, usize::MAX);
    }
    Ok(Exit::Complete)
}

fn note_patterns(context: &Context, patterns: &SitePatterns) {
    let include = patterns.include.iter().map(|it| format!("--include={it}"));
    let exclude = patterns.exclude.iter().map(|it| format!("--exclude={it}"));
    let flags = Vec::from_iter(include.chain(exclude));
    if !flags.is_empty() {
        context.note(one_line(&format!("the site has {}", flags.join(" "))));
    }
}

fn note_left_out(context: &Context, folder: &Folder, most: usize) {
    let (shown, rest) = folder.left_out.split_at(most.min(folder.left_out.len()));
    let more = if rest.is_empty() {
        String::new()
    } else {
        format!(" and {} more, which --dry-run names", rest.len())
    };
    if !shown.is_empty() {
        context.note(format!(
            "left out: {}{more}; see --include",
            shown.join(", ")
        ));
    }
}

fn ask(folder: &Folder, yes: bool) -> Result<(), Error> {
    output::note(format!(
        "This makes {} ({}) PUBLIC. Anyone may read and copy them, and copies outlast a removal.{}",
        quantity::count(folder.files.len() as u64, "file"),
        Size(folder.files.values().map(Source::len).sum()),
        if_priced("\nEach edge that serves them is paid by the hour, from your credit."),
    ));
    confirm("publish?", yes)
}

fn hash(source: &Source, bar: &ProgressBar) -> Result<Output, Error> {
    let mut hasher = blake3::Hasher::new();
    match source {
        Source::Made(text) => drop(hasher.update(text.as_bytes())),
        Source::File { place, .. } => fs::File::open(place)
            .and_then(|file| {
                std::io::copy(
                    &mut std::io::BufReader::with_capacity(1 << 16, bar.wrap_read(file)),
                    &mut hasher,
                )
                .map(drop)
            })
            .map_err(|error| Error::unreadable("the file", place, &error))?,
    }
    Ok(Output {
        id: BlobId(Hash(hasher.finalize().into())),
        len: hasher.count(),
    })
}

/// The trees of a folder, and the source of each blob.
fn survey(
    folder: Folder,
    bar: &ProgressBar,
) -> Result<(Vec<Output>, BTreeMap<Output, Source>), Error> {
    let mut blobs = BTreeMap::new();
    let mut add = |source| hash(&source, bar).inspect(|&blob| drop(blobs.insert(blob, source)));
    let files = folder.files.into_iter().map(|(path, source)| {
        Ok(File {
            path,
            content: add(source)?,
        })
    });
    let trees = site::trees(files.collect::<Result<_, Error>>()?).map_err(Error::usage)?;
    let trees = trees
        .iter()
        .map(|tree| add(Source::Made(tree.to_text())))
        .collect::<Result<_, _>>()?;
    Ok((trees, blobs))
}

async fn upload(context: &Context, folder: Folder) -> Result<Vec<Output>, Error> {
    let activity = Activity::new(context, &[]);
    activity.show_transfer(
        "reading the folder",
        folder.files.values().map(Source::len).sum(),
    );
    let bar = activity.bytes().clone();
    let (trees, blobs) = activity
        .wait_for(spawn_blocking(move || survey(folder, &bar)))
        .await
        .map_err(Error::failed)??;
    let mut lacking = Vec::new();
    for some in Vec::from_iter(blobs.keys().copied()).chunks(limits::TREE_FILES_MAX) {
        lacking.extend(
            context
                .client()
                .call(api::STAGE_SITE, &some.to_vec())
                .await?,
        );
    }
    activity.bytes().set_position(0);
    activity.show_transfer(
        "copying the new files",
        lacking.iter().map(|blob| blob.len).sum(),
    );
    let sending =
        stream::iter(&lacking).map(|blob| send(context, activity.bytes(), blob.id, &blobs[blob]));
    activity
        .wait_for(
            sending
                .buffer_unordered(UPLOADS_AT_ONCE)
                .try_collect::<()>(),
        )
        .await?;
    drop(activity);
    lacking.retain(|blob| !trees.contains(blob));
    let bytes = Size(lacking.iter().map(|blob| blob.len).sum());
    context.note(format!(
        "{} ({bytes})",
        quantity::count(lacking.len() as u64, "new file")
    ));
    Ok(trees)
}

async fn send(
    context: &Context,
    bar: &ProgressBar,
    id: BlobId,
    source: &Source,
) -> Result<(), Error> {
    let body = match source {
        Source::Made(text) => stream::iter([Ok(text.clone().into())]).boxed(),
        Source::File { place, .. } => sources::chunks(
            tokio::fs::File::open(place)
                .await
                .map_err(|error| Error::unreadable("the file", place, &error))?,
        ),
    };
    if context
        .client()
        .call(api::PUT_SITE_BLOB, transfer::watch(bar, body))
        .await?
        .id
        != id
    {
        return Err(Error::failed(
            "a file changed while it was read, so nothing is published: run the command again",
        ));
    }
    Ok(())
}
