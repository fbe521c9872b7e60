//! `programs`: lists or compiles the programs in this binary. It needs no daemon.

use pocketmesh_api::{Builtin, builtin::Runtime};
use pocketmesh_cli::{
    context::Context,
    format::table::Table,
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::{Activity, Preparing},
};
use pocketmesh_home::Home;
use pocketmesh_io::spawn_blocking;
use pocketmesh_jobs::program::{BUILTIN, builtin_named};
use pocketmesh_local::{self as local, Module, Options, code_files::Listing};
use pocketmesh_sandbox::Target;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub async fn run(
    context: &Context,
    names: Option<Vec<String>>,
    folder: Option<PathBuf>,
) -> Outcome {
    match (names, folder) {
        (Some(names), _) => compile(context, &names).await,
        (None, Some(folder)) => write_machine_code(context, &folder),
        (None, None) => list(context),
    }
}

/// Writes the files for the packages, and prints the list that belongs into the source.
fn write_machine_code(context: &Context, folder: &Path) -> Outcome {
    let mut listings = Vec::new();
    for target in Target::ALL {
        for runtime in Runtime::all().iter().map(Builtin::Python) {
            context.note(format!("{} for {}…", runtime.name(), target.name()));
            let built = Listing::build(runtime, target, folder).map_err(|error| {
                Error::failed(format!("cannot compile into {}: {error}", folder.display()))
            });
            listings.push(built?);
        }
    }
    output::json(&listings)?;
    Ok(Exit::Complete)
}

/// Prints the list.
fn list(context: &Context) -> Outcome {
    let programs = Vec::from_iter(Builtin::all().map(Builtin::describe));
    if context.json {
        output::json(&programs)?;
        return Ok(Exit::Complete);
    }
    let mut table = Table::new(&["PROGRAM", "WHAT IT DOES"]);
    for program in programs {
        table.row([format!("{BUILTIN}{}", program.name), program.summary]);
    }
    output::text(table.to_string())?;
    context.note("try one: `pocketmesh exec builtin:primes -- 7 --text`");
    Ok(Exit::Complete)
}

/// Compiles the named programs, or all runtimes, into the cache that this user's daemons share.
async fn compile(context: &Context, names: &[String]) -> Outcome {
    let builtins = match names {
        [] => Vec::from_iter(Runtime::all().iter().map(Builtin::Python)),
        _ => {
            let names = names.iter().map(|it| it.trim_start_matches(BUILTIN));
            names.map(builtin_named).collect::<Result<_, _>>()?
        }
    };
    let cache = Home::shared_cache()
        .ok_or_else(|| Error::failed("there is no folder for compiled programs: set HOME"))?;
    // An interpreting daemon needs other code. The command also works before there is a peer.
    let home = context.home().ok();
    let sandbox = home.map(|home| home.config().sandbox).unwrap_or_default();
    for &builtin in &builtins {
        let activity = Arc::new(Activity::new(context, &[]));
        let shown = Arc::clone(&activity);
        let cache_dir = Some(cache.clone());
        let program = Preparing::of(&Module::Builtin(builtin));
        let compiling = spawn_blocking(move || {
            let options = Options {
                cache_dir,
                on_step: &|step| shown.show_local(program, step),
                ..sandbox.into()
            };
            local::compile_builtin(builtin, options)
        });
        let compiled = activity.wait_for(compiling).await.map_err(Error::failed)?;
        drop(activity);
        if !compiled.map_err(Error::failed)? {
            return Err(Error::failed(format!(
                "cannot keep compiled programs in {}: check its owner, and the room on its disk",
                cache.display()
            )));
        }
        context.note(format!("{BUILTIN}{} is compiled", builtin.name()));
    }
    if context.json {
        output::json(&Vec::from_iter(builtins.into_iter().map(Builtin::describe)))?;
    }
    Ok(Exit::Complete)
}
