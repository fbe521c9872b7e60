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

/// The warnings about services. Those that a service shows in its own lines are left out.
pub fn problems(context: &Context, status: &Status) -> impl Iterator<Item = String> {
    let problems = status.problems.iter();
    problems
        .filter(|problem| {
            !context
                .services
                .iter()
                .any(|service| service.shows(problem))
        })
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
