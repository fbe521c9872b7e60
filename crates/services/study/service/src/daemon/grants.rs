//! Which researchers may query the owner's data.

use pocketmesh_api::Grant;
use pocketmesh_study::folder::StudyFolder;

pub(super) fn all(folder: &StudyFolder) -> Vec<Grant> {
    // A damaged register costs only the names, and must not hide a consent.
    let register = folder.register().unwrap_or_default();
    let mut grants = Vec::new();
    for (study, consent) in folder.consents() {
        let named = register.named().filter(|(_, it)| it.id == consent.data);
        let data: String = named.map(|(name, _)| name).collect();
        grants.push(Grant::to_peer(
            consent.invitation.researcher,
            format!("get sums over your data set {data}, within its privacy budget"),
            format!("study leave {study}"),
        ));
    }
    grants
}
