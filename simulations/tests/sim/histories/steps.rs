//! What can happen to a locker, and the history of a seed.

use pocketmesh_sim::rng::SimRng;

const PATHS: usize = 3;

/// Commands run on the current device. Numbers name paths or keepers.
#[derive(Debug, Clone, Copy)]
pub enum Step {
    Put(usize),
    Remove(usize),
    /// Both devices store a file at the same time.
    Race(usize, usize),
    /// `storage sync`
    Confirm,
    /// `storage check --all`
    Check,
    /// `storage check --all --replace`
    Replace,
    /// A new device becomes the writer, and the current one.
    Restore,
    /// A passing device restores with `--read-only`.
    Rehearse,
    /// A passing device restores with `--at` the present.
    Rewind,
    /// A copy of the current device starts.
    Twin,
    /// The other device becomes the current one.
    Switch,
    Restart,
    /// The current device is gone.
    Lose,
    /// Its clock is off by this number of days.
    Clock(i64),
    Stop(usize),
    Start(usize),
    Leave(usize),
    Wipe(usize),
    /// A bit flips in a version's shard at each keeper of a bit mask, in alternating groups.
    Flip {
        version: usize,
        keepers: u64,
    },
    /// A bit flips in one of a keeper's commits.
    FlipCommit(usize),
}

/// The number of peers with room. Only the chosen ones run at first.
pub fn keepers(chosen: usize) -> usize {
    chosen.max(3) + 2
}

/// Returns the number of chosen keepers, and the steps.
pub fn draw(seed: u64, episodes: u64) -> (usize, Vec<Step>) {
    let mut rng = SimRng::new(seed, "history");
    let chosen = match rng.below(20) {
        0..5 => 1,
        5..8 => 2,
        8..19 => 3,
        _ => 6,
    };
    let mut steps = vec![Step::Put(0)];
    for _ in 0..episodes {
        steps.extend(episode(&mut rng, chosen));
    }
    steps.extend((0..chosen).map(Step::Start));
    steps.extend([Step::Check, Step::Rehearse]);
    (chosen, steps)
}

/// One step, or a few that would rarely meet by chance.
fn episode(rng: &mut SimRng, chosen: usize) -> Vec<Step> {
    let path = rng.index(PATHS);
    let keeper = rng.index(keepers(chosen));
    let step = match rng.below(32) {
        0..5 => Step::Put(path),
        5..7 => Step::Remove(path),
        7 => return vec![Step::Twin, Step::Race(path, rng.index(PATHS))],
        8 => return stale_restore(rng, chosen),
        9..11 => Step::Confirm,
        11 => Step::Check,
        12 => Step::Replace,
        13 => Step::Restore,
        14 => Step::Rewind,
        15 => Step::Switch,
        16 => Step::Restart,
        17..19 => Step::Clock([-365, 0, 0, 365][rng.index(4)]),
        19..21 => Step::Stop(keeper),
        21..25 => Step::Start(keeper),
        25..27 => Step::Leave(keeper),
        27..29 => Step::Wipe(keeper),
        29..31 => Step::Flip {
            version: rng.index(60),
            keepers: rng.bits() & 0xff,
        },
        _ => Step::FlipCommit(keeper),
    };
    vec![step]
}

/// A third of the first keepers miss a put, and then a new device hears only them.
fn stale_restore(rng: &mut SimRng, chosen: usize) -> Vec<Step> {
    let stale = chosen.div_ceil(3);
    let mut steps = Vec::from_iter((0..stale).map(Step::Stop));
    steps.push(Step::Put(rng.index(PATHS)));
    steps.extend((stale..chosen).map(Step::Stop));
    steps.extend(rng.chance(0.7).then_some(Step::Lose));
    steps.extend((0..stale).chain(chosen..keepers(chosen)).map(Step::Start));
    steps.extend([Step::Restore, Step::Replace, Step::Put(rng.index(PATHS))]);
    steps
}
