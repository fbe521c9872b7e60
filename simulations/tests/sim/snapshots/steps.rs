//! What can happen to a folder and its backups, and the history of a seed.

use super::{folder::Change, programs::Verb};
use pocketmesh_sim::rng::SimRng;

pub const CHOSEN: &[u8] = &[0, 1, 2];
const DAY_MINUTES: u64 = 24 * 60;
/// The two inner ones are part of the first, on the disk and in the storage.
const SOURCES: [&str; 3] = ["home", "home/docs", "home/disk"];
const KEEPS: [&str; 7] = [
    "last=1",
    "last=2",
    "hourly=2,daily=2",
    "daily=3",
    "last=1,weekly=2",
    "monthly=2,yearly=2",
    "retention",
];
const CHANGES: [Change; 16] = [
    Change::Create,
    Change::Create,
    Change::Create,
    Change::Edit,
    Change::Edit,
    Change::Tamper,
    Change::Backdate,
    Change::Chmod,
    Change::Delete,
    Change::Move,
    Change::Move,
    Change::Symlink,
    Change::HardLink,
    Change::Transform,
    Change::ToggleLock,
    Change::ToggleDisk,
];
/// Those that take one step, so that each state of a file is in a copy.
const CHANGES_IN_RUNS: [Change; 8] = [
    Change::Create,
    Change::Edit,
    Change::Delete,
    Change::Move,
    Change::Move,
    Change::Move,
    Change::Symlink,
    Change::Transform,
];

#[derive(Debug, Clone, Copy)]
pub enum Step {
    Local(Change),
    Commit,
    Database(Verb),
    /// A backup compares its source with the storage.
    Begin {
        source: &'static str,
        keep: Option<&'static str>,
        delete: bool,
    },
    /// The backup that has begun last does the rest.
    Finish(Fate),
    /// `put --delete`
    Put(&'static str),
    /// `rm -r`
    Remove(&'static str),
    Cancel,
    /// The owner accepts all holds.
    Accept,
    /// The owner deletes a snapshot that has a successor.
    Forget,
    /// `sync`, unless all keepers are off. The daemon then has time to compact.
    Sync,
    /// The daemon dies after sending for this many turns of the scheduler.
    KillUpload(u64),
    Ballast,
    Minutes(u64),
    /// Only these keepers run.
    Keepers(&'static [u8]),
    /// The device is lost, and a new one restores the storage.
    NewDevice,
    /// The same while only keeper 0 and two new ones run. It goes on with the files that it finds.
    Fork,
    /// `check --all`, which hears the other history.
    Merge,
    /// A restore of the last snapshot of `home` loses its power after this many turns of
    /// the scheduler. A device that only reads cannot pin it.
    BeginRestore {
        turns: u64,
        pins: bool,
    },
    /// The same command again.
    EndRestore,
    /// The owner keeps the snapshot that was pruned last.
    BringBack,
    /// Every listed snapshot is restored.
    Verify,
}

#[derive(Debug, Clone, Copy)]
pub enum Fate {
    Calm,
    /// After this many turns of the scheduler.
    RunKilled(u64),
    DaemonKilled(u64),
    /// The database is written during those uploads of the run whose bits are set.
    Raced(Verb, u8),
    /// The same for a change of the folder, or else a commit.
    InUse(Option<Change>, u8),
}

struct Author {
    rng: SimRng,
    steps: Vec<Step>,
    has_repository: bool,
    has_database: bool,
}

pub fn draw(seed: u64) -> Vec<Step> {
    let mut author = Author {
        rng: SimRng::new(seed, "life"),
        steps: Vec::new(),
        has_repository: seed.is_multiple_of(5),
        has_database: seed.is_multiple_of(2),
    };
    author.work();
    author.begin("home", 0.85);
    author.steps.extend([Step::Finish(Fate::Calm), Step::Sync]);
    author.episodes(2);
    match author.rng.below(5) {
        0 => author.absence(&[1, 2]),
        1 => author.absence(&[]),
        2 => {
            author.episodes(2);
            author.steps.push(Step::NewDevice);
            author.episodes(2);
        }
        _ => author.fork(),
    }
    author.episodes(2);
    // By then, the keepers have swept every pack that was dropped by mistake.
    let later = Step::Minutes(40 * DAY_MINUTES);
    author
        .steps
        .extend([Step::Sync, later, Step::NewDevice, Step::Verify]);
    author.steps
}

impl Author {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.index(choices.len())]
    }

    fn maybe(&mut self, chance: f64, step: Step) {
        self.steps.extend(self.rng.chance(chance).then_some(step));
    }

    fn verb(&mut self) -> Verb {
        self.pick(&[Verb::Insert, Verb::Checkpoint, Verb::Close])
    }

    fn absence(&mut self, running: &'static [u8]) {
        self.steps.push(Step::Keepers(running));
        self.episodes(3);
        self.maybe(0.4, Step::Cancel);
        self.steps
            .extend([Step::Keepers(CHOSEN), Step::Sync, Step::Verify]);
    }

    fn fork(&mut self) {
        self.steps.extend([Step::Sync, Step::Keepers(&[1, 2])]);
        self.episodes(2);
        self.steps.push(Step::Fork);
        self.episodes(2);
        self.steps
            .extend([Step::Keepers(&[0, 1, 2, 3, 4]), Step::Merge, Step::Sync]);
        self.maybe(0.3, Step::Verify);
    }

    fn episodes(&mut self, count: usize) {
        for _ in 0..count {
            let most = self.pick(&[
                60,
                DAY_MINUTES,
                6 * DAY_MINUTES,
                20 * DAY_MINUTES,
                90 * DAY_MINUTES,
            ]);
            self.steps.push(Step::Minutes(self.rng.below(most)));
            self.work();
            self.maybe(0.3, Step::Accept);
            self.maybe(0.1, Step::Forget);
            self.episode();
        }
    }

    fn work(&mut self) {
        for _ in 0..self.rng.below(5) {
            let change = self.pick(&CHANGES);
            self.steps.push(Step::Local(change));
        }
        if self.has_repository {
            self.maybe(0.4, Step::Commit);
        }
        if self.has_database {
            let verb = self.verb();
            self.maybe(0.7, Step::Database(verb));
        }
    }

    fn episode(&mut self) {
        let video = Step::Local(Change::ToggleVideo);
        match self.rng.below(24) {
            0 | 1 => self.steps.push(Step::Local(Change::Ransomware)),
            2 => self.steps.extend([Step::Ballast, Step::Sync]),
            3 => self.steps.push(video),
            // A snapshot uses a small part of a pack, whose large part then dies.
            4 | 5 => {
                self.steps
                    .extend([Step::Local(Change::Edit), video, Step::Put("home"), video]);
                self.backup();
                self.work();
                self.steps.push(Step::Put("home"));
            }
            6..10 => self.command(),
            10..13 => self.backup(),
            13..16 => self.restore_while_pruning(),
            16 => self.steps.push(Step::BringBack),
            _ => {}
        }
        self.backup();
    }

    /// A new choice of what to keep takes a week.
    fn restore_while_pruning(&mut self) {
        let run = [
            Step::Begin {
                source: "home",
                keep: Some("last=1"),
                delete: false,
            },
            Step::Finish(Fate::Calm),
            Step::Sync,
        ];
        self.steps.extend(run);
        self.steps
            .extend([Step::Minutes(8 * DAY_MINUTES), Step::Accept]);
        let (turns, pins) = (self.rng.below(80), self.rng.chance(0.5));
        self.steps.push(Step::BeginRestore { turns, pins });
        self.work();
        self.steps.extend(run);
        self.maybe(0.3, Step::Ballast);
        self.steps.extend([
            Step::Sync,
            Step::Minutes(self.rng.below(6 * DAY_MINUTES)),
            Step::Sync,
            Step::EndRestore,
        ]);
        if !pins && turns.is_multiple_of(2) {
            self.steps.push(Step::BringBack);
        }
    }

    fn command(&mut self) {
        let command = self.pick(&[
            Step::Put("home"),
            Step::Put("home/docs"),
            Step::Remove("home/"),
            Step::Remove("home/docs/tax/"),
            Step::Cancel,
        ]);
        self.steps.push(command);
        self.maybe(0.5, Step::Sync);
    }

    fn begin(&mut self, source: &'static str, keep_chance: f64) {
        let keep = self.rng.chance(keep_chance).then(|| self.pick(&KEEPS));
        let delete = self.rng.chance(0.6);
        self.steps.push(Step::Begin {
            source,
            keep,
            delete,
        });
    }

    fn backup(&mut self) {
        let source = SOURCES[self.pick(&[0, 0, 0, 0, 0, 1, 1, 2])];
        self.begin(source, 0.35);
        self.interlude();
        let bits = self.pick(&[1, 2, 3, 4, 6, 255]);
        let fate = match self.rng.below(10) {
            0 => Fate::RunKilled(self.rng.below(16)),
            1 => Fate::DaemonKilled(self.rng.below(16)),
            2..5 if self.has_database => Fate::Raced(self.verb(), bits),
            5..8 if self.has_repository => Fate::InUse(None, bits),
            3..7 => Fate::InUse(Some(self.pick(&CHANGES_IN_RUNS)), bits),
            _ => Fate::Calm,
        };
        self.steps.push(Step::Finish(fate));
        match self.rng.below(10) {
            0 => self.steps.push(Step::Cancel),
            1 | 2 => {
                self.steps.push(Step::KillUpload(self.rng.below(200)));
                self.maybe(0.2, Step::Cancel);
            }
            3 => {}
            _ => self.steps.push(Step::Sync),
        }
    }

    /// What happens in the middle of a run.
    fn interlude(&mut self) {
        match self.rng.below(12) {
            0 => {
                let source = self.pick(&SOURCES);
                self.begin(source, 0.35);
                self.steps.push(Step::Finish(Fate::Calm));
            }
            1 => {
                self.command();
                self.maybe(0.3, Step::Minutes(9 * DAY_MINUTES));
            }
            2..5 => {
                for _ in 0..3 {
                    let change = self.pick(&CHANGES_IN_RUNS);
                    self.steps.push(Step::Local(change));
                }
            }
            5 | 6 if self.has_repository => self.steps.push(Step::Commit),
            _ => {}
        }
    }
}
