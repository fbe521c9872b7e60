//! Who may use the owner's models, and who may read the owner's prompts.

use super::sides::Sides;
use pocketmesh_api::{Answer, Grant};
use pocketmesh_host::may;
use pocketmesh_types::text::quoted;
use std::sync::Arc;

pub(super) async fn all(sides: Arc<Sides>) -> Answer<Vec<Grant>> {
    let mut grants = Vec::new();
    for share in sides.holder.shares() {
        let may = may::model(&share.name);
        let revoke = format!("model unshare {}", quoted(&share.name));
        grants.push(Grant::new(share.audience, may, revoke));
    }
    for model in sides.asker.list(false).await? {
        let chosen = model.holders.iter().filter(|it| it.is_chosen);
        let holders = Vec::from_iter(chosen.map(|it| it.peer));
        let may = format!("read the prompts that you send to {}", model.name);
        let revoke = format!("model rm {}", quoted(&model.name));
        grants.extend(Grant::to_peers(&holders, &may, &revoke));
    }
    Ok(grants)
}
