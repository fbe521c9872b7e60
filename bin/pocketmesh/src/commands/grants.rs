//! `grants`: who may do what on this device, and how to revoke it.

use crate::{
    context::Context,
    format::terminal::one_line,
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_api::{Grant, NativeDevice, grant::LIST_GRANTS, native::GET_NATIVE};

/// Prints the grants under the names of their services.
pub async fn list(context: &Context) -> Outcome {
    let grants = context.client().call(LIST_GRANTS, ()).await?;
    if context.json {
        return output::json(&grants).map(|()| Exit::Complete);
    }
    if grants.is_empty() {
        return output::text("this device grants nothing to anybody").map(|()| Exit::Complete);
    }
    let own = context.client().call(GET_NATIVE, ()).await?.devices;
    let mut sections = Vec::new();
    for section in grants.chunk_by(|one, next| one.service == next.service) {
        let entries = String::from_iter(section.iter().map(|it| entry(context, it, &own)));
        sections.push(format!("{}\n{entries}", section[0].service));
    }
    // Not as a page: a folded command cannot be copied.
    output::text(sections.join("\n"))?;
    Ok(Exit::Complete)
}

/// `own` has the names of this device and of its fleet.
fn entry(context: &Context, grant: &Grant, own: &[NativeDevice]) -> String {
    let who = own.iter().fold(grant.who.clone(), |who, device| {
        who.replace(&device.peer.short(), &device.name)
    });
    let sentence = one_line(&format!("{who} may {}", grant.may));
    format!(
        "  {sentence}\n    revoke: {} {}\n",
        context.program, grant.revoke
    )
}
