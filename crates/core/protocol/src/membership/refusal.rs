//! Why a command on a closed mesh is refused.

use alloc::string::String;

/// Why a command was refused, and what the owner can do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error(
        "this mesh is open, so it has no list of members: `pocketmesh deny add` keeps a peer from \
         this device, and `pocketmesh mesh create NAME --closed` starts a closed mesh"
    )]
    Open,
    #[error("only the founder and the deputies can do that: `pocketmesh mesh members` names them")]
    NoAdmin,
    #[error(
        "only the founder can name, dismiss or remove a deputy, or use --stolen: use the \
         founder's device, or run `pocketmesh mesh recover` with the twelve words"
    )]
    NotFounder,
    #[error("`{0}` matches no member, or several: `pocketmesh mesh members` shows the names")]
    NoMember(String),
    #[error(
        "no member is connected, so what the deputy has decided lately would be undone: wait for \
         one, or use `pocketmesh mesh remove --stolen`"
    )]
    Alone,
    #[error(
        "no member is connected, and another device of `{0}` may have joined with the same \
         invitation: wait for a member, or first shut such devices out with `pocketmesh mesh \
         withdraw {0}`"
    )]
    MayHitOthers(String),
    #[error("`{0}` has no open invitation: `pocketmesh mesh members` lists them")]
    NoInvitation(String),
    #[error(
        "this device has no record of what that deputy did before its dismissal: remove its guests \
         one by one, from the list of `pocketmesh mesh members`"
    )]
    NoRecord,
    #[error("the mesh has never had an owner `{0}`: invite a new person without --known")]
    NoOwner(String),
    #[error("a member or an invited person is called `{0}`: give the new person another name")]
    NameTaken(String),
    #[error("that device belongs to `{0}`, and so must the one that replaces it")]
    OtherOwner(String),
    #[error("an invitation that replaces a device is for one device")]
    ReplacesSeveral,
    #[error("that device is a deputy: the founder first runs `pocketmesh mesh dismiss`")]
    ReplacesDeputy,
    #[error(
        "`{0}` matches no device that waits for a decision, or several: `pocketmesh mesh members` lists them"
    )]
    NotUndecided(String),
    #[error("that would remove this device: run the command on another one")]
    OwnDevice,
    #[error("the mesh's membership log is full: its founder has to create a new mesh")]
    Full,
}
