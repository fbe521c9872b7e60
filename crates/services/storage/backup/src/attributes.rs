//! Reads and writes the extended attributes of files, and so their ACLs. All calls block.

use rustix::fs::{XattrFlags, lgetxattr, llistxattr, llistxattr_query, lremovexattr, lsetxattr};
use std::{collections::BTreeMap, path::Path};

/// The most bytes of the names and values of one file. That is all that ext4 takes by default.
pub const BYTES_MAX: usize = 4096;
/// With this, the group's bits of a mode are only a limit for the named users and groups.
pub const ACL: &str = "system.posix_acl_access";
/// A folder passes this on to what is created in it.
const DEFAULT_ACL: &str = "system.posix_acl_default";
/// Each machine gives its files their labels.
const LABEL: &[u8] = b"security.selinux";

/// How the names of attributes begin that a system sets for itself. They hold no data of the owner.
const SYSTEM_LABELS: [&str; 6] = [
    "security.",
    "btrfs.",
    "com.apple.lastuseddate",
    "com.apple.macl",
    "com.apple.provenance",
    "com.apple.quarantine",
];

/// By name, with values in hexadecimal.
pub type Extended = BTreeMap<String, String>;

/// Also returns whether any is left out, because it is too long or its name is no text.
pub fn read(place: &Path) -> (Extended, bool) {
    let mut extended = Extended::new();
    // Most files have none, and some file systems know none.
    let Ok(len @ 1..) = llistxattr_query(place) else {
        return (extended, false);
    };
    let mut names = vec![0_u8; len];
    let Ok(len) = llistxattr(place, &mut names[..]) else {
        return (extended, true);
    };
    let names = names[..len].split(|&byte| byte == 0);
    let mut names = Vec::from_iter(names.filter(|it| !it.is_empty() && *it != LABEL));
    names.sort_by_key(|&name| (name != ACL.as_bytes(), name));
    let mut room = BYTES_MAX;
    for &name in &names {
        let mut value = vec![0_u8; room.saturating_sub(name.len())];
        if let Ok(text) = str::from_utf8(name)
            && !value.is_empty()
            && let Ok(len) = lgetxattr(place, name, &mut value[..])
        {
            room -= name.len() + len;
            extended.insert(text.into(), hex::encode(&value[..len]));
        }
    }
    let lacks_some = extended.len() < names.len();
    (extended, lacks_some)
}

/// Returns whether the file has it now.
pub fn write(place: &Path, name: &str, value: &str) -> bool {
    let is_set = hex::decode(value)
        .is_ok_and(|bytes| lsetxattr(place, name, &bytes, XattrFlags::empty()).is_ok());
    // A read-only file that was there refuses even the value that it has.
    is_set || read(place).0.get(name).is_some_and(|has| has == value)
}

/// Whether an attribute has a meaning only for the system that has set it.
pub fn is_label(name: &str) -> bool {
    SYSTEM_LABELS.iter().any(|start| name.starts_with(start))
}

/// Removes the ACLs that a file has got from its folder, or since the backup.
pub fn remove_other_acls(place: &Path, is_folder: bool, wanted: &Extended) {
    let names = if is_folder {
        &[ACL, DEFAULT_ACL][..]
    } else {
        &[ACL]
    };
    for name in names.iter().filter(|it| !wanted.contains_key(**it)) {
        // Most files have none.
        let _ = lremovexattr(place, *name);
    }
}
