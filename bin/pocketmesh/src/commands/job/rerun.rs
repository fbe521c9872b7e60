//! `job rerun`: runs a job again, with the repairs that its owner has made since.

mod repair;

use crate::activity::Activity;
use crate::cli::{Layout, Rerun};
use crate::commands::run::{self, Begun, Then, Wanted, forecast::Forecast};
use crate::context::Context;
use crate::exit::{Error, Outcome};
use crate::script::Script;
use crate::{output, terminal::one_line};
use pocketmesh_api::task::{LIST_ORIGINS, RERUN_JOB};
use pocketmesh_api::{Origin, Report};
use pocketmesh_types::text::quoted;
use repair::{Earlier, Repair};
use std::path::Path;

/// How many changed files a line names.
const CHANGED_SHOWN: usize = 5;

/// Submits the new job, and goes on as `run` does.
pub async fn rerun(context: &Context, args: &Rerun) -> Outcome {
    args.layout.check(args.output.as_deref(), args.detach)?;
    let wanted = Wanted::new(args.output.as_deref(), args.layout)?;
    let repair = Repair::named(args)?;
    let then = if args.detach {
        Then::Detach { id_only: false }
    } else {
        Then::Attend(wanted)
    };
    run::launch(context, submit(context, args, repair), then).await
}

/// The command that repeats the failed tasks of a job, whose result went to `dir`.
pub async fn hint(
    context: &Context,
    report: &Report,
    dir: Option<&Path>,
    layout: Layout,
) -> String {
    let id = &report.job.to_string();
    let mut line = run::command(context, "job rerun", id) + " --failed";
    let origins = context.client().call(LIST_ORIGINS, id).await;
    if origins.is_ok_and(|origins| !origins.is_empty()) {
        line += " --changed";
    }
    if let Some(dir) = dir {
        // That folder is no longer empty.
        let dir = match dir.file_name() {
            Some(name) => dir.with_file_name(name),
            None => dir.join("result"),
        };
        let mut others = (2..=u16::MAX).map(|number| format!("{}-{number}", dir.display()));
        let free = others.find(|other| !Path::new(other).exists());
        line += &format!(" -o {}", quoted(&free.unwrap_or_default()));
    }
    line + &layout.flags()
}

async fn submit(context: &Context, args: &Rerun, mut repair: Repair) -> Result<Begun, Error> {
    let client = context.client();
    let activity = Activity::new(context, &[]);
    activity.show("looking for changed files");
    let earlier = Earlier::fetch(&client, &args.job).await?;
    if let Some(script) = args.program.as_ref().filter(|path| Script::is_at(path)) {
        repair.take_script(script, &earlier)?;
    }
    let changed = repair.changed(&earlier);
    drop(activity);
    if let Some(files) = listed(&changed) {
        if args.changed {
            context.note(run::row("changed", files));
            repair.take_changed(&changed, &earlier)?;
        } else {
            // Also with --quiet: the person may believe that their repair runs.
            output::note(format!(
                "warning: changed since the job began: {files}; the old contents run again, unless \
                 you add --changed"
            ));
        }
    } else if args.changed {
        context.note(run::row("changed", "no file that the job came from"));
    }
    if let Some(note) = repair.script_note() {
        context.note(run::row("files", note));
    }
    let activity = Activity::new(context, &[]);
    let request = repair.upload(&client, args, &activity).await?;
    activity.show("preparing the job");
    let job = activity
        .wait_for(client.call(RERUN_JOB, (&args.job, &request)))
        .await
        .map_err(Error::not_submitted)?;
    drop(activity);
    for note in &job.notes {
        context.note(run::row("note", one_line(note)));
    }
    if args.failed {
        let note = "results that are taken over keep the error bound of the old job";
        context.note(run::row("note", note));
    }
    let told = match context.verbose {
        0 => Forecast::brief(String::new(), false),
        _ => Forecast::default(),
    };
    Ok(Begun {
        job,
        running: None,
        told,
    })
}

fn listed(origins: &[Origin]) -> Option<String> {
    let shown = origins.iter().take(CHANGED_SHOWN);
    let shown = Vec::from_iter(shown.map(|origin| one_line(&origin.path))).join(", ");
    match origins.len() {
        0 => None,
        1..=CHANGED_SHOWN => Some(shown),
        all => Some(format!("{shown} and {} more", all - CHANGED_SHOWN)),
    }
}
