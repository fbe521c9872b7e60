//! Years in the life of a locker, in steps of a day. specs/protocol/storage.md §8.
//!
//! It is a [script](crate::script) that draws the fates of the keepers. With a delay for each
//! message and a visit in each hour, its thousands of years would take days.

use crate::{Plant, rng::SimRng, script::LockerScript};
use pocketmesh_types::{PeerId, rental::DAY};
use std::collections::BTreeMap;

pub const YEAR: u32 = 365;
/// A fifth of new keepers stay only this many days on average.
const SHORT_LIFE: f64 = 30.0;
/// Twice a year, a keeper is away for this many days on average.
const ABSENCE: f64 = 5.0;
/// The mean days until a newcomer takes the place of a dead peer in the mesh.
const VACANCY: f64 = 14.0;
/// Once a year on average, each keeper dies with this chance on the same day.
const SHOCK: f64 = 0.2;

/// The peers of a mesh, and how they come and go.
#[derive(Debug, Clone, Copy)]
pub struct Model {
    /// Their number decides the code: 4 for 1 of 3, 8 for 2 of 6, and 26 for 6 of 18.
    pub peers: usize,
    /// The chance that one answers on a day, and its mean life in days.
    pub online: f64,
    pub life: f64,
    /// The share that damages a tenth of its shards now and then, and doubles its bills.
    pub cheats: f64,
    /// So many of them have one owner, and never fail.
    pub squatters: usize,
    /// So many never fail either, and are chosen by the owner of the locker.
    pub chosen: usize,
}

impl Model {
    pub fn servers(peers: usize) -> Self {
        Self {
            peers,
            online: 0.99,
            life: 1095.0,
            cheats: 0.0,
            squatters: 0,
            chosen: 0,
        }
    }

    pub fn homes(peers: usize) -> Self {
        Self {
            online: 0.9,
            life: 365.0,
            ..Self::servers(peers)
        }
    }
}

/// The days on which something happens to a mortal keeper.
struct Fate {
    dies: f64,
    away: std::ops::Range<f64>,
}

/// One locker under a model.
pub struct Life {
    pub script: LockerScript,
    model: Model,
    rng: SimRng,
    pub day: u32,
    fates: BTreeMap<PeerId, Fate>,
    squatters: Vec<PeerId>,
}

impl Life {
    pub fn new(model: Model, seed: u64, plant: Option<Plant>) -> Self {
        let mut script = LockerScript::new(seed, plant);
        script.world.checkers.retain(&["grace", "meters", "safe"]);
        let squatters = (0..model.squatters)
            .map(|_| script.add_keeper(None))
            .collect();
        let chosen = (0..model.chosen).map(|_| script.add_keeper(None)).collect();
        let mut life = Self {
            script,
            model,
            rng: SimRng::new(seed, "churn"),
            day: 0,
            fates: BTreeMap::new(),
            squatters,
        };
        while life.script.locker().keepers.len() < model.peers {
            life.arrive();
        }
        life.script.open(chosen);
        (0..10).for_each(|_| life.script.write());
        life
    }

    fn arrive(&mut self) {
        let peer = self.script.add_keeper(None);
        if self.rng.chance(self.model.cheats) {
            self.script.corrupt(peer);
        }
        let life = if self.rng.chance(0.2) {
            SHORT_LIFE
        } else {
            self.model.life
        };
        let dies = f64::from(self.day) + self.rng.exponential(life);
        self.fates.insert(
            peer,
            Fate {
                dies,
                away: 0.0..0.0,
            },
        );
    }

    /// Lives until that day, or until the data is lost. Returns whether it is still there.
    pub fn until(&mut self, day: u32) -> bool {
        while self.day < day && !self.script.locker().is_lost() {
            self.day += 1;
            self.come_and_go();
            self.script.skip(DAY);
            if self.rng.chance(1.0 / 60.0) {
                self.script.write();
            }
        }
        !self.script.locker().is_lost()
    }

    fn come_and_go(&mut self) {
        let Self {
            script, rng, model, ..
        } = self;
        let day = f64::from(self.day);
        let is_shock = rng.chance(1.0 / f64::from(YEAR));
        self.fates.retain(|&peer, fate| {
            if fate.dies <= day || (is_shock && rng.chance(SHOCK)) {
                script.kill(peer);
                return false;
            }
            if fate.away.end <= day {
                let start = day + rng.exponential(f64::from(YEAR) / 2.0);
                fate.away = start..start + rng.exponential(ABSENCE);
            }
            let keeper = script.keeper(peer);
            keeper.is_away = fate.away.contains(&day) || !rng.chance(model.online);
            if keeper.cheats && rng.chance(1.0 / 60.0) {
                keeper.damage_a_tenth();
            }
            true
        });
        for _ in self.script.locker().keepers.len()..self.model.peers {
            if self.rng.chance(1.0 / VACANCY) {
                self.arrive();
            }
        }
    }

    fn verdict(&self) -> anyhow::Result<()> {
        let world = &self.script.world;
        let found = &world.checkers.violations.first;
        anyhow::ensure!(found.is_empty(), "seed {}: {found:?}", world.seed);
        Ok(())
    }

    /// Whether the squatters could destroy the data: too few places of a set are not theirs.
    pub fn is_captured(&self) -> bool {
        let mut sets = self.script.locker().outline.sets.iter();
        sets.any(|set| {
            set.keepers()
                .filter(|it| !self.squatters.contains(it))
                .count()
                < set.needed
        })
    }
}

/// The tables of the specification, from this many lockers for each row. Fails at a violation.
pub fn tables(lockers: u64, mut print: impl FnMut(String)) -> anyhow::Result<()> {
    print(
        "| keepers | peers | years | losses | lost in a year | repair writes a year, × the data |"
            .into(),
    );
    for (name, model) in [
        ("servers", Model::servers as fn(_) -> _),
        ("homes", Model::homes),
    ] {
        for (peers, count) in [(4, lockers), (8, lockers), (26, lockers.div_ceil(5))] {
            let [mut years, mut losses, mut written] = [0.0; 3];
            for seed in 0..count {
                let mut life = Life::new(model(peers), seed, None);
                losses += f64::from(!life.until(5 * YEAR));
                life.verdict()?;
                years += f64::from(life.day) / f64::from(YEAR);
                written += life.script.locker().repaired;
            }
            let percent = 100.0 * losses / years;
            print(format!(
                "| {name} | {peers} | {years:.0} | {losses} | {percent:.2} % | {:.1} |",
                written / years
            ));
        }
    }
    print("\n| chosen keepers | lockers | captured after 1, 3, 5 and 10 years |".into());
    for chosen in [0, 6] {
        let count = lockers.div_ceil(20);
        let mut captured = [0; 4];
        for seed in 0..count {
            let mut life = Life::new(
                Model {
                    squatters: 20,
                    chosen,
                    ..Model::homes(100)
                },
                seed,
                None,
            );
            for (years, captured) in [1, 3, 5, 10].into_iter().zip(&mut captured) {
                life.until(years * YEAR);
                *captured += u32::from(life.is_captured());
            }
            life.verdict()?;
        }
        print(format!("| {chosen} | {count} | {captured:?} |"));
    }
    Ok(())
}
