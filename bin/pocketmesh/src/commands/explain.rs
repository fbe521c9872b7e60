//! `job explain`: why each neighbour works for a job, or does not.

use pocketmesh_api::{Explanation, Neighbours, why::EXPLAIN_JOB};
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    outcome::{Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_node::reasons::EXPLAIN;
use pocketmesh_types::PeerId;

/// Asks the neighbours, and prints what they say.
pub async fn run(context: &Context, job: &str) -> Outcome {
    let activity = Activity::new(context, &[]);
    activity.show("asking the neighbours");
    let client = context.client();
    let explanation = activity.wait_for(client.call(EXPLAIN_JOB, job)).await?;
    drop(activity);
    if context.json {
        output::json(&explanation)?;
    } else {
        output::page(text(&explanation))?;
        if !explanation.neighbours.is_empty() {
            context.note("\npeers give their own reasons, and nobody can check them");
        }
    }
    Ok(Exit::Complete)
}

fn text(explanation: &Explanation) -> String {
    // The job's own next step may be this very command. Those of the neighbours say more.
    let standing = match &explanation.waits_for {
        Some(wait) if wait.remedy == EXPLAIN => &wait.text,
        _ => &explanation.message,
    };
    let mut text = format!("job    {}\n", one_line(standing));
    for Neighbours { finding, peers } in &explanation.neighbours {
        let names: Vec<String> = peers.iter().map(PeerId::short).collect();
        text += &format!(
            "\npeers  {}\nwhy    {} ({})\nnext   {}\n",
            names.join(", "),
            finding.text,
            finding.code,
            finding.remedy
        );
    }
    text
}
