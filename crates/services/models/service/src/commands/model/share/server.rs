//! The terms on which `model share` shares the model of a server. specs/protocol/sharing.md §6.

use crate::args::ShareModel;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::Error,
    output,
    system::whole_file,
    ui::activity::Activity,
};
use pocketmesh_jobs::run::row;
use pocketmesh_models_api::{Model, ModelKind};
use pocketmesh_sharing::{Sample, Server, Software};
use pocketmesh_text::Limit;
use pocketmesh_types::Hash;
use std::path::Path;

const MAX_TOKENS: u64 = 8192;
const KEY: Limit = Limit {
    bytes: 4096,
    of: "a key",
    remedy: "name a file that holds only the key",
};
const UNNOTICED: &str = "this server tells models apart only by name and size. If you load a \
    fine-tuned or updated one, repeat this command with a new --label, so that its users learn of it";

/// Whether the command has an option that only a server takes.
pub fn has_options(args: &ShareModel) -> bool {
    names_model(args) || args.parallel.is_some() || args.max_tokens.is_some()
}

fn names_model(args: &ShareModel) -> bool {
    let texts = [&args.from, &args.model, &args.label];
    texts.iter().any(|it| it.is_some()) || args.key_file.is_some() || args.embeddings
}

/// Each option that is left out keeps its `earlier` value. `given` is the `name` as it was typed.
pub async fn of(
    context: &Context,
    given: &str,
    name: &str,
    args: &ShareModel,
    earlier: Option<&Server>,
) -> Result<Server, Error> {
    let mut server = with_options(args, earlier)?;
    // An owner must be able to narrow a share while its server is off.
    let changes_terms = has_options(args) || args.daily_limit.is_some();
    let changes_audience = args.fleet || args.mesh || !args.with.is_empty();
    if !names_model(args) && (changes_terms || changes_audience) {
        return Ok(server);
    }
    let activity = Activity::new(context, &[]);
    activity.show("trying one request, for which the server may have to load the model");
    let inspected = activity.wait_for(inspect(&mut server, given, args)).await;
    drop(activity);
    let software = inspected?;
    server.label = label(context, name, args, &server, earlier)?;
    context.note(row("found", describe(software, &server)));
    if !software.has_digests() && server.sample.is_empty() {
        output::note(format!("warning: {UNNOTICED}"));
    }
    Ok(server)
}

fn with_options(args: &ShareModel, earlier: Option<&Server>) -> Result<Server, Error> {
    let mut server = earlier.cloned().unwrap_or(Server {
        url: String::new(),
        key: None,
        model: String::new(),
        kind: ModelKind::Generate,
        label: Hash::default(),
        parallel: 1,
        max_tokens: MAX_TOKENS,
        facts: None,
        sample: Sample::default(),
    });
    if let Some(address) = &args.from {
        let url = Server::base_url(address).map_err(Error::usage)?;
        // One server must not get the key of another.
        if url != server.url {
            server.key = None;
            server.kind = ModelKind::Generate;
        }
        server.url = url;
    }
    if let Some(path) = &args.key_file {
        server.key = Some(read_key(path)?);
    }
    if args.embeddings {
        server.kind = ModelKind::Embed;
    }
    server.parallel = args.parallel.unwrap_or(server.parallel);
    server.max_tokens = args.max_tokens.unwrap_or(server.max_tokens);
    Ok(server)
}

async fn inspect(server: &mut Server, given: &str, args: &ShareModel) -> Result<Software, Error> {
    let url = server.url.clone();
    let failed = |error| Error::failed(error).at(&url);
    let (software, listed) = server.models().await.map_err(failed)?;
    // `qwen3:8b` and `qwen3-8b` have the same name here, and only the first names a model there.
    let is_named = listed
        .iter()
        .any(|it| is_same(it, given) && given.contains(':'));
    if args.model.is_some() || is_named || !listed.contains(&server.model) {
        server.model = pick(software, listed, given, args.model.as_deref())?;
    }
    server.inspect().await.map_err(failed)?;
    Ok(software)
}

/// It decides the model's id. So it stays as long as the model does, and no longer.
fn label(
    context: &Context,
    name: &str,
    args: &ShareModel,
    server: &Server,
    earlier: Option<&Server>,
) -> Result<Hash, Error> {
    let fingerprint = server.facts().fingerprint;
    let is_replaced = |earlier: &&Server| match earlier.facts().fingerprint {
        None => earlier.model != server.model,
        before => before != fingerprint,
    };
    let replaced = earlier.filter(is_replaced);
    let stated = args.label.as_ref().map(String::as_bytes);
    let stated = stated.map(|it| Hash::of_parts("pocketmesh model label 1", &[it]));
    if stated.is_some() && stated == replaced.map(|it| it.label) {
        let error = Error::usage("the server has another model than the one with this label");
        return Err(error.advise("give it a new --label, so that nobody mixes the two"));
    } else if replaced.is_some() {
        let text = "this is another model than before: its users have to repeat `model use`";
        output::note(row("changed", text));
    }
    let kept = earlier.filter(|_| replaced.is_none()).map(|it| it.label);
    let me = context.home()?.seed().map_err(Error::failed)?.peer();
    let parts = [&me.0, name.as_bytes(), &fingerprint.unwrap_or_default().0];
    let own = Hash::of_parts("pocketmesh unlabelled model 2", &parts);
    Ok(stated.or(kept).unwrap_or(own))
}

fn describe(software: Software, server: &Server) -> String {
    let facts = server.facts();
    let mut parts = vec![software.to_string()];
    if facts.context > 0 {
        let tokens = quantity::count(facts.context.into(), "token");
        parts.push(format!("a context of {tokens}"));
    }
    if server.kind == ModelKind::Embed {
        parts.push(format!("vectors of {} numbers", facts.dimensions));
    } else {
        parts.extend(facts.abilities);
    }
    parts.join(", ")
}

fn is_same(listed: &str, name: &str) -> bool {
    Model::untagged(listed) == Model::untagged(name)
}

/// The server's model of the wanted name. Other servers than Ollama name their only one by its file.
fn pick(
    software: Software,
    listed: Vec<String>,
    name: &str,
    wanted: Option<&str>,
) -> Result<String, Error> {
    let name = wanted.unwrap_or(name);
    match (listed.iter().find(|it| is_same(it, name)), &listed[..]) {
        (Some(model), _) => Ok(model.clone()),
        (None, [only]) if wanted.is_none() && software != Software::Ollama => Ok(only.clone()),
        (None, []) => Err(Error::failed("the server lists no model: load one there")),
        (None, _) => Err(Error::usage(one_line(&format!(
            "the server has no model `{name}`: choose one of these with --model: {:.600}",
            listed.join(", ")
        )))),
    }
}

fn read_key(path: &Path) -> Result<String, Error> {
    let bytes = whole_file::read("the key", path, KEY)?;
    let text = pocketmesh_text::clean(&bytes).unwrap_or_default();
    let key = text.trim();
    if key.is_empty() || !key.chars().all(|c| c.is_ascii_graphic()) {
        return Err(Error::usage(format!("{} is not a key", path.display())).advise(KEY.remedy));
    }
    Ok(key.into())
}
