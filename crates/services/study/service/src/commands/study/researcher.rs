//! `study new`, `run` and `rm`. The daemon coordinates the studies that its folder has.

use super::{file, result};
use crate::{
    api::{GET_STUDIES, OwnStudy, RUN_STUDY, StudyState},
    commands::{
        steps::{unwritable, work},
        study::status::{missing, with_transfer},
    },
};
use pocketmesh_api::status::GET_STATUS;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending::if_priced, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    ui::{activity::Activity, question::confirm},
};
use pocketmesh_home::Home;
use pocketmesh_study::{
    coordinator::{self, Plan, Study},
    file::Draft,
    folder::StudyFolder,
    table::Table,
};
use pocketmesh_types::site::is_label;
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

const LOOK_EVERY: Duration = Duration::from_millis(250);

fn folder_of(context: &Context, name: &str) -> Result<PathBuf, Error> {
    let folder = StudyFolder::of(&context.dir).own().join(name);
    (is_label(name) && coordinator::is_study(&folder))
        .then_some(folder)
        .ok_or_else(|| missing(name))
}

async fn look(context: &Context, name: &str) -> Result<OwnStudy, Error> {
    let own = context.client().call(GET_STUDIES, ()).await?.own;
    own.into_iter()
        .find(|study| study.name == name)
        .ok_or_else(|| missing(name))
}

pub async fn create(context: &Context, path: &Path) -> Result<(), Error> {
    let researcher = context.client().call(GET_STATUS, ()).await?.peer;
    let Draft {
        terms,
        learner,
        test,
    } = file::read(context, path, researcher, None).await?;
    let name = &terms.name;
    let plan = Plan::new(&terms, test).map_err(Error::usage)?;
    work(context, "reading the test data", || {
        plan.test
            .iter()
            .try_for_each(|test| Table::read(test, &terms.columns, None).map(drop))
    })?;
    let lock = context.lock_settings();
    if folder_of(context, name).is_ok() {
        return Err(Error::usage(format!(
            "`{name}` exists, and its terms cannot change: \
             choose another `name`, or see `pocketmesh study status {name}`"
        )));
    }
    Study::create(
        &StudyFolder::of(&context.dir).own().join(name),
        &plan,
        &learner,
    )
    .map_err(unwritable)?;
    drop(lock);
    let study = look(context, name).await?;
    if context.json {
        return output::json(&study);
    }
    let cost = quantity::grouped(terms.price * u64::from(terms.rounds) * terms.holders as u64);
    let cost = if_priced(format!("costs at most {cost} nano-credits, and "));
    context.note(format!(
        "{name} {cost}ends by {} UTC.\n\
         Send this code to its holders alone, and begin with `pocketmesh study run {name}`:",
        quantity::utc(terms.ends),
    ));
    output::text(study.invitation)
}

pub async fn run(context: &Context, name: &str, dir: Option<&Path>, is_partial: bool) -> Outcome {
    let folder = folder_of(context, name)?;
    let open = || {
        Study::open(folder.clone())
            .map_err(|error| Error::unreadable("the study in", &folder, &error))
    };
    result::check_folder(dir)?;
    let id = open()?.invitation.study;
    if !is_partial {
        context.client().call(RUN_STUDY, &id).await?;
        tokio::select! {
            ended = follow(context, name) => ended?,
            () = wait::interrupted().map_err(Error::failed)? => {
                return Err(Error::interrupted("the study goes on: run this again to follow it"));
            }
        }
    }
    let study = open()?;
    context.note("nobody can verify this result: it is as honest as the holders are");
    let learner = study.learner();
    let exit = result::deliver(context, &study.terms, &learner, dir)?;
    if learner.report.converged == Some(false) {
        // Also with --quiet: it explains the exit code.
        output::note("partial: the fit has not converged");
        return Ok(Exit::Partial);
    }
    Ok(exit)
}

async fn follow(context: &Context, name: &str) -> Result<(), Error> {
    let mut shown = 0;
    loop {
        let OwnStudy {
            state,
            text,
            trouble,
            report,
            ..
        } = look(context, name).await?;
        (shown + 1..=report.rounds.len()).for_each(|at| context.note(result::round(&report, at)));
        shown = shown.max(report.rounds.len());
        let line = one_line(trouble.as_ref().unwrap_or(&text));
        match state {
            StudyState::Over => return Ok(()),
            StudyState::Spent => break context.note(line),
            StudyState::Open => return Err(Error::failed(line)),
            StudyState::Running => {}
        }
        let activity = Activity::new(context, &[]);
        activity.show(line.clone());
        let change = async {
            while let Ok(study) = look(context, name).await
                && study.text == text
                && study.trouble == trouble
            {
                activity.show(with_transfer(&line, study.transfer));
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        activity.wait_for(change).await;
    }
    Ok(())
}

pub async fn remove(context: &Context, name: &str, yes: bool) -> Result<(), Error> {
    let folder = folder_of(context, name)?;
    confirm(
        &format!("end {name}, and delete what its holders have answered?"),
        yes,
    )?;
    Study::withdraw(&folder).map_err(unwritable)?;
    if Home::is_in_use(&context.dir) {
        // The daemon then sees that, and writes no more.
        context.client().call(GET_STUDIES, ()).await?;
    }
    fs::remove_dir_all(folder).map_err(unwritable)?;
    if context.json {
        return output::json(&serde_json::json!({ "removed": name }));
    }
    output::text(format!("{name} is ended and deleted"))
}
