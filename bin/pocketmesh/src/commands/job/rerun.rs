//! `job rerun`: runs a job again, with the repairs that its owner has made since.

mod repair;

use crate::cli::Rerun;
use pocketmesh_api::Origin;
use pocketmesh_api::task::RERUN_JOB;
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    outcome::{Error, Outcome},
    ui::activity::Activity,
};
use pocketmesh_jobs::{
    run::{self, Begun, Then, Wanted, forecast::Forecast},
    script::Script,
};
use repair::{Earlier, Repair};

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

async fn submit(context: &Context, args: &Rerun, mut repair: Repair) -> Result<Begun, Error> {
    let client = context.client();
    let activity = Activity::new(context, &[]);
    activity.show("looking for changed files");
    let earlier = Earlier::fetch(&client, &args.job).await?;
    repair.send(&args.send, &earlier)?;
    if let Some(script) = args.program.as_ref().filter(|path| Script::is_at(path)) {
        repair.take_script(script, &earlier)?;
    }
    let changed = repair.changed(&earlier);
    drop(activity);
    if let Some(table) = Origin::find(&changed, Origin::ROWS).filter(|_| !args.unchanged) {
        return Err(Error::usage(format!(
            "{} has changed since the job began, and a job that runs again keeps its rows: use \
             `run` for the new rows, or --unchanged for the old ones",
            one_line(&table.path)
        )));
    }
    if let Some(files) = listed(&changed) {
        if args.changed {
            context.note(run::row("changed", files));
            repair.take_changed(&changed, &earlier)?;
        } else if !args.unchanged {
            // The person may believe that their repair runs.
            return Err(Error::usage(format!(
                "changed since the job began: {files}; add --changed to run the new contents, or \
                 --unchanged to run the old ones"
            )));
        }
    } else if args.changed {
        context.note(run::row("changed", "no file that the job came from"));
    }
    if let Some(note) = repair.script_note() {
        context.note(run::row("files", note));
    }
    let activity = Activity::new(context, &[]);
    let request = repair.upload(&client, args, &earlier, &activity).await?;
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
