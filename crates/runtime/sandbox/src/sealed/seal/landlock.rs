//! Landlock: the kernel refuses every file, directory, socket and signal to other processes.
//!
//! The system call filter checks *which call* is made; landlock checks *which object* it concerns.
//! So landlock still holds if a call gets past the filter.

use landlock::{
    ABI, Access as _, AccessFs, AccessNet, LandlockStatus, Ruleset, RulesetAttr as _,
    RulesetStatus, Scope,
};

/// The newest version that we know. Features that the kernel lacks are left out.
const NEWEST: ABI = ABI::V10;

/// Handles every right and grants none. Returns the version in force, or `None` without landlock.
pub(super) fn deny_all() -> Option<u8> {
    let ruleset = Ruleset::default()
        .handle_access(AccessFs::from_all(NEWEST))
        .and_then(|ruleset| ruleset.handle_access(AccessNet::from_all(NEWEST)))
        .and_then(|ruleset| ruleset.scope(Scope::from_all(NEWEST)));
    let status = ruleset
        .and_then(Ruleset::create)
        .and_then(|created| created.restrict_self())
        .ok()?;
    match (status.ruleset, status.landlock) {
        (RulesetStatus::NotEnforced, _) => None,
        (_, LandlockStatus::Available { effective_abi, .. }) => {
            u8::try_from(effective_abi as i32).ok()
        }
        _ => None,
    }
}
