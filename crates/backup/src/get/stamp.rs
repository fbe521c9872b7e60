//! Gives a fetched file its owner, mode, attributes and time. All calls block.

use crate::{
    attributes::{self, ACL},
    paths::Kind,
};
use pocketmesh_api::storage::StoredFile;
use pocketmesh_types::text::count;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt, lchown},
    path::Path,
};

const SET_ID_BITS: u32 = 0o6000;
const GROUP_BITS: u32 = 0o070;

/// Something that the target, or this user, cannot have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    Owner,
    Acl,
    Attributes,
    HardLink,
}

/// Counts the losses of one fetch, and remembers the first path of each kind.
#[derive(Default)]
pub struct Stamper(RefCell<BTreeMap<Loss, (u64, String)>>);

impl Stamper {
    pub fn stamp(&self, place: &Path, file: &StoredFile) -> io::Result<()> {
        let kind = Kind::of(file);
        let mut mode = file.mode.unwrap_or_default() & 0o7777;
        // With another owner, set-id bits would make a program run as the restoring user.
        if !self.set_owner(place, file) && kind != Kind::Folder {
            mode &= !SET_ID_BITS;
        }
        if let Some(stored) = file.attributes.as_ref().filter(|_| kind != Kind::Link) {
            attributes::remove_other_acls(place, kind == Kind::Folder, &stored.extended);
        }
        for (name, value) in file.attributes.iter().flat_map(|it| &it.extended) {
            if name != ACL && !attributes::write(place, name, value) {
                self.note(Loss::Attributes, file);
            }
        }
        if let Some(acl) = file.attributes.as_ref().and_then(|it| it.extended.get(ACL))
            && !attributes::write(place, ACL, acl)
        {
            self.note(Loss::Acl, file);
            mode &= !GROUP_BITS;
        }
        if file.mode.is_some() && kind != Kind::Link {
            // FAT and the shared storage of Android have no modes.
            let _ = fs::set_permissions(place, Permissions::from_mode(mode));
        }
        set_time(place, file)
    }

    /// Returns whether it has its stored user and group.
    fn set_owner(&self, place: &Path, file: &StoredFile) -> bool {
        let Some(owner @ (user, group)) = file.attributes.as_ref().map(|it| it.owner) else {
            return false;
        };
        let has_it = place
            .symlink_metadata()
            .is_ok_and(|it| (it.uid(), it.gid()) == owner);
        if has_it || lchown(place, Some(user), Some(group)).is_ok() {
            return true;
        }
        // Anybody can give a file to one of their own groups.
        let _ = lchown(place, None, Some(group));
        self.note(Loss::Owner, file);
        false
    }

    pub fn note(&self, loss: Loss, file: &StoredFile) {
        let mut losses = self.0.borrow_mut();
        losses
            .entry(loss)
            .or_insert_with(|| (0, file.path.clone()))
            .0 += 1;
    }

    /// A sentence for each kind of loss.
    pub fn notes(&self) -> Vec<String> {
        let sentence = |(loss, (number, first)): (Loss, (u64, String))| {
            let files = format!("{}, such as {first},", count(number, "file"));
            match loss {
                Loss::Owner => {
                    format!("{files} had another owner or group, which only root can set")
                }
                Loss::Acl => format!(
                    "{files} had an ACL that the target refuses, so the group gets no rights"
                ),
                Loss::Attributes => format!(
                    "the target refuses {}, such as one of {first}",
                    count(number, "extended attribute")
                ),
                Loss::HardLink => {
                    format!("{files} had a hard link, and is a separate file in the target")
                }
            }
        };
        self.0.take().into_iter().map(sentence).collect()
    }
}

/// An object of S3 has only the time at which it was stored.
fn time_of(file: &StoredFile) -> (i64, u32) {
    let stored = file.stored.unwrap_or_default().0;
    file.modified
        .unwrap_or(((stored / 1000) as i64, (stored % 1000) as u32 * 1_000_000))
}

pub fn set_time(place: &Path, file: &StoredFile) -> io::Result<()> {
    let (tv_sec, nanos) = time_of(file);
    let time = Timespec {
        tv_sec,
        tv_nsec: nanos as _,
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    Ok(utimensat(CWD, place, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}
