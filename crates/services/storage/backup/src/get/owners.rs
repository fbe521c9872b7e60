//! Decides what it means that a fetched file cannot have its stored user or group.
//! specs/protocol/backups.md §6.
//!
//! A person has other numbers on a new device, and a snapshot does not say who has made it. So the
//! user and the group that most of the files have stand for the person who fetches them.

use pocketmesh_storage_api::storage::StoredFile;
use std::collections::BTreeMap;

/// The numbers of a user and a group.
pub type Owner = (u32, u32);

const ROOT: u32 = 0;
const GROUP_SHIFT: u32 = 3;
const RIGHTS: u32 = 0o7;
const READ: u32 = 0o4;

pub struct Owners {
    own: Option<Owner>,
}

/// What becomes of a file with another owner.
pub struct Handover {
    /// It gives nobody else new rights.
    pub mode: u32,
    pub loss: Option<Loss>,
}

/// Who has lost rights.
pub enum Loss {
    User,
    Group,
}

impl Owners {
    pub fn of(files: &[StoredFile]) -> Self {
        let mut counts = BTreeMap::<Owner, u64>::new();
        for attributes in files.iter().filter_map(|file| file.attributes.as_ref()) {
            *counts.entry(attributes.owner).or_default() += 1;
        }
        let most = counts.into_iter().max_by_key(|&(_, count)| count);
        Self {
            own: most.map(|(owner, _)| owner),
        }
    }

    /// `new` is the owner that the file has got.
    pub fn hand_over(&self, (user, group): Owner, new: Owner, mut mode: u32) -> Handover {
        let (new_user, new_group) = new;
        let is_own_user = self.own.is_some_and(|own| own.0 == user);
        let is_own_group = self.own.is_some_and(|own| own.1 == group);
        let of_others = mode & RIGHTS;
        let only_of_group = mode & ((RIGHTS & !of_others) << GROUP_SHIFT);
        let mut loss = None;
        if new_group != group && only_of_group != 0 {
            // By convention, a group with its user's number has no other member.
            let has_other_members = new_group != new_user;
            if has_other_members || !is_own_group {
                mode &= !only_of_group;
            }
            if !is_own_group && group != ROOT {
                loss = Some(Loss::Group);
            }
        }
        if new_user != user && !is_own_user && user != ROOT && of_others & READ == 0 {
            loss = Some(Loss::User);
        }
        Handover { mode, loss }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_storage_api::storage::FileAttributes;

    const ANA: Owner = (1000, 1000);
    const ANA_LATER: Owner = (1001, 1001);
    const ANA_AMONG_STAFF: Owner = (501, 20);
    const ANA_FOR_LAB: Owner = (1000, 2000);
    const BEN: Owner = (1002, 1002);

    #[test]
    fn own_files_come_back_on_any_device_and_nobody_loses_or_gains_rights_in_silence() {
        let files = [BEN, ANA, ANA, ANA_FOR_LAB].map(|owner| StoredFile {
            attributes: Some(Box::new(FileAttributes {
                owner,
                ..FileAttributes::default()
            })),
            ..StoredFile::default()
        });
        let owners = Owners::of(&files);
        for (stored, new, mode, expected) in [
            (ANA, ANA_LATER, 0o600, (0o600, false)),
            (ANA, ANA_LATER, 0o660, (0o660, false)),
            (ANA, ANA_AMONG_STAFF, 0o660, (0o600, false)),
            (ANA, ANA_AMONG_STAFF, 0o664, (0o644, false)),
            (ANA_FOR_LAB, (1001, 2000), 0o640, (0o640, false)),
            (ANA_FOR_LAB, ANA_LATER, 0o644, (0o644, false)),
            (ANA_FOR_LAB, ANA_LATER, 0o640, (0o600, true)),
            (BEN, BEN, 0o640, (0o640, false)),
            (BEN, ANA, 0o644, (0o644, false)),
            (BEN, ANA, 0o600, (0o600, true)),
            ((ROOT, ROOT), ANA, 0o640, (0o600, false)),
        ] {
            let Handover { mode: given, loss } = owners.hand_over(stored, new, mode);
            assert_eq!((given, loss.is_some()), expected, "{stored:?} {mode:o}");
        }
    }
}
