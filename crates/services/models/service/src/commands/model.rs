//! `model`: the files of weights that the daemon keeps under names. specs/protocol/models.md §1.

mod available;
mod download;
mod file;
mod hub;
mod partial;
mod quantisation;
mod share;
pub mod shared;

use crate::args::{self, AddModel};
use download::{Download, Fetched};
use pocketmesh_api::{ClientError, blob::PUT_BLOB};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, table::Table, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    ui::activity::Activity,
};
use pocketmesh_home::Size;
use pocketmesh_io::spawn_blocking;
use pocketmesh_jobs::sources;
use pocketmesh_models_api::{
    ADD_MODEL, LIST_MODELS, Model, ModelKind, PREFER_MODEL, Plan, PreferModel, REMOVE_MODEL,
    RemoveModel, STOP_MODEL, StopModel,
};
use std::io::Cursor;
use std::path::Path;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: args::Model) -> Outcome {
    let client = context.client();
    match command {
        args::Model::Add(args) => {
            pocketmesh_cli::background::offer(context).await?;
            let is_from_hub = args.from_hub.is_some();
            let interrupted = wait::interrupted().map_err(Error::failed)?;
            let model = tokio::select! {
                added = add(context, args) => added?,
                () = interrupted => return Err(Error::interrupted("add the model again to use it")),
            };
            show(context, &model)?;
            if is_from_hub && model.description.revision.is_none() {
                context.note("the hub names no commit, so the download was not pinned to one");
            }
            context.note(shared::next_step(
                context,
                model.description.kind,
                &model.name,
            ));
        }
        args::Model::List {
            available: true, ..
        } => available::list(context)?,
        args::Model::Default { name } => show(
            context,
            &client.call(PREFER_MODEL, &PreferModel { name }).await?,
        )?,
        args::Model::List { shared: true, .. } => {
            shared::list(context, &shared::models(context, false).await?)?
        }
        args::Model::List { .. } => list_all(context).await?,
        args::Model::Show { name } => show_any(context, &name).await?,
        args::Model::Share(args) => share::run(context, args).await?,
        args::Model::Unshare { name } => {
            share::unshare(context, &name).await?;
            if context.json {
                output::json(&serde_json::json!({"unshared": name}))?;
            }
        }
        args::Model::Use { name, only } => shared::choose(context, &name, &only).await?,
        args::Model::Stop { name } => {
            client.call(STOP_MODEL, &StopModel { name }).await?;
            list(context, &client.call(LIST_MODELS, ()).await?)?;
        }
        args::Model::Rm { name } => {
            if !shared::forget(context, &name).await? {
                let request = RemoveModel { name };
                client.call(REMOVE_MODEL, &request).await?;
                share::on_removed(context, &request.name).await?;
            }
            list(context, &client.call(LIST_MODELS, ()).await?)?;
        }
    }
    Ok(Exit::Complete)
}

async fn add(context: &Context, args: AddModel) -> Result<Model, Error> {
    let download = match (&args.from_hub, &args.from_package) {
        (Some(id), _) => Some(Download::hub(id, args.revision)?),
        (_, Some(package)) => Some(Download::package(package)?),
        (None, None) => None,
    };
    let path = args.path.unwrap_or_default();
    let source = download
        .as_ref()
        .map_or(&*path, |from| Path::new(from.name()));
    let shown = source.display().to_string();
    let name = args.name.unwrap_or_else(|| default_name(source));
    Model::check_name(&name).map_err(|why| Error::usage(why).advise("choose one with --name"))?;
    // Nobody should learn only after a long download that no daemon runs.
    let client = context.client();
    client.call(LIST_MODELS, ()).await?;

    let activity = Activity::new(context, &[]);
    let fetched = download.as_ref().map(Download::folder).transpose()?;
    let revision = match download.as_ref().zip(fetched.as_ref()) {
        Some((download, folder)) => download.fetch(folder, &activity).await?,
        None => None,
    };
    let path = fetched.as_ref().map_or(path, |folder| folder.path().into());
    activity.show("checking the model");
    let loading = spawn_blocking(move || file::load(&path, &shown));
    let loaded = activity.wait_for(loading).await.map_err(Error::failed)?;
    // After a full disk, the download is still good.
    if loaded
        .as_ref()
        .is_err_and(|error| error.exit == Exit::Usage)
    {
        fetched.iter().for_each(Fetched::discard);
    }
    let (weights, mut description) = loaded?;
    description.revision = revision;
    activity.show("storing the model");
    let chunks = match weights {
        file::Weights::Bytes(bytes) => sources::chunks(Cursor::new(bytes)),
        file::Weights::File(file) => file.open().await?,
        // An open file outlives its name.
        file::Weights::Joined(file) => sources::Source::File(file.path().into()).open().await?,
    };
    let blob = activity.wait_for(client.call(PUT_BLOB, chunks)).await?.id;
    let request = pocketmesh_models_api::AddModel {
        name,
        blob,
        description,
    };
    let model = client.call(ADD_MODEL, &request).await?;
    fetched.iter().for_each(Fetched::discard);
    Ok(model)
}

fn default_name(source: &Path) -> String {
    let file = source.file_name().unwrap_or_default().to_string_lossy();
    if let Some((stem, _)) = pocketmesh_models::parts::stem_and_count(&file) {
        return stem.to_lowercase();
    }
    // In `Qwen2.5`, the dot begins no extension.
    let name = if file::is_model_file(source) {
        source.file_stem()
    } else {
        source.file_name()
    };
    name.unwrap_or(source.as_os_str())
        .to_string_lossy()
        .to_lowercase()
}

/// Own models come first, because the search for shared ones takes a moment.
async fn list_all(context: &Context) -> Result<(), Error> {
    let own = context.client().call(LIST_MODELS, ()).await?;
    if context.json {
        return list(context, &own);
    } else if !own.is_empty() {
        list(context, &own)?;
    }
    let shared = shared::models(context, false).await?;
    match (own.is_empty(), shared.is_empty()) {
        (true, true) => list(context, &own),
        (true, false) => shared::list(context, &shared),
        (false, true) => Ok(()),
        (false, false) => output::text("\n").and_then(|()| shared::list(context, &shared)),
    }
}

async fn show_any(context: &Context, name: &str) -> Result<(), Error> {
    let own = context.client().call(LIST_MODELS, ()).await?;
    let missing = match Model::find(&own, name, None) {
        Ok(model) => return show(context, model),
        Err(failure) => ClientError::Failed(failure),
    };
    // Scripts ask with `model show` whether they have to add a model.
    let mut chosen = shared::models(context, true).await?;
    chosen.retain(|model| model.is_chosen);
    let name = shared::find(context, chosen, name)
        .map_err(|_| missing)?
        .name;
    let model = shared::find(context, shared::models(context, false).await?, &name)?;
    shared::show(context, &model)
}

fn list(context: &Context, models: &[Model]) -> Result<(), Error> {
    if context.json {
        return output::json(&models);
    }
    if models.is_empty() {
        let program = &context.program;
        context.note(format!(
            "no models: `{program} model add --help` suggests some"
        ));
        return Ok(());
    }
    let mut table = Table::new(&["name", "can", ">size", ">memory", "licence", "hash"]);
    for model in models {
        let kind = model.description.kind;
        let has_rival = models
            .iter()
            .any(|it| it != model && it.description.kind == kind);
        let is_default = has_rival && Model::find(models, "", Some(kind)) == Ok(model);
        table.row([
            model.name.clone(),
            format!(
                "{}{}",
                kind.name(),
                if is_default { " (default)" } else { "" }
            ),
            Size(model.len).to_string(),
            Size(Plan::new(model, 1).memory()).to_string(),
            licence(model),
            model.blob.short(),
        ]);
    }
    for loss in models.iter().filter_map(Model::loss) {
        context.note(one_line(&pocketmesh_api::reason::line(&loss)));
    }
    output::text(table.to_string())
}

fn show(context: &Context, model: &Model) -> Result<(), Error> {
    if context.json {
        return output::json(model);
    }
    let about = &model.description;
    let tokens = quantity::grouped(about.context.into());
    let width = quantity::grouped(about.dimensions.into());
    let work = match about.kind {
        ModelKind::Embed => format!("embed the first {tokens} tokens of a text in {width} numbers"),
        ModelKind::Generate if about.generation.is_some_and(|it| it.thinks) => {
            format!("generate, chat and think, within {tokens} tokens")
        }
        ModelKind::Generate => format!("generate and chat, within {tokens} tokens"),
        ModelKind::Rerank => format!("score a query and a text, within {tokens} tokens"),
        ModelKind::Classify => format!("classify pictures into {width} classes"),
    };
    let architecture = one_line(&about.architecture);
    let weights = quantity::grouped(about.parameters);
    let mut rows = vec![
        ("name", model.name.clone()),
        ("can", work),
        (
            "architecture",
            format!("{architecture} (checked), {weights} weights"),
        ),
        ("size", Size(model.len).to_string()),
        ("memory", memory(model)),
        ("licence", licence(model)),
        ("hash", model.blob.to_string()),
    ];
    rows.extend(
        about
            .revision
            .as_deref()
            .map(|it| ("revision", one_line(it))),
    );
    rows.extend(model.renewal().map(|advice| ("note", advice.into())));
    let rows = rows
        .iter()
        .map(|(label, text)| format!("{label:<14}{text}"));
    output::page(Vec::from_iter(rows).join("\n"))
}

fn memory(model: &Model) -> String {
    let [usual, longest] = [Plan::new(model, 1), Plan::longest(model)];
    let text = format!("at most {} for a task", Size(usual.memory()));
    if usual.context == longest.context {
        return text;
    }
    let [few, all] = [usual.context, longest.context].map(|it| quantity::grouped(it.into()));
    format!(
        "{text} of {few} tokens, and {} for {all}",
        Size(longest.memory())
    )
}

fn licence(model: &Model) -> String {
    one_line(model.description.licence.as_deref().unwrap_or("not stated"))
}
