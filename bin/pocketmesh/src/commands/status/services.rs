//! The services in `status` and `doctor`. The daemon says what is wrong with them.

use pocketmesh_api::{Status, reason};
use pocketmesh_cli::context::Context;

/// One line for each side of a service that is in use. Each begins with a newline.
pub async fn lines(context: &Context) -> String {
    let mut text = String::new();
    for service in &context.services {
        text += &service.status_lines(context).await;
    }
    text
}

/// The warnings about services. The lines about the chain have its own.
pub fn problems(status: &Status) -> impl Iterator<Item = String> {
    let problems = status.problems.iter();
    problems
        .filter(|problem| problem.service != "chain")
        .map(|problem| {
            let gravity = if problem.is_failure {
                "A FAILURE"
            } else {
                "A WARNING"
            };
            format!(
                "{gravity} IN {}: {}",
                problem.service.to_uppercase(),
                reason::line(&problem.finding)
            )
        })
}

/// Has the daemon ask the peers on which its services rely, since its last visit may be an hour old.
pub async fn refresh(context: &Context) {
    for service in &context.services {
        service.refresh(context).await;
    }
}
