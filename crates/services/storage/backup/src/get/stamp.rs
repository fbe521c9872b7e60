//! Gives a fetched file its owner, mode, attributes and time. All calls block.
//! specs/protocol/backups.md §6.
//!
//! The target or the user's rights may refuse any of these. That is a problem if it loses data or
//! changes who can read the file, and otherwise a note.

use super::owners::{Loss, Owner, Owners};
use crate::{
    Report,
    attributes::{self, ACL},
    paths::Kind,
};
use pocketmesh_storage_api::storage::StoredFile;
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
const OTHERS_READ: u32 = 0o004;
const REFUSED: &str = "which the target refuses";

/// Something that a file cannot have in the target, and does not need for its data or its readers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    Owner,
    Label,
    HardLink,
}

/// Stamps the files of one fetch, and remembers what they lack.
pub struct Stamper {
    owners: Owners,
    /// The count and the first path of each kind.
    differences: RefCell<BTreeMap<Difference, (u64, String)>>,
    problems: RefCell<Vec<String>>,
}

impl Stamper {
    pub fn new(files: &[StoredFile]) -> Self {
        Self {
            owners: Owners::of(files),
            differences: RefCell::default(),
            problems: RefCell::default(),
        }
    }

    pub fn stamp(&self, place: &Path, file: &StoredFile) -> io::Result<()> {
        let kind = Kind::of(file);
        let mut mode = file.mode.unwrap_or_default() & 0o7777;
        let mut has_owner = false;
        if let Some(stored) = &file.attributes {
            let owner = set_owner(place, stored.owner)?;
            has_owner = owner == stored.owner;
            if !has_owner {
                self.note(Difference::Owner, file);
            }
            if kind != Kind::Link {
                let handover = self.owners.hand_over(stored.owner, owner, mode);
                mode = handover.mode;
                match handover.loss {
                    Some(Loss::User) => self.fail(file, "owner", "who cannot read it now"),
                    Some(Loss::Group) => self.fail(file, "group", "which has lost its rights"),
                    None => {}
                }
                attributes::remove_other_acls(place, kind == Kind::Folder, &stored.extended);
            }
        }
        // With another owner, set-id bits would make a program run as the restoring user.
        if !has_owner && kind != Kind::Folder {
            mode &= !SET_ID_BITS;
        }
        self.set_extended(place, file);
        if let Some(acl) = file.attributes.as_ref().and_then(|it| it.extended.get(ACL))
            && !attributes::write(place, ACL, acl)
        {
            self.fail(file, "ACL", REFUSED);
            mode &= !GROUP_BITS;
        }
        if file.mode.is_some() && kind != Kind::Link {
            self.set_mode(place, file, mode)?;
        }
        set_time(place, file)
    }

    fn set_extended(&self, place: &Path, file: &StoredFile) {
        for (name, value) in file.attributes.iter().flat_map(|it| &it.extended) {
            if name == ACL || attributes::write(place, name, value) {
                continue;
            }
            if attributes::is_label(name) {
                self.note(Difference::Label, file);
            } else {
                self.fail(file, &format!("attribute {name}"), REFUSED);
            }
        }
    }

    /// FAT and the shared storage of Android have no modes, and some drivers do not say so.
    fn set_mode(&self, place: &Path, file: &StoredFile, mode: u32) -> io::Result<()> {
        let _ = fs::set_permissions(place, Permissions::from_mode(mode));
        if mode & OTHERS_READ == 0 && place.metadata()?.mode() & OTHERS_READ != 0 {
            self.fail(file, "mode", "so all users can read it now");
        }
        Ok(())
    }

    pub fn note(&self, difference: Difference, file: &StoredFile) {
        let mut all = self.differences.borrow_mut();
        let first = || (0, file.path.clone());
        all.entry(difference).or_insert_with(first).0 += 1;
    }

    fn fail(&self, file: &StoredFile, part: &str, detail: &str) {
        let problem = format!("the {part} of {}, {detail}", file.path);
        self.problems.borrow_mut().push(problem);
    }

    /// Adds a problem for each loss, and a note for each kind of difference.
    pub fn report(&self, report: &mut Report) {
        report.problems.extend(self.problems.take());
        for (difference, (number, first)) in self.differences.take() {
            let files = format!("{}, such as {first},", count(number, "file"));
            report.notes.push(match difference {
                Difference::Owner => {
                    format!("{files} had another owner or group, which only root can set")
                }
                Difference::Label => format!(
                    "the target refuses {} of the former system, such as one of {first}",
                    count(number, "label")
                ),
                Difference::HardLink => {
                    format!("{files} had a hard link, and is a separate file in the target")
                }
            });
        }
    }
}

/// Returns the user and the group that a file has afterwards.
fn set_owner(place: &Path, stored @ (user, group): Owner) -> io::Result<Owner> {
    let owner = || place.symlink_metadata().map(|it| (it.uid(), it.gid()));
    if owner()? == stored {
        return Ok(stored);
    }
    if lchown(place, Some(user), Some(group)).is_err() {
        // Anybody can give a file to one of their own groups.
        let _ = lchown(place, None, Some(group));
    }
    owner()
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

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use pocketmesh_storage_api::storage::FileAttributes;

    /// The report and the mode, if the target refuses the value of this attribute.
    fn stamp_with(name: &str) -> (Report, u32) {
        let place = tempfile::NamedTempFile::new().unwrap();
        let about = place.path().metadata().unwrap();
        let files = [StoredFile {
            path: "letter".into(),
            mode: Some(0o100_660),
            attributes: Some(Box::new(FileAttributes {
                owner: (about.uid(), about.gid()),
                link: None,
                extended: [(name.into(), "00".into())].into(),
            })),
            ..StoredFile::default()
        }];
        let stamper = Stamper::new(&files);
        stamper.stamp(place.path(), &files[0]).unwrap();
        let mut report = Report::default();
        stamper.report(&mut report);
        (report, place.path().metadata().unwrap().mode() & 0o777)
    }

    #[test]
    fn a_refused_acl_or_attribute_is_a_problem_and_a_label_is_none() {
        for (name, problems, mode) in [
            (ACL, 1, 0o600),
            ("com.apple.ResourceFork", 1, 0o660),
            ("com.apple.quarantine", 0, 0o660),
        ] {
            let (report, found) = stamp_with(name);
            assert_eq!((report.problems.len(), found), (problems, mode), "{name}");
            assert_eq!(report.notes.len(), 1 - problems);
            assert!(report.problems.iter().all(|it| it.contains("of letter")));
        }
    }
}
