//! Random months of a club. After each change, the members have two minutes to meet, or more if
//! they have long been apart.
//!
//! `MONTHS=1000 cargo test --release -p pocketmesh-network --lib months` runs that many. `FIRST` sets the
//! first seed.

use super::{
    HOUR, MINUTE,
    internet::{Kind, Line},
    world::World,
};
use pocketmesh_types::Hash;
use std::time::Duration;

const MET_WITHIN: Duration = Duration::from_secs(120);
/// A phone that has long been cut off looks and dials every four minutes.
const PHONE_WITHIN: Duration = Duration::from_secs(360);
/// A member that has been away for longer is looked up less often, down to this pause.
const LONG_ABSENCE: Duration = Duration::from_secs(3 * 3600);
const PAUSE_MAX: Duration = Duration::from_secs(900);
const KINDS: [Kind; 6] = [
    Kind::Ordinary,
    Kind::Ordinary,
    Kind::Mapping,
    Kind::Double,
    Kind::Strict,
    Kind::Strict,
];
const LINES: [Line; 7] = [
    Line::Ipv4,
    Line::Ipv4,
    Line::Ipv4,
    Line::Ipv4,
    Line::Both,
    Line::Both,
    Line::Ipv6,
];

struct Month {
    world: World,
    chance: Hash,
    /// The router that each device returns to.
    homes: Vec<usize>,
    story: Vec<String>,
}

impl Month {
    fn new(seed: u64, has_lookup: bool) -> Self {
        let mut month = Self {
            world: World::new(has_lookup),
            chance: Hash::of_parts("months", &[&seed.to_be_bytes()]),
            homes: Vec::new(),
            story: Vec::new(),
        };
        let routers = 3 + month.below(4);
        // The last two are a café or a VPN, and mobile data.
        for nth in 0..routers + 1 {
            let (kind, line) = (
                KINDS[month.below(KINDS.len())],
                LINES[month.below(LINES.len())],
            );
            month.world.internet.add(kind, line);
            let is_on_site = nth < routers && month.below(4) == 0;
            month.world.internet.routers[nth].site = is_on_site.then_some(1);
        }
        month.world.internet.add(Kind::Strict, Line::Ipv4);
        for nth in 0..routers + 2 {
            let home = if nth < routers {
                nth
            } else {
                month.below(routers)
            };
            month.world.add(home, nth == routers + 1);
            month.homes.push(home);
        }
        month.world.introduce();
        month
    }

    fn below(&mut self, bound: usize) -> usize {
        self.chance = Hash::of_parts("months", &[&self.chance.0]);
        usize::from(u16::from_be_bytes([self.chance.0[0], self.chance.0[1]])) % bound
    }

    fn change(&mut self) {
        let routers = self.world.internet.routers.len();
        let (device, router) = (self.below(self.homes.len()), self.below(routers));
        let (choice, kind) = (self.below(12), KINDS[self.below(KINDS.len())]);
        let world = &mut self.world;
        let place = &mut world.devices[device].place;
        let what = match choice {
            0..=2 => {
                world.switch(device, !world.is_on(device));
                "the device is switched on or off"
            }
            3 => {
                world.internet.renumber(router);
                "the router gets a new address"
            }
            4 => {
                (0..routers).for_each(|it| world.internet.renumber(it));
                "all routers get new addresses"
            }
            5 => {
                world.internet.restart(router);
                "the router restarts"
            }
            6 => {
                let is_up = world.internet.routers.iter().all(|it| it.is_up);
                world
                    .internet
                    .routers
                    .iter_mut()
                    .for_each(|it| it.is_up = true);
                world.internet.routers[router].is_up = !is_up;
                "an outage begins, or all end"
            }
            7 => {
                place.host ^= 64;
                "the device changes between Wi-Fi and cable"
            }
            8 => {
                place.router = if place.router == self.homes[device] {
                    router
                } else {
                    self.homes[device]
                };
                "the device leaves its home or starts a VPN, or returns"
            }
            9 => {
                world.internet.routers[router].kind = kind;
                world.internet.renumber(router);
                "the router is replaced"
            }
            10 => {
                self.pass_night();
                "all get new addresses while they are off"
            }
            _ => {
                world.note(device, crate::connectivity::Event::Woke);
                "the device has slept"
            }
        };
        self.story
            .push(format!("{what} (device {device}, router {router})"));
    }

    fn pass_night(&mut self) {
        let devices = 0..self.homes.len();
        devices.clone().for_each(|it| self.world.switch(it, false));
        self.world.skip(8 * HOUR);
        (0..self.world.internet.routers.len()).for_each(|it| self.world.internet.renumber(it));
        for device in devices {
            let pause = self.below(8) as u32 * Duration::from_secs(10);
            self.world.run(pause);
            self.world.switch(device, true);
        }
    }

    /// Without IPv4, a device can neither publish a new address nor look one up.
    fn can_look_up(&self, device: usize) -> bool {
        let router = &self.world.internet.routers[self.world.devices[device].place.router];
        router.is_up && router.line != Line::Ipv6
    }

    /// Whether anything could tell two devices of each other: the table, or a third member.
    fn can_learn(&self, one: usize, other: usize) -> bool {
        let mut pcs = (0..self.homes.len()).filter(|&it| !self.world.devices[it].config.frugal);
        (self.can_look_up(one) && self.can_look_up(other))
            || pcs
                .any(|it| self.world.are_connected(one, it) && self.world.are_connected(it, other))
    }

    /// The pairs of PCs that could have met, and have not.
    fn apart(&self) -> Vec<(usize, usize)> {
        let mut apart = self.world.strangers();
        apart.retain(|&(one, other)| self.can_learn(one, other));
        apart
    }

    fn is_long_apart(&self, (one, other): (usize, usize)) -> bool {
        self.world.time_apart(one, other) > LONG_ABSENCE
    }

    fn is_phone_left_out(&self) -> bool {
        let (world, phone) = (&self.world, self.homes.len() - 1);
        let has_way = |pc| world.is_on(pc) && world.allows(phone, pc) && self.can_learn(phone, pc);
        world.is_on(phone)
            && (0..phone).any(has_way)
            && !(0..phone).any(|it| world.are_connected(phone, it))
    }

    fn live(&mut self) -> Result<(), String> {
        let mut left = 30 * 24 * HOUR;
        while !left.is_zero() {
            let quiet = self.below(24) as u32 * HOUR;
            left = left.saturating_sub(quiet + 15 * MINUTE);
            self.world.skip(quiet);
            for pause in [self.below(60), self.below(20), self.below(20)]
                .into_iter()
                .take(1 + self.below(3))
            {
                self.world.run(pause as u32 * Duration::from_secs(5));
                self.change();
            }
            self.world.run(MET_WITHIN);
            let mut apart = self.apart();
            if !apart.is_empty() && apart.iter().all(|&pair| self.is_long_apart(pair)) {
                self.world.run(PAUSE_MAX);
                apart = self.apart();
            }
            if !apart.is_empty() {
                return Err(format!("{apart:?} have not met"));
            }
            if self.is_phone_left_out() {
                self.world.run(PHONE_WITHIN - MET_WITHIN);
                let phone = self.homes.len() - 1;
                if self.is_phone_left_out() && (0..phone).any(|pc| self.is_long_apart((pc, phone)))
                {
                    self.world.run(PAUSE_MAX);
                }
                if self.is_phone_left_out() {
                    return Err("the phone has met nobody".into());
                }
            }
        }
        Ok(())
    }

    fn describe(&self) -> String {
        let devices = self.world.devices.iter().enumerate().map(|(nth, device)| {
            let router = &self.world.internet.routers[device.place.router];
            let (kind, line, site) = (router.kind, router.line, router.site);
            let (is_on, is_up, at) = (self.world.is_on(nth), router.is_up, device.place.router);
            format!("{nth}: on {is_on}, router {at}: {kind:?} {line:?} site {site:?}, up {is_up}")
        });
        let last = self.story.iter().rev().take(4).rev().cloned();
        Vec::from_iter(devices.chain(last)).join("\n")
    }
}

fn seeds() -> std::ops::Range<u64> {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("FIRST", 0);
    first..first + number("MONTHS", 6)
}

#[test]
fn members_meet_within_two_minutes_wherever_the_routers_allow_it() {
    let failures = Vec::from_iter(seeds().filter_map(|seed| {
        let mut month = Month::new(seed, true);
        let fault = month.live().err()?;
        Some(format!("seed {seed}: {fault}\n{}", month.describe()))
    }));
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn saved_addresses_alone_do_not_last_a_month() {
    let split = seeds().filter(|&seed| Month::new(seed, false).live().is_err());
    let split = split.count();
    println!(
        "{split} of {} months split without the lookup",
        seeds().count()
    );
    assert!(2 * split > seeds().count());
}
