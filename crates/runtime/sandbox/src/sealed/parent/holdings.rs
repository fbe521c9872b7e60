//! The daemon's record of what a runner holds.
//!
//! The daemon decides what that is. A runner keeps what it receives and drops what it is told to.

use super::tree_files::TreeFile;
use crate::cache::Needs;
use pocketmesh_types::{BlobId, Tree};
use std::sync::Arc;
use std::time::Duration;

/// Limits on programs: their number, and their size together. The newest program is held even if it
/// is larger.
const PROGRAMS_MAX: usize = 64;
const PROGRAM_BYTES_MAX: u64 = 256 << 20;
/// Limit on trees: enough for the jobs that run at the same time.
const TREES_MAX: usize = 16;
/// How long a batch may take: short enough to share the queue fairly, long enough to make the cost
/// of sending it small.
const BATCH_TIME: Duration = Duration::from_millis(2);
const BATCH_MAX: usize = 64;

/// An LRU list of numbered items, the most recently used last.
struct LruList<K> {
    items: Vec<Item<K>>,
    count_max: usize,
    bytes_max: u64,
}

struct Item<K> {
    key: K,
    number: u64,
    bytes: u64,
}

impl<K> LruList<K> {
    fn new(count_max: usize, bytes_max: u64) -> Self {
        Self {
            items: Vec::new(),
            count_max,
            bytes_max,
        }
    }

    fn find(&self, matches: impl Fn(&K) -> bool) -> Option<&Item<K>> {
        self.items.iter().rev().find(|item| matches(&item.key))
    }

    /// Marks an item as the most recently used, and returns its number.
    fn touch(&mut self, matches: impl Fn(&K) -> bool) -> Option<u64> {
        let index = self.items.iter().rposition(|item| matches(&item.key))?;
        self.items[index..].rotate_left(1);
        self.items.last().map(|item| item.number)
    }

    /// Adds an item, and returns the numbers of those that are evicted for it.
    fn add(&mut self, item: Item<K>) -> Vec<u64> {
        self.items.push(item);
        let mut bytes: u64 = self.items.iter().map(|item| item.bytes).sum();
        let mut evicted = Vec::new();
        while self.items.len() > 1 && (self.items.len() > self.count_max || bytes > self.bytes_max)
        {
            let item = self.items.remove(0);
            bytes -= item.bytes;
            evicted.push(item.number);
        }
        evicted
    }

    fn remove(&mut self, number: u64) {
        self.items.retain(|item| item.number != number);
    }
}

struct Program {
    id: BlobId,
    needs: Needs,
    /// How many of its tasks may form one batch. Measured while they run.
    batch_max: usize,
}

struct Files {
    tree: Arc<Tree>,
    /// Keeps the file open for other runners.
    _shared: Option<Arc<TreeFile>>,
}

/// The numbers under which a runner holds a task's program and tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Handles {
    pub(super) program: u64,
    pub(super) tree: u64,
    /// How many tasks of this program may form one batch.
    pub(super) batch_max: usize,
}

/// The programs and trees that a runner holds.
pub(super) struct Holdings {
    programs: LruList<Program>,
    trees: LruList<Files>,
    next: u64,
}

impl Holdings {
    pub(super) fn new(tree_bytes: u64) -> Self {
        let programs = LruList::new(PROGRAMS_MAX, PROGRAM_BYTES_MAX);
        let trees = LruList::new(TREES_MAX, tree_bytes);
        Self {
            programs,
            trees,
            next: 0,
        }
    }

    /// What a program needs, if the runner holds it.
    pub(super) fn needs(&mut self, id: BlobId) -> Option<Needs> {
        self.programs.touch(|program| program.id == id)?;
        self.programs.items.last().map(|item| item.key.needs)
    }

    pub(super) fn has_tree(&mut self, tree: &Arc<Tree>) -> bool {
        self.trees.touch(|held| is_same(&held.tree, tree)).is_some()
    }

    /// Whether any of its trees has this file.
    pub(super) fn has_file(&self, id: BlobId) -> bool {
        let mut files = self.trees.items.iter().flat_map(|it| it.key.tree.files());
        files.any(|file| file.content.id == id)
    }

    /// Adds a program. Returns its number, and the numbers of those to forget.
    pub(super) fn add_program(&mut self, id: BlobId, needs: Needs, bytes: u64) -> (u64, Vec<u64>) {
        self.next += 1;
        (
            self.next,
            self.programs.add(Item {
                key: Program {
                    id,
                    needs,
                    batch_max: 1,
                },
                number: self.next,
                bytes,
            }),
        )
    }

    /// Adds a tree. Returns its number, and the numbers of those to forget.
    pub(super) fn add_tree(
        &mut self,
        tree: Arc<Tree>,
        shared: Option<Arc<TreeFile>>,
    ) -> (u64, Vec<u64>) {
        self.next += 1;
        let bytes = tree.bytes();
        (
            self.next,
            self.trees.add(Item {
                key: Files {
                    tree,
                    _shared: shared,
                },
                number: self.next,
                bytes,
            }),
        )
    }

    /// Removes an item that the runner did not receive or did not accept.
    pub(super) fn remove(&mut self, number: u64) {
        self.programs.remove(number);
        self.trees.remove(number);
    }

    /// The numbers of a task's program and tree, if the runner holds both.
    pub(super) fn handles(&self, program: BlobId, tree: &Arc<Tree>) -> Option<Handles> {
        let program = self.programs.find(|held| held.id == program)?;
        let tree = self.trees.find(|held| is_same(&held.tree, tree))?.number;
        Some(Handles {
            program: program.number,
            tree,
            batch_max: program.key.batch_max,
        })
    }

    /// Adjusts how many tasks of a program may form one batch, from the time that each took. The
    /// number at most doubles at a time.
    pub(super) fn adjust_batches(&mut self, program: u64, task_time: Duration) {
        let fitting = BATCH_TIME.as_nanos() / task_time.as_nanos().max(1);
        if let Some(item) = self
            .programs
            .items
            .iter_mut()
            .find(|item| item.number == program)
        {
            let most = (item.key.batch_max * 2).min(BATCH_MAX);
            item.key.batch_max = usize::try_from(fitting).unwrap_or(BATCH_MAX).clamp(1, most);
        }
    }
}

/// Tasks of one job share the tree itself. Tasks of another job may have an equal one.
fn is_same(held: &Arc<Tree>, tree: &Arc<Tree>) -> bool {
    Arc::ptr_eq(held, tree) || held == tree
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Output;
    use pocketmesh_types::tree::File;

    fn tree(path: &str, len: u64) -> Arc<Tree> {
        let content = Output {
            id: BlobId::of(path.as_bytes()),
            len,
        };
        Arc::new(
            Tree::new(vec![File {
                path: path.into(),
                content,
            }])
            .expect("a tree"),
        )
    }

    #[test]
    fn the_least_recently_used_item_is_evicted_first() {
        let mut held = Holdings::new(100);
        let a = tree("a", 40);
        let b = tree("b", 40);
        let c = tree("c", 40);
        assert_eq!(held.add_tree(Arc::clone(&a), None), (1, vec![]));
        assert_eq!(held.add_tree(Arc::clone(&b), None), (2, vec![]));
        assert!(held.has_tree(&a));
        assert_eq!(held.add_tree(c, None), (3, vec![2]));
        assert!(held.has_tree(&tree("a", 40)), "equal trees count as one");
        assert!(!held.has_tree(&b));
        assert_eq!(
            held.add_tree(tree("d", 400), None),
            (4, vec![3, 1]),
            "the newest is held in any case"
        );
    }

    #[test]
    fn a_task_can_be_sent_when_program_and_tree_are_held() {
        let mut held = Holdings::new(1);
        let id = BlobId::of(b"p");
        let files = Arc::default();
        let (program, _) = held.add_program(id, Needs::from_bits(7), 9);
        assert_eq!(held.handles(id, &files), None);
        let (number, _) = held.add_tree(Arc::clone(&files), None);
        assert_eq!(
            held.handles(id, &files),
            Some(Handles {
                program,
                tree: number,
                batch_max: 1
            })
        );
        assert_eq!(held.needs(id), Some(Needs::from_bits(7)));
        held.remove(program);
        assert_eq!(held.handles(id, &files), None);
    }

    #[test]
    fn batches_grow_while_tasks_are_short_and_shrink_at_once() {
        let mut held = Holdings::new(1);
        let id = BlobId::of(b"p");
        let files = Arc::default();
        let (program, _) = held.add_program(id, Needs::default(), 9);
        held.add_tree(Arc::clone(&files), None);
        let mut batch_max_after = |micros| {
            held.adjust_batches(program, Duration::from_micros(micros));
            held.handles(id, &files).map(|handles| handles.batch_max)
        };
        let maxima: Vec<_> = (0..8).map(|_| batch_max_after(6)).collect();
        assert_eq!(maxima, [2, 4, 8, 16, 32, 64, 64, 64].map(Some));
        assert_eq!(batch_max_after(400), Some(5));
        assert_eq!(batch_max_after(50_000), Some(1));
    }
}
