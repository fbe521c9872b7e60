//! `model share` and `model unshare`: lets other devices ask a model here.
//! specs/protocol/sharing.md.

mod server;

use crate::{args::ShareModel, shares::ModelShares};
use pocketmesh_api::{
    JobPrograms, Limits, mesh::GET_MESH, reason, rules::CHECK_RULES, submit::COMPILE_PROGRAMS,
};
use pocketmesh_cli::{
    args::Grantees,
    context::Context,
    format::{quantity, spending, table::Table, terminal::one_line},
    grants,
    outcome::Error,
    output,
    ui::activity::Activity,
};
use pocketmesh_home::Size;
use pocketmesh_jobs::run::row;
use pocketmesh_models_api::{
    LIST_MODELS, Model, ModelKind, Plan,
    sharing::{LIST_SHARES, OwnShare},
};
use pocketmesh_sharing::{Audience, Engine, Share, message::OFFERS_MAX};

/// At the default price of jobs, a token of a model with so many weights costs about a nano-credit.
const WEIGHTS_PER_NANO: u64 = 150_000_000;

/// Shares a model, or lists the shares.
pub async fn run(context: &Context, args: ShareModel) -> Result<(), Error> {
    let Some(name) = &args.name else {
        return list(context).await;
    };
    pocketmesh_cli::background::offer(context).await?;
    let shares = shares(context)?;
    let earlier = shares.read();
    let plain = plain_name(name);
    let earlier_server = earlier.get(&plain).and_then(Share::server);
    let (name, engine) = match (&args.from, earlier_server) {
        (None, Some(_)) if args.price.is_some() => {
            return Err(Error::usage(
                "a server's answers are free: leave out --price",
            ));
        }
        (Some(_), _) | (_, Some(_)) => {
            Model::check_name(&plain).map_err(Error::usage)?;
            let server = server::of(context, name, &plain, &args, earlier_server).await?;
            (plain, Engine::Server(server))
        }
        (None, None) if server::has_options(&args) => {
            let error = Error::usage("these options are for the model of a server");
            return Err(error.advise("name the server with --from URL"));
        }
        (None, None) => {
            let found = context
                .client()
                .call(LIST_MODELS, ())
                .await
                .and_then(|models| Ok(Model::find(&models, name, None)?.clone()));
            let model = found.map_err(|error| Error::from(error).with_unknown_name(name))?;
            let price = args.price.or(earlier.get(&model.name).map(Share::price));
            of_sandbox(context, model, price).await?
        }
    };
    let audience = audience(context, &args, earlier.get(&name)).await?;
    if shares.names().iter().filter(|it| **it != name).count() >= OFFERS_MAX {
        let error = Error::usage(format!("a device shares at most {OFFERS_MAX} models"));
        return Err(error.advise("`pocketmesh model unshare NAME` makes room"));
    }
    let earlier_limit = earlier.get(&name).and_then(|it| it.daily_limit);
    let share = Share {
        engine,
        audience,
        daily_limit: args.daily_limit.or(earlier_limit).filter(|&it| it > 0),
    };
    shares
        .write(&name, share.clone())
        .map_err(grants::unusable)?;
    if args.price > Some(0) {
        end_gifts(context).await?;
    }
    let rules = context.client().call(CHECK_RULES, ()).await?;
    list(context).await?;
    explain(context, &name, &share, args.price.is_some())?;
    if let Some(pause) = rules.paused {
        output::note(row("paused", reason::line(&pause)));
    }
    Ok(())
}

fn shares(context: &Context) -> Result<ModelShares, Error> {
    grants::table(context).map(|_| ModelShares::of(&context.dir))
}

/// A device that gives would pay the price of a model back.
async fn end_gifts(context: &Context) -> Result<(), Error> {
    let members = context.client().call(GET_MESH, ()).await?.members;
    let own = members.into_iter().find(|it| it.is_here);
    if own.and_then(|it| it.gives).is_some_and(|it| it.is_free) {
        let _lock = context.lock_settings();
        let mut home = context.home()?;
        let price = home.config().provide.price.0.to_string();
        home.change_setting("provide.price", Some(&price))?;
        context.note(
            "this device now charges for all its services, until `config unset provide.price`",
        );
    }
    Ok(())
}

/// Ends a share and its answers. This needs no daemon.
pub async fn unshare(context: &Context, name: &str) -> Result<(), Error> {
    let shares = shares(context)?;
    let name = plain_name(name);
    if !shares.names().contains(&name) {
        let error = Error::usage(format!("`{}` is not shared here", one_line(&name)));
        return Err(error.advise(format!("see `{} model share`", context.program)));
    }
    shares.withdraw(&name).map_err(grants::unusable)?;
    grants::apply(context).await?;
    context.note(format!("`{name}` is no longer shared"));
    Ok(())
}

/// Ends the share of an own model that was removed.
pub async fn on_removed(context: &Context, name: &str) -> Result<(), Error> {
    match shares(context)?.read().get(&plain_name(name)) {
        Some(share) if share.server().is_none() => unshare(context, name).await,
        _ => Ok(()),
    }
}

async fn list(context: &Context) -> Result<(), Error> {
    let shares = context.client().call(LIST_SHARES, ()).await?;
    if context.json {
        return output::json(&shares);
    }
    if shares.is_empty() {
        let program = &context.program;
        context.note(format!(
            "no model is shared: see `{program} model share --help`"
        ));
        return Ok(());
    }
    let mut table = Table::new(&[
        "model",
        "shared with",
        "runs in",
        ">under way",
        ">tokens since start",
    ]);
    for share in shares.clone() {
        table.row([
            share.name,
            one_line(&share.audience),
            share.server.unwrap_or_else(|| "the sandbox".into()),
            share.requests.to_string(),
            quantity::grouped(share.tokens),
        ]);
    }
    output::text(table.to_string())?;
    list_usage(&shares)?;
    for share in &shares {
        if let Some(limits) = limits(share) {
            context.note(row("limits", format!("`{}`: {limits}", share.name)));
        }
        if let Some(cause) = &share.failure {
            let text = format!("the last request to `{}`: {}", share.name, one_line(cause));
            context.note(row("failed", text));
        }
    }
    Ok(())
}

fn limits(share: &OwnShare) -> Option<String> {
    let count = |number: Option<u64>, unit, rest| {
        number.map(|it| format!("{} {rest}", quantity::count(it, unit)))
    };
    let limits = [
        count(share.parallel.map(u64::from), "request", "at a time"),
        count(share.max_tokens, "token", "in an answer"),
        count(
            share.daily_limit,
            "token",
            "a day for each person outside your fleet",
        ),
    ];
    let limits = limits.into_iter().flatten();
    limits.reduce(|all, next| format!("{all}, {next}"))
}

fn list_usage(shares: &[OwnShare]) -> Result<(), Error> {
    if shares.iter().all(|it| it.usage.is_empty()) {
        return Ok(());
    }
    let mut table = Table::new(&["used by", "model", ">requests", ">tokens", ">today (UTC)"]);
    for share in shares {
        for usage in &share.usage {
            table.row([
                one_line(&usage.who),
                share.name.clone(),
                quantity::grouped(usage.requests),
                quantity::grouped(usage.tokens),
                quantity::grouped(usage.tokens_today),
            ]);
        }
    }
    output::text(format!("\n{table}"))
}

/// A change of another option must not widen the audience of an `earlier` share.
async fn audience(
    context: &Context,
    args: &ShareModel,
    earlier: Option<&Share>,
) -> Result<Audience, Error> {
    let audience = if !args.with.is_empty() {
        let named = Grantees {
            names: args.with.clone(),
            all: false,
            remove: false,
            yes: true,
        };
        Audience::Named(grants::chosen(context, &named).await?)
    } else if let Some(share) = earlier.filter(|_| !args.fleet && !args.mesh) {
        share.audience.clone()
    } else if context.is_in_closed_mesh() && !args.fleet {
        Audience::Members
    } else if args.mesh {
        Audience::Everybody
    } else {
        Audience::Fleet
    };
    if audience != Audience::Fleet && context.home()?.config().provide.private {
        let error = Error::usage("this device is private, and serves only its fleet");
        return Err(error.advise(format!(
            "add --fleet, or run `{} config set provide.private false`",
            context.program
        )));
    }
    Ok(audience)
}

async fn of_sandbox(
    context: &Context,
    model: Model,
    price: Option<u64>,
) -> Result<(String, Engine), Error> {
    let client = context.client();
    check_runnable(context, &model)?;
    let programs = JobPrograms {
        program: model.description.kind.program().id(),
        reduce: None,
        check: None,
        limits: Limits::default(),
    };
    let activity = Activity::new(context, &[]);
    activity.show("compiling the model's program, so that no asker waits for that");
    activity
        .wait_for(client.call(COMPILE_PROGRAMS, &programs))
        .await?;
    let engine = Engine::Sandbox {
        file: model.blob,
        price: price.unwrap_or(model.description.parameters.div_ceil(WEIGHTS_PER_NANO)),
    };
    Ok((model.name, engine))
}

fn check_runnable(context: &Context, model: &Model) -> Result<(), Error> {
    let home = context.home()?;
    let provide = &home.config().provide;
    let set = format!("run `{} config set", context.program);
    let memory = Plan::new(model, 1).memory();
    let (why, advice) = if model.description.kind == ModelKind::Classify {
        let why = "only models for text can be shared";
        (why.into(), "`classify` runs as a job on any device".into())
    } else if let Some(advice) = model.renewal() {
        let why = "an earlier release has added this model";
        (why.into(), advice.into())
    } else if !provide.enabled {
        let why = "this device runs nothing for other devices";
        (why.into(), format!("{set} provide.enabled true`"))
    } else if memory > provide.memory() {
        let why = format!(
            "the model needs {}, more than this device gives",
            Size(memory)
        );
        let enough = Plan::longest(model).memory() >> 20;
        (why, format!("{set} provide.memory {enough}MiB`"))
    } else {
        return Ok(());
    };
    Err(Error::usage(why).advise(advice))
}

/// Servers have names such as `qwen3:8b` and `Qwen/Qwen3-8B`.
fn plain_name(name: &str) -> String {
    let last = Model::untagged(name).rsplit('/').next().unwrap_or(name);
    last.to_lowercase().replace(':', "-")
}

fn explain(context: &Context, name: &str, share: &Share, has_price: bool) -> Result<(), Error> {
    if let Some(server) = share.server() {
        let text = format!(
            "its model `{}` gets their requests; it runs outside the sandbox, and its answers are \
             gifts",
            one_line(&server.model),
        );
        context.note(row("server", text));
    } else {
        let cores = context.home()?.config().provide.cores();
        let cores = quantity::count(cores.into(), "core");
        context.note(row("uses", format!("{cores}; `provide.cores` sets that")));
        if share.audience != Audience::Fleet && (has_price || !spending::are_gifts()) {
            context.note(row("price", super::shared::price(share.price())));
        }
    }
    let next = format!("others run `pocketmesh model use {name}`; `model unshare {name}` ends it");
    context.note(row("next", next));
    Ok(())
}
