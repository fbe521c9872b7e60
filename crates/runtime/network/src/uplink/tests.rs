//! The controller against a simulated bottleneck, in virtual time.

use super::{Distance, Ledbat, PACKET_BYTES, Uplink};
use std::{collections::VecDeque, sync::Arc, time::Duration};

/// Figures count from here on, when all connections have begun.
const SETTLED_MS: u64 = 30_000;
const END_MS: u64 = 60_000;

/// A queue that drops at its tail, and what crosses it.
#[derive(Debug, Clone, Copy)]
struct Scene {
    kbit: u64,
    round_trip_ms: u64,
    queue_ms: u64,
    loss_pct: u64,
    /// One begins every 2 s.
    connections: usize,
    /// Whether their handshakes have crossed the empty queue.
    know_idle_line: bool,
    /// From the tenth second on, another device uploads like TCP Reno, with up to this window.
    rival_packets: u64,
    /// From the fifth second on, the route is this much longer.
    detour_ms: u64,
    /// In each 200 ms, the sender gets no processor for this long.
    pause_ms: u64,
    /// Each packet is late by up to this, and holds up those behind it.
    jitter_ms: u64,
}

const DSL: Scene = Scene {
    kbit: 1_000,
    round_trip_ms: 50,
    queue_ms: 1_000,
    loss_pct: 0,
    connections: 1,
    know_idle_line: true,
    rival_packets: 0,
    detour_ms: 0,
    pause_ms: 0,
    jitter_ms: 0,
};

#[derive(Debug, Default)]
struct Figures {
    /// Our share of the line's capacity.
    used: f64,
    /// That of the other device.
    rival: f64,
    /// What we have sent into a full queue, in the same unit.
    dropped: f64,
    mean_delay_ms: f64,
}

struct Packet {
    sent_ms: u64,
    /// When the sender learns its fate.
    known_ms: u64,
    is_lost: bool,
}

struct Bottleneck {
    scene: Scene,
    busy_until_ms: f64,
    random: u64,
    figures: Figures,
}

impl Bottleneck {
    fn delay_ms(&self, now_ms: u64) -> f64 {
        (self.busy_until_ms - now_ms as f64).max(0.0)
    }

    fn send(&mut self, now_ms: u64, is_ours: bool) -> Packet {
        let scene = self.scene;
        let takes_ms = (8 * PACKET_BYTES) as f64 / scene.kbit as f64;
        let share = takes_ms * weight(now_ms) * f64::from(is_ours);
        let is_full = self.delay_ms(now_ms) > scene.queue_ms as f64;
        if is_full {
            self.figures.dropped += share;
        } else {
            self.busy_until_ms = self.busy_until_ms.max(now_ms as f64) + takes_ms;
            self.figures.used += share;
            self.figures.rival += takes_ms * weight(now_ms) - share;
        }
        self.random = self.random * 48_271 % 0x7fff_ffff;
        let detour_ms = if now_ms < 5_000 { 0 } else { scene.detour_ms };
        let jitter_ms = scene.jitter_ms * (self.random / 100 % 100).pow(2) / 10_000;
        Packet {
            sent_ms: now_ms,
            known_ms: self.busy_until_ms as u64 + scene.round_trip_ms + detour_ms + jitter_ms,
            is_lost: is_full || self.random % 100 < scene.loss_pct,
        }
    }
}

/// RFC 5681 §3.1, without timeouts.
#[derive(Default)]
struct Reno {
    flight: VecDeque<Packet>,
    window: f64,
    halved_ms: Option<u64>,
}

impl Reno {
    fn step(&mut self, now_ms: u64, line: &mut Bottleneck) {
        while let Some(packet) = self.flight.pop_front_if(|it| it.known_ms <= now_ms) {
            if !packet.is_lost {
                self.window += self.halved_ms.map_or(1.0, |_| 1.0 / self.window);
            } else if Some(packet.sent_ms) >= self.halved_ms {
                self.window /= 2.0;
                self.halved_ms = Some(now_ms);
            }
        }
        self.window = self.window.max(2.0).min(line.scene.rival_packets as f64);
        while self.flight.len() < self.window as usize {
            self.flight.push_back(line.send(now_ms, false));
        }
    }
}

/// The weight of a millisecond in the figures.
fn weight(now_ms: u64) -> f64 {
    f64::from(now_ms >= SETTLED_MS) / (END_MS - SETTLED_MS) as f64
}

fn run(scene: Scene) -> Figures {
    let uplink = Arc::new(Uplink::default());
    let started = uplink.started;
    let mut controller = Ledbat::new(uplink, started);
    if scene.know_idle_line {
        controller.on_ack(started, 0, Duration::from_millis(scene.round_trip_ms));
    }
    let mut controllers = vec![controller; scene.connections];
    let mut flights: Vec<VecDeque<Packet>> = controllers.iter().map(|_| VecDeque::new()).collect();
    let mut rival = Reno::default();
    let mut line = Bottleneck {
        scene,
        busy_until_ms: 0.0,
        random: 1,
        figures: Figures::default(),
    };
    for now_ms in (0..END_MS).filter(|now_ms| now_ms % 200 >= scene.pause_ms) {
        let now = started + Duration::from_millis(now_ms);
        let begun = 1 + now_ms as usize / 2_000;
        for (controller, flight) in controllers.iter_mut().zip(&mut flights).take(begun) {
            while let Some(packet) = flight.pop_front_if(|packet| packet.known_ms <= now_ms) {
                if packet.is_lost {
                    controller.on_loss(PACKET_BYTES);
                } else {
                    let round_trip = Duration::from_millis(now_ms - packet.sent_ms);
                    controller.on_ack(now, PACKET_BYTES, round_trip);
                }
            }
            while (flight.len() as u64) < controller.window().unwrap() / PACKET_BYTES {
                flight.push_back(line.send(now_ms, true));
            }
        }
        if now_ms >= 10_000 {
            rival.step(now_ms, &mut line);
        }
        line.figures.mean_delay_ms += line.delay_ms(now_ms) * weight(now_ms);
    }
    line.figures
}

#[test]
fn uploads_fill_an_idle_line_and_keep_its_queue_short_even_with_random_loss() {
    for (kbit, round_trip_ms) in [(1_000, 50), (5_000, 90), (10_000, 30), (100_000, 250)] {
        for (connections, loss_pct) in [(1, 0), (3, 0), (6, 0), (3, 1), (1, 5)] {
            let scene = Scene {
                kbit,
                round_trip_ms,
                loss_pct,
                connections,
                ..DSL
            };
            let figures = run(scene);
            let is_good = figures.used > 0.9 && figures.mean_delay_ms < 60.0;
            assert!(is_good, "{scene:?}: {figures:?}");
        }
    }
}

#[test]
fn latecomers_do_not_add_their_delay_to_that_of_the_others() {
    let figures = run(Scene {
        kbit: 10_000,
        round_trip_ms: 30,
        connections: 6,
        know_idle_line: false,
        ..DSL
    });
    assert!(figures.mean_delay_ms < 60.0, "{figures:?}");
}

#[test]
fn a_line_on_which_one_packet_exceeds_the_target_is_filled() {
    let figures = run(Scene {
        kbit: 256,
        round_trip_ms: 300,
        loss_pct: 5,
        ..DSL
    });
    assert!(figures.used > 0.8, "{figures:?}");
}

#[test]
fn uploads_yield_to_a_rival_but_do_not_starve() {
    let figures = run(Scene {
        connections: 3,
        rival_packets: 60,
        ..DSL
    });
    assert!((0.08..0.35).contains(&figures.used), "{figures:?}");
}

#[test]
fn the_household_keeps_most_of_the_line_whatever_its_queue() {
    for (queue_ms, connections) in [(20, 1), (20, 3), (200, 1), (1_000, 3)] {
        let alone = Scene {
            kbit: 4_000,
            round_trip_ms: 30,
            queue_ms,
            connections,
            ..DSL
        };
        let shared = run(Scene {
            rival_packets: 1_000,
            ..alone
        });
        assert!(
            shared.rival > 0.65 && run(alone).used > 0.9,
            "{alone:?}: {shared:?}"
        );
    }
}

#[test]
fn a_longer_route_is_not_taken_for_a_queue() {
    let figures = run(Scene {
        kbit: 10_000,
        detour_ms: 100,
        ..DSL
    });
    assert!(figures.used > 0.8, "{figures:?}");
}

#[test]
fn pauses_of_the_processor_are_not_taken_for_a_queue() {
    let figures = run(Scene {
        kbit: 10_000,
        pause_ms: 60,
        ..DSL
    });
    assert!(figures.used > 0.7, "{figures:?}");
}

#[test]
fn jitter_is_not_taken_for_a_queue() {
    let figures = run(Scene {
        connections: 3,
        jitter_ms: 120,
        ..DSL
    });
    assert!(figures.used > 0.8, "{figures:?}");
}

#[test]
fn only_a_delay_that_lasts_a_round_trip_ends_the_doubling() {
    // Five samples make a round trip. Of each eight, the last ones are late.
    for (late_samples, keeps_doubling) in [(1, true), (3, true), (6, false)] {
        let uplink = Arc::new(Uplink::default());
        let mut controller = Ledbat::new(Arc::clone(&uplink), uplink.started);
        for sample in 0..48 {
            let now = uplink.started + Duration::from_millis(50 * (sample + 1));
            let is_late = sample % 8 >= 8 - late_samples;
            let round_trip = Duration::from_millis(if is_late { 275 } else { 250 });
            controller.on_ack(now, controller.window().unwrap() / 5, round_trip);
        }
        let window = controller.window().unwrap();
        assert_eq!(window > 1 << 20, keeps_doubling, "{late_samples}: {window}");
    }
}

#[test]
fn losses_bound_the_window_where_the_queue_is_too_short_for_the_target() {
    let figures = run(Scene {
        kbit: 10_000,
        queue_ms: 10,
        ..DSL
    });
    assert!(figures.used > 0.8 && figures.dropped < 0.15, "{figures:?}");
}

#[test]
fn the_owner_can_turn_yielding_off_for_open_connections() {
    let uplink = Arc::new(Uplink::default());
    let controller = Ledbat::new(Arc::clone(&uplink), uplink.started);
    assert!(controller.window().is_some());
    uplink.set_yielding(false);
    assert_eq!(controller.window(), None);
}

#[test]
fn a_path_within_one_building_does_not_yield() {
    let uplink = Arc::new(Uplink::default());
    let mut controller = Ledbat::new(Arc::clone(&uplink), uplink.started);
    controller.on_ack(uplink.started, PACKET_BYTES, Duration::from_micros(300));
    assert_eq!(controller.window(), None);
}

#[test]
fn only_addresses_before_the_router_are_at_home() {
    for (ip, distance) in [
        ("::1", Distance::Loopback),
        ("192.168.1.7", Distance::Home),
        ("::ffff:10.0.0.7", Distance::Home),
        ("fe80::7", Distance::Home),
        ("100.64.0.7", Distance::Internet),
        ("198.51.100.7", Distance::Internet),
    ] {
        assert_eq!(Distance::to(ip.parse().unwrap()), distance, "{ip}");
    }
}
