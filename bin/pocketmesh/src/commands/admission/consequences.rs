//! Tells the owner what follows from denying or removing a peer, above all for files.
//! specs/protocol/admission.md.

use pocketmesh_api::ClientError;
use pocketmesh_api::fleet::GET_FLEET;
use pocketmesh_cli::{context::Context, output};
use pocketmesh_types::PeerId;

/// Prints the warnings, even with `--quiet`. The denial holds whether or not the daemon answers.
pub async fn warn(context: &Context, peer: PeerId) {
    match warnings(context, peer).await {
        Ok(warnings) => {
            for warning in warnings {
                output::note(format!("warning: {warning}"));
            }
        }
        Err(_) => context.note(
            "the daemon cannot say now whether this peer keeps files of yours, or has files here: \
             see `storage status` and `keep list` when it runs",
        ),
    }
}

async fn warnings(context: &Context, peer: PeerId) -> Result<Vec<String>, ClientError> {
    let client = context.client();
    let fleet = client.call(GET_FLEET, ()).await?;
    if let Some(member) = fleet.members.iter().find(|member| member.peer == peer) {
        let name = &member.name;
        return Ok(vec![format!(
            "{name} belongs to your fleet, so it is still served and hired: the denial holds once \
             `fleet remove {name}` has removed it"
        )]);
    }
    let mut warnings = Vec::new();
    for service in &context.services {
        warnings.extend(service.denial_warnings(context, peer).await?);
    }
    Ok(warnings)
}

/// Prints what would follow from removing these members, even with `--quiet`.
pub async fn warn_of_removal(context: &Context, devices: &[PeerId]) {
    for service in &context.services {
        if let Some(warning) = service.removal_warning(context, devices).await {
            output::note(format!("warning: {warning}"));
        }
    }
}
