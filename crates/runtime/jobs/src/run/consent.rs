//! Shows the price and the promise of a job, and asks first if it may cost more than its owner's
//! limit.

use crate::{run::lines::row, summary::trust};
use pocketmesh_api::{CheckedBy, Quote, SubmitJob, Trial, quote::TRY_JOB};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity::{count, grouped, millis, nano_roughly, percent},
        spending,
        terminal::one_line,
    },
    outcome::Error,
    output,
    ui::{
        activity::Activity,
        question::{ask, terminal},
    },
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::Auditors;

/// What a person has to know before they leave.
pub fn come_back(context: &Context) -> String {
    match &context.custodian {
        Some(member) => format!("{} has the job, and you can go offline", member.name),
        None => COME_BACK.into(),
    }
}

const COME_BACK: &str =
    "the job advances only while your daemon runs, and you have to come back for its result";

/// Who can read the data of a job while its owner has chosen no mesh.
pub const STAYS_WITHOUT_MESH: &str =
    "stays on your devices until you choose a mesh: see `join`, or --mesh";

/// Returns if the person agrees to a quote that is above their limit.
pub async fn obtain(context: &Context, job: &SubmitJob, quote: &Quote) -> Result<(), Error> {
    let limit = quote.ask_above.unwrap_or_default();
    let excess = format!(
        "{} may cost {} nano-credits, and jobs.ask_above is {}",
        count(quote.tasks.into(), "task"),
        nano_roughly(quote.ceiling),
        nano_roughly(limit)
    );
    let Some(terminal) = terminal() else {
        return Err(Error::usage(format!(
            "{excess}: agree with --yes, or limit the cost with --budget"
        )));
    };
    output::note(terms(job, quote));
    output::note(promise(quote));
    try_one_task(context, job).await?;
    if context.custodian.is_none() {
        output::note(row("note", COME_BACK));
    }
    output::note(row("limit", excess));
    match spawn_blocking(move || ask(&terminal, "submit it?")).await {
        Ok(Ok(true)) => Ok(()),
        _ => Err(Error::failed(
            "no job was submitted: limit its cost with --budget",
        )),
    }
}

/// The ceiling is often thousands of times the real cost, so nobody could decide by it alone.
async fn try_one_task(context: &Context, job: &SubmitJob) -> Result<(), Error> {
    let activity = Activity::new(context, &[]);
    activity.show("trying one task here");
    let trial = context.client().call(TRY_JOB, job).await?;
    drop(activity);
    let text = match trial {
        Some(Trial {
            failed: Some(task), ..
        }) => {
            let said = task.stderr.trim().lines().last();
            let said = said.map_or_else(String::new, |line| format!(": {}", one_line(line)));
            format!(
                "no estimate: task {} failed ({}){said}",
                task.index, task.exit
            )
        }
        Some(trial) => format!(
            "a task took {}; if all are like it, at most {} nano-credits",
            millis(trial.task_ms as f64),
            nano_roughly(trial.cost)
        ),
        None => "no estimate: the task is too large to try here".into(),
    };
    output::note(row("trial", text));
    Ok(())
}

/// The price, and who can read the data.
pub fn terms(job: &SubmitJob, quote: &Quote) -> String {
    if quote.fleet_only {
        return row(
            "data",
            "stays on this device and its fleet, which work for free",
        );
    }
    if quote.lacks_mesh {
        return row("data", STAYS_WITHOUT_MESH);
    }
    if job.native.is_some() {
        return row(
            "data",
            "goes to your fleet and trusted lenders, which work for free",
        );
    }
    let readers = if quote.trusted_only {
        "stays with your fleet and the devices that you trust"
    } else {
        "workers can read program, input and results; see --fleet-only"
    };
    if spending::are_gifts() && job.budget.is_none() {
        return row("data", readers);
    }
    let free = if quote.starts_here {
        "free here; else "
    } else {
        ""
    };
    let ceiling = nano_roughly(quote.ceiling);
    let total = if job.budget == Some(quote.ceiling) {
        format!("at most {ceiling} in all, your budget")
    } else {
        "you pay only for what the tasks use; --budget limits the total".into()
    };
    let rate = grouped(quote.max_price.0);
    [
        row(
            "price",
            format!("{free}as workers bid, up to {rate} nano-credits a gigafuel"),
        ),
        row("", total),
        row("data", readers),
    ]
    .join("\n")
}

/// How results will be checked, as far as that is known before the job begins.
pub fn promise(quote: &Quote) -> String {
    let errors = if quote.promise.on_trust {
        trust::errors(&quote.promise)
    } else if quote.promise.window > 0
        && quote.promise.audits == quote.promise.window
        && quote.promise.auditors == Some(Auditors::Own)
    {
        let how = if quote.promise.by_check {
            "mostly with the checking program"
        } else {
            "by running its task again"
        };
        format!("this device expects to check every result, {how}")
    } else if quote.promise.regime == CheckedBy::Replicas {
        format!("of strangers: {}", trust::errors(&quote.promise))
    } else {
        let errors = trust::errors(&quote.promise);
        format!("a small job has no wrong results; a longer one has {errors}")
    };
    let answer = match quote.promise.answer_risk {
        Some(risk) => Some(format!(
            "colluders change {} with a chance of at most {}; see --answer-risk",
            if quote.promise.merged {
                "the merged answer"
            } else {
                "any result"
            },
            percent(risk)
        )),
        None => trust::risk(&quote.promise),
    };
    let below = answer.map(|line| format!("\n{}", row("", line)));
    row("checks", errors) + &below.unwrap_or_default()
}
