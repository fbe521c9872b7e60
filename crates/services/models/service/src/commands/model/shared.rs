//! The models that other devices share: lists them, and lets the owner choose one.

use crate::commands::api::ModelAccess;
use pocketmesh_api::ClientError;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending::if_priced, table::Table, terminal::one_line},
    grants,
    outcome::Error,
    output,
    ui::{activity::Activity, question},
};
use pocketmesh_home::Size;
use pocketmesh_jobs::run::row;
use pocketmesh_models_api::{
    LIST_MODELS, Model, ModelKind,
    sharing::{
        Basis, CHOOSE_SHARED, ChooseShared, FORGET_SHARED, ForgetShared, HolderState, LIST_SHARED,
        ListShared, ModelHolder, SharedModel, Target,
    },
};
use pocketmesh_types::Hash;

/// Asks the other devices, unless the `cached` list will do.
pub async fn models(context: &Context, cached: bool) -> Result<Vec<SharedModel>, Error> {
    let activity = Activity::new(context, &[]);
    if !cached {
        activity.show_unlogged("asking other devices for their models");
    }
    let request = ListShared {
        cached,
        renews: false,
    };
    Ok(context.client().call(LIST_SHARED, request).await?)
}

/// The model that a command names. A person who names a shared one is asked whether to use it.
pub async fn target(context: &Context, name: &str, kind: ModelKind) -> Result<Target, Error> {
    let own = context.client().call(LIST_MODELS, ()).await?;
    if let Ok(target) = Target::find(&own, &models(context, true).await?, name, kind) {
        if name.is_empty() && matches!(target, Target::Shared(_)) {
            context.note(row("asks", format!("the shared model {}", target.name())));
        }
        return Ok(target);
    }
    let shared = models(context, false).await?;
    let named = shared
        .iter()
        .find(|it| it.kind == kind && it.is_called(name));
    if let Some((model, terminal)) = named.zip(question::person(context)) {
        let text = format!(
            "`{}` runs elsewhere: {}. Use it?",
            model.name,
            terms(&model.holders)
        );
        if question::ask(&terminal, &text).unwrap_or(false) {
            return agree(context, model).await.map(Target::Shared);
        }
    }
    Ok(Target::find(&own, &shared, name, kind).map_err(ClientError::Failed)?)
}

/// `model use`
pub async fn choose(context: &Context, name: &str, only: &[String]) -> Result<(), Error> {
    pocketmesh_cli::background::offer(context).await?;
    let mut listed = models(context, false).await?;
    let replaced = take_replaced(&mut listed, name);
    let mut model = find(context, listed, name)?;
    if only.is_empty() {
        model.holders.retain(|it| it.state != HolderState::Refuted);
    } else {
        let all = model.holders.iter().map(|it| (it.peer, it.name.clone()));
        let all = grants::Devices::from_iter(all);
        let mut wanted = grants::Devices::new();
        for name in only {
            let found = grants::matching(&all, name);
            if found.is_empty() {
                let error = Error::usage(format!("`{}` does not share this model", one_line(name)));
                return Err(error.advise(format!("name one of {}", grants::names_of(&all))));
            }
            wanted.extend(found);
        }
        model.holders.retain(|it| wanted.contains_key(&it.peer));
    }
    if let Some(id) = replaced {
        context
            .client()
            .call(FORGET_SHARED, &ForgetShared { id })
            .await?;
        let text = match model.kind {
            ModelKind::Embed => "this is another model; do not mix its vectors with earlier ones",
            _ => "this is another model than before",
        };
        output::note(row("changed", text));
    }
    let model = agree(context, &model).await?;
    show(context, &model)?;
    context.note(next_step(context, model.kind, &model.name));
    // Without a port, the commands still work.
    if let Ok(access) = ModelAccess::tell(context).await {
        let program = &context.program;
        context.note(format!(
            "for Ollama's clients, set OLLAMA_HOST={}",
            access.ollama_host()
        ));
        context.note(format!("for other programs, see `{program} api --models`"));
    }
    Ok(())
}

/// If the hosts of a chosen model now offer another one under its name, that one is meant.
/// Returns the id of the former.
fn take_replaced(models: &mut Vec<SharedModel>, name: &str) -> Option<Hash> {
    let is_gone = |it: &SharedModel| it.holders.iter().all(|it| it.state == HolderState::Away);
    let index = models
        .iter()
        .position(|it| it.is_chosen && it.is_called(name) && is_gone(it))?;
    let old = models[index].clone();
    let is_successor = |model: &&mut SharedModel| {
        let was_host = |new: &ModelHolder| old.holders.iter().any(|it| it.peer == new.peer);
        model
            .name
            .split_once('@')
            .is_some_and(|(name, _)| name == old.name)
            && model.holders.iter().any(was_host)
    };
    models
        .iter_mut()
        .find(is_successor)?
        .name
        .clone_from(&old.name);
    models.remove(index);
    Some(old.id)
}

/// Stops using the chosen model of this whole name. Returns whether there was one.
pub async fn forget(context: &Context, name: &str) -> Result<bool, Error> {
    let mut models = models(context, true).await?.into_iter();
    let Some(SharedModel { id, name, .. }) = models.find(|it| it.is_chosen && it.is_called(name))
    else {
        return Ok(false);
    };
    let request = ForgetShared { id };
    context.client().call(FORGET_SHARED, &request).await?;
    context.note(format!("this device no longer uses the shared `{name}`"));
    Ok(true)
}

/// The model of this name, or else the only one whose name contains it.
pub fn find(
    context: &Context,
    mut models: Vec<SharedModel>,
    name: &str,
) -> Result<SharedModel, Error> {
    let part = Model::untagged(name).to_lowercase().replace(':', "-");
    let is_whole = models.iter().any(|it| it.name == part);
    models.retain(|it| it.name == part || !is_whole && it.name.contains(&part));
    let see = format!("see `{} model list`", context.program);
    match &models[..] {
        [model] => Ok(model.clone()),
        [] => {
            let error = format!("no device in reach shares `{}` with you", one_line(name));
            Err(Error::usage(error).advise(see))
        }
        [first, second, ..] => Err(Error::usage(format!(
            "different models fit, such as `{}` and `{}`: {see}",
            first.name, second.name
        ))),
    }
}

async fn agree(context: &Context, model: &SharedModel) -> Result<SharedModel, Error> {
    let request = ChooseShared {
        id: model.id,
        holders: model.holders.iter().map(|it| it.peer).collect(),
        price_max: model.holders.iter().map(|it| it.price).max(),
    };
    Ok(context.client().call(CHOOSE_SHARED, &request).await?)
}

pub fn list(context: &Context, models: &[SharedModel]) -> Result<(), Error> {
    if context.json {
        return output::json(&models);
    } else if models.is_empty() {
        context.note("no device in reach shares a model with you");
        return Ok(());
    }
    let mut table = Table::new(&["shared model", "can", "answers", "chosen", "hosts"]);
    for model in models {
        let answers = model.file.map_or("unchecked", |_| "replayable");
        let chosen = match (model.is_chosen, model.is_default) {
            (true, true) => "yes (default)",
            (true, false) => "yes",
            (false, _) => "no",
        };
        table.row([
            model.name.clone(),
            model.kind.name().into(),
            answers.into(),
            chosen.into(),
            holders(model),
        ]);
    }
    output::text(table.to_string())?;
    let has_news = |model: &&SharedModel| model.holders.iter().any(|it| !it.is_chosen);
    if let Some(model) = models.iter().find(has_news) {
        context.note(format!(
            "`{} model use {}` lets its present hosts answer and read your prompts",
            context.program, model.name
        ));
    }
    Ok(())
}

pub fn show(context: &Context, model: &SharedModel) -> Result<(), Error> {
    if context.json {
        return output::json(model);
    }
    let mut readers = model.holders.clone();
    readers.retain(|it| it.is_chosen || !model.is_chosen);
    let mut rows = vec![
        ("name", model.name.clone()),
        ("can", model.kind.name().into()),
        ("hosts", holders(model)),
        ("terms", terms(&readers)),
    ];
    if model.context > 0 {
        rows.push(("context", quantity::count(model.context.into(), "token")));
    }
    if !model.abilities.is_empty() {
        let names = Vec::from_iter(model.abilities.iter().map(String::as_str));
        rows.push(("abilities", one_line(&names.join(", "))));
    }
    if let Some(file) = model.file {
        let checks = "signed; a host of another owner checks them, unless you trust the first";
        rows.push(("answers", checks.into()));
        rows.push(("size", format!("{}, at its hosts", Size(file.len))));
        rows.push(("hash", file.id.to_string()));
    } else {
        let checks = "unchecked: they come from a server that the host runs";
        rows.push(("answers", checks.into()));
        if model.kind != ModelKind::Embed {
            let risk = "unless the server is Ollama, a fine-tuned replacement goes unnoticed";
            rows.push(("changes", risk.into()));
        }
    }
    let rows = rows.iter().map(|(label, it)| format!("{label:<14}{it}"));
    output::page(Vec::from_iter(rows).join("\n"))
}

/// Says what answers rest on, and what they have cost.
pub fn show_basis(context: &Context, basis: &Basis) {
    context.note(row("checks", one_line(&basis.summary)));
    if if_priced(basis.cost.0 > 0) {
        let cost = quantity::nano_roughly(basis.cost);
        context.note(row("cost", format!("{cost} nano-credits")));
    }
}

/// What a person is told who waits at this place of a queue.
pub fn waiting(place: u32) -> String {
    match place {
        0 => "waiting for an answer".into(),
        _ => format!("waiting at place {place} of the model's queue"),
    }
}

pub fn price(nano: u64) -> String {
    format!("{} for each token", quantity::count(nano, "nano-credit"))
}

fn holders(model: &SharedModel) -> String {
    let holders = model.holders.iter().map(|holder| {
        let note = match holder.state {
            HolderState::Refuted => " (gave a wrong answer)",
            _ if model.is_chosen && !holder.is_chosen => " (not chosen)",
            HolderState::Free => "",
            HolderState::Busy => " (busy)",
            HolderState::Paused => " (paused)",
            HolderState::Away => " (unavailable)",
        };
        format!("{}{note}", holder.name)
    });
    one_line(&Vec::from_iter(holders).join(", "))
}

fn terms(holders: &[ModelHolder]) -> String {
    let names = Vec::from_iter(holders.iter().map(|it| one_line(&it.name))).join(", ");
    let cost = match if_priced(holders.iter().map(|it| it.price).max()) {
        None | Some(0) => "it is free".into(),
        Some(nano) => format!("a host that answers or checks gets up to {}", price(nano)),
    };
    format!("{names} can read your prompts and the answers; {cost}")
}

pub fn next_step(context: &Context, kind: ModelKind, name: &str) -> String {
    let command = match kind {
        ModelKind::Embed => "embed -i texts.txt -o vectors.npy",
        ModelKind::Rerank => "rerank 'a question' -i texts.txt",
        ModelKind::Generate => "chat",
        ModelKind::Classify => "classify -i pictures",
    };
    format!("try `{} {command} --model {name}`", context.program)
}
