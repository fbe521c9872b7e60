//! The files as their owner remembers them, and what the storage owes for each.

use super::{
    disks::{self, Block},
    owner::Owner,
};
use pocketmesh_storage::File;
use std::collections::BTreeSet;

/// The error is a broken promise.
pub type Verdict = Result<(), String>;
/// Versions or keepers, by their numbers.
pub type Numbers = BTreeSet<usize>;

/// One put or removal.
pub struct Version {
    pub path: usize,
    /// `None` for a removal.
    pub bytes: Option<Vec<u8>>,
    /// Whether its device knew all earlier versions of the path.
    is_in_order: bool,
    is_acknowledged: bool,
    /// Whether the injected faults have left enough of its bytes.
    has_survived: bool,
    /// The keepers that got it with its head, and have lost no commit since.
    witnesses: Numbers,
}

pub struct Model {
    /// The shards that give a pack.
    needed: usize,
    pub versions: Vec<Version>,
    /// What the disks held when they were last read.
    pub blocks: Vec<Block>,
}

impl Model {
    pub fn new(needed: usize) -> Self {
        Self {
            needed,
            versions: Vec::new(),
            blocks: Vec::new(),
        }
    }

    /// Adds a version, by a device that knows the `known` ones. Returns its number.
    pub fn add(&mut self, path: usize, is_removal: bool, known: &Numbers) -> usize {
        let number = self.versions.len();
        let mut bytes = vec![0; self.needed * disks::shard_len(number)];
        blake3::Hasher::new()
            .update(&number.to_le_bytes())
            .finalize_xof()
            .fill(&mut bytes);
        let is_in_order = self.of_path(path).all(|earlier| known.contains(&earlier));
        self.versions.push(Version {
            path,
            bytes: (!is_removal).then_some(bytes),
            is_in_order,
            is_acknowledged: false,
            has_survived: false,
            witnesses: Numbers::new(),
        });
        number
    }

    fn of_path(&self, path: usize) -> impl Iterator<Item = usize> {
        (0..self.versions.len()).filter(move |&number| self.versions[number].path == path)
    }

    pub fn shards(&self, number: usize) -> impl Iterator<Item = &Block> + Clone {
        self.blocks
            .iter()
            .filter(move |block| block.version == Some(number))
    }

    /// Whether a listing shows this version.
    pub fn is(&self, number: usize, file: Option<&File>) -> bool {
        let len = self.versions[number].bytes.as_ref().map(Vec::len);
        len == file.map(|file| file.entry.size() as usize)
    }

    pub fn acknowledge(&mut self, number: usize) {
        let witnesses = self.shards(number).map(|shard| shard.keeper).collect();
        let version = &mut self.versions[number];
        version.is_acknowledged = true;
        version.has_survived = version.bytes.is_some();
        version.witnesses = witnesses;
    }

    /// Gives up the versions that an injected fault has just destroyed.
    pub fn on_fault(&mut self) {
        for number in 0..self.versions.len() {
            let suffice = disks::suffice(self.shards(number), self.needed);
            self.versions[number].has_survived &= suffice;
        }
    }

    pub fn on_commit_lost(&mut self, keeper: usize) {
        for version in &mut self.versions {
            version.witnesses.remove(&keeper);
        }
    }

    /// The versions whose witnesses are `enough`.
    pub fn witnessed(&self, enough: impl Fn(&Numbers) -> bool) -> Numbers {
        (0..self.versions.len())
            .filter(|&number| enough(&self.versions[number].witnesses))
            .collect()
    }

    /// Only an injected fault may destroy acknowledged bytes.
    pub fn check_disks(&self) -> Verdict {
        for (number, version) in self.versions.iter().enumerate() {
            if version.has_survived && !disks::suffice(self.shards(number), self.needed) {
                return Err(format!(
                    "destroyed: version {number} had survived all faults"
                ));
            }
        }
        Ok(())
    }

    /// A device lists the `known` versions in their order, and reads those that `keepers` hold.
    pub async fn check_device(&self, owner: &Owner, known: &Numbers, keepers: &Numbers) -> Verdict {
        let listed = owner.versions();
        // Until a keeper corrects it, a clock that is ahead hides earlier versions from the list.
        let is_misled = owner.0.machine.lock().clock_error_days > 0 && owner.whole_keepers() == 0;
        for &number in known {
            let version = &self.versions[number];
            let is_last = self
                .of_path(version.path)
                .all(|it| it <= number && self.versions[it].is_in_order);
            if let Some(bytes) = &version.bytes {
                let Some(file) = listed.iter().find(|file| self.is(number, Some(file))) else {
                    if is_misled {
                        continue;
                    }
                    return Err(format!("forgotten: version {number} is not listed"));
                };
                let shards = self
                    .shards(number)
                    .filter(|it| keepers.contains(&it.keeper));
                if disks::suffice(shards, self.needed) {
                    let read = owner.read(file).await;
                    if read.as_ref() != Ok(bytes) {
                        return Err(format!("unreadable: version {number}: {:?}", read.err()));
                    }
                }
            }
            if is_last && !self.is(number, owner.file(version.path, None).as_ref()) {
                return Err(format!(
                    "reordered: version {number} is not the present one"
                ));
            }
        }
        Ok(())
    }

    /// The acknowledged files that a device shows as present.
    fn present(&self, owner: &Owner) -> impl Iterator<Item = usize> {
        (0..self.versions.len()).filter(move |&number| {
            let version = &self.versions[number];
            let file = owner.file(version.path, None);
            version.is_acknowledged && file.is_some() && self.is(number, file.as_ref())
        })
    }

    /// "Safe" needs the shards at running keepers. It cannot know of bits that nobody has read.
    pub fn check_safe(&self, owner: &Owner, running: &Numbers) -> Verdict {
        for number in self.present(owner) {
            let held = self
                .shards(number)
                .filter(|it| running.contains(&it.keeper));
            if held.count() < self.needed {
                return Err(format!("called safe: version {number} has too few shards"));
            }
        }
        Ok(())
    }

    /// Each keeper that counts as whole has all its shards. Those that a check `has_read` are intact.
    pub fn check_status(
        &self,
        owner: &Owner,
        running: &Numbers,
        has_read: impl Fn(&Block) -> bool,
    ) -> Verdict {
        let claimed = owner.whole_keepers();
        for number in self.present(owner) {
            let shards = self.shards(number);
            let whole = shards
                .filter(|it| (it.is_whole() || !has_read(it)) && running.contains(&it.keeper))
                .count();
            if whole < claimed && !owner.awaits_merge() {
                return Err(format!(
                    "overstated: {whole} keepers have version {number}, not {claimed}"
                ));
            }
        }
        Ok(())
    }
}
