//! What denying or removing a peer means for files. specs/protocol/admission.md.

use pocketmesh_api::ClientError;
use pocketmesh_cli::{context::Context, format::quantity};
use pocketmesh_storage_api::{
    keeping::{GET_KEEPING, Rental},
    storage::{GET_STORAGE, KeeperState, Locker},
};
use pocketmesh_types::{
    PeerId,
    rental::{DAY, GRACE_MIN},
    size::Size,
};

const GRACE_DAYS: u64 = GRACE_MIN.as_secs() / DAY.as_secs();

pub async fn of_denial(context: &Context, peer: PeerId) -> Result<Vec<String>, ClientError> {
    let client = context.client();
    let lockers = client.call(GET_STORAGE, ()).await?;
    let keeping = client.call(GET_KEEPING, ()).await?;
    let lockers = lockers.own.iter().chain(&lockers.in_custody);
    let rentals = keeping
        .rentals
        .iter()
        .filter(|rental| rental.client == peer);
    Ok(lockers
        .filter_map(|locker| of_keeper(locker, peer))
        .chain(rentals.map(of_client))
        .collect())
}

/// A warning if the owner's files cannot be read without these members.
pub async fn of_removal(context: &Context, devices: &[PeerId]) -> Option<&'static str> {
    let locker = context.client().call(GET_STORAGE, ()).await.ok()?.own?;
    let health = locker.health?;
    let lost = locker
        .keepers
        .iter()
        .filter(|it| devices.contains(&it.peer));
    let lost = lost.filter(|it| is_counted(it.state)).count() as u32;
    (lost > 0 && health.whole < health.needed + lost).then_some(
        "your stored files are NOT READABLE without that device. While it is a member, \
         add keepers with `storage with`, or save a copy with `storage export`; after its removal, \
         only inviting it again brings them back",
    )
}

/// A keeper counts as whole until a visit that was under way has ended.
fn is_counted(state: KeeperState) -> bool {
    matches!(state, KeeperState::Whole | KeeperState::Leaving)
}

/// `None` unless the peer keeps shards of this locker.
fn of_keeper(locker: &Locker, peer: PeerId) -> Option<String> {
    let keeper = locker.keepers.iter().find(|keeper| keeper.peer == peer)?;
    let health = locker.health.as_ref()?;
    let mut warning = if health.whole < health.needed + u32::from(is_counted(keeper.state)) {
        format!(
            "your files are NOT READABLE without this keeper, and it may delete them \
             {GRACE_DAYS} days after its last payment: run `deny rm {peer}`, add keepers with \
             `storage with` or save a copy with `storage export`, and deny it then"
        )
    } else {
        "this peer keeps files of yours: the other keepers have enough to rebuild its part at a \
         new one, and `storage status` shows whether one is found"
            .into()
    };
    if locker.custodian != locker.writer {
        warning += "; deny it on both the device that writes these files and their custodian";
    }
    Some(warning)
}

fn of_client(rental: &Rental) -> String {
    let end = rental.kept_until.map_or_else(
        || "you run `keep drop`".into(),
        |time| format!("{} or later, and are then deleted", quantity::utc(time)),
    );
    format!(
        "this peer can no longer read the {} that you keep for it: its files stay until {end}; if \
         it has no other keeper, only `deny rm` lets it fetch them",
        Size(rental.used)
    )
}
