//! Slow lines, outages, and one source for several fetchers. All run in virtual time, with the
//! daemon's timeouts.

use crate::{
    pipe::pipe,
    swarm::{PATIENT, Peer, Swarm, noise, peer_id, wanted},
};
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt, future::join_all, stream};
use pocketmesh_blobs::{Options, PART_BYTES, Sharing, Wanted, serve};
use pocketmesh_io::Activity;
use std::{io, sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

const MIB: u64 = 1 << 20;
/// 256 kbit/s.
const SLOW: u64 = 32_000;
const SECOND: Duration = Duration::from_secs(1);

/// A bottleneck at which all streams take turns.
#[derive(Clone)]
struct Wire {
    bytes_per_s: u64,
    turn: Arc<Mutex<()>>,
    carried: Activity,
}

impl Wire {
    fn new(bytes_per_s: u64) -> Self {
        Self {
            bytes_per_s,
            turn: Arc::default(),
            carried: Activity::default(),
        }
    }

    /// From now on, the answers of `peer` pass this wire.
    fn attach(&self, swarm: &Swarm, peer: &Peer) {
        let shared = (self.clone(), peer.store.clone(), peer.uplink.clone());
        swarm.behave(peer.id.0[0], move |asker, stream| {
            let (wire, store, uplink) = shared.clone();
            async move {
                let (near, mut far) = pipe(1 << 14);
                let (asked, answers) = stream.split();
                let (from, mut to) = near.split();
                tokio::select! {
                    _ = serve(&mut far, asker, &store, &uplink, async |_| true, PATIENT) => {}
                    _ = futures::io::copy(asked, &mut to) => {}
                    _ = wire.carry(from, answers) => {}
                }
            }
        });
    }

    async fn carry(
        &self,
        mut from: impl AsyncReadExt + Unpin,
        mut to: impl AsyncWriteExt + Unpin,
    ) -> io::Result<()> {
        let mut packet = vec![0; self.bytes_per_s as usize / 10];
        while let count @ 1.. = from.read(&mut packet).await? {
            let turn = self.turn.lock().await;
            sleep(SECOND * count as u32 / self.bytes_per_s as u32).await;
            drop(turn);
            self.carried.note(count as u64);
            to.write_all(&packet[..count]).await?;
        }
        Ok(())
    }
}

/// Peer 1 has some files, behind a wire.
struct Scene {
    swarm: Swarm,
    source: Peer,
    wire: Wire,
    files: Vec<Wanted>,
}

impl Scene {
    fn new(bytes_per_s: u64, files: u64, len: u64) -> Self {
        let swarm = Swarm::default();
        let source = swarm.join(1);
        let wire = Wire::new(bytes_per_s);
        wire.attach(&swarm, &source);
        let files = (0..files)
            .map(|file| wanted(source.store.put(&noise(len, 2 * file)).unwrap(), len))
            .collect();
        Self {
            swarm,
            source,
            wire,
            files,
        }
    }

    async fn share(&self, fetcher: &Peer) {
        let sharing = Sharing::new(fetcher.id, self.source.id);
        let fetches =
            stream::iter(self.files.clone()).map(|file| fetcher.fetch_shared(file, &sharing));
        for fetched in fetches.buffer_unordered(4).collect::<Vec<_>>().await {
            assert!(fetched.unwrap().liars().is_empty());
        }
    }

    async fn share_among_three(&self) -> [Peer; 3] {
        let fetchers = [2, 3, 4].map(|number| self.swarm.join(number));
        join_all(fetchers.iter().map(|fetcher| self.share(fetcher))).await;
        fetchers
    }

    async fn outage(&self, after: Duration, lasts: Duration) {
        sleep(after).await;
        self.swarm.kill(self.source.id);
        sleep(lasts).await;
        self.wire.attach(&self.swarm, &self.source);
    }

    #[track_caller]
    fn assert_sent_once(&self) {
        let bytes: u64 = self.files.iter().filter_map(|file| file.len).sum();
        let copies = self.wire.carried.bytes() as f64 / bytes as f64;
        assert!(
            copies < 1.1,
            "{copies:.2} copies of {} files",
            self.files.len()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_sends_files_of_any_size_once_also_for_a_latecomer() {
    for (bytes_per_s, files, len) in [
        (SLOW, 1, 3 * MIB),
        (SLOW, 8, 250_000),
        (SLOW, 40, 3000),
        (10 * MIB, 1, 3 * MIB),
    ] {
        let scene = Scene::new(bytes_per_s, files, len);
        let began = Instant::now();
        let _fetchers = scene.share_among_three().await;
        scene.share(&scene.swarm.join(5)).await;
        scene.assert_sent_once();
        let took = began.elapsed().as_secs();
        assert!(
            took <= files * len / bytes_per_s * 11 / 10 + 3,
            "{took} s for {files} files"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn sharing_goes_on_at_once_after_an_outage_and_repeats_nothing() {
    let scene = Scene::new(SLOW, 1, 2 * MIB);
    let began = Instant::now();
    tokio::join!(
        scene.share_among_three(),
        scene.outage(20 * SECOND, 180 * SECOND)
    );
    scene.assert_sent_once();
    assert!(began.elapsed().as_secs() <= 180 + 2 * MIB / SLOW + 6);
}

#[tokio::test(start_paused = true)]
async fn a_fetch_ends_although_no_stream_lasts_for_a_whole_part() {
    let scene = Scene::new(SLOW, 1, MIB);
    let flapping = async {
        for _ in 0..20 {
            scene.outage(4 * SECOND, 10 * SECOND).await;
        }
    };
    let fetcher = scene.swarm.join(2);
    tokio::select! {
        () = scene.share(&fetcher) => {}
        () = flapping => panic!("it makes no progress"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_line_of_our_own_makes_us_ask_no_second_provider() {
    for len in [PART_BYTES, MIB] {
        let scene = Scene::new(SLOW, 1, len);
        let second = scene.swarm.join(2);
        second.store.put(&noise(len, 0)).unwrap();
        scene.wire.attach(&scene.swarm, &second);
        let fetcher = scene.swarm.join(3);
        let fetching = fetcher.fetch_with(scene.files[0].clone(), &[1, 2], Options::default());
        assert!(fetching.await.unwrap().faults.is_empty());
        scene.assert_sent_once();
    }
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_trickles_is_given_up() {
    let scene = Scene::new(10, 1, MIB);
    let fetcher = scene.swarm.join(2);
    let fetching = fetcher.fetch_with(scene.files[0].clone(), &[1], Options::default());
    assert!(timeout(2 * PATIENT, fetching).await.unwrap().is_err());
}

#[tokio::test(start_paused = true)]
async fn the_part_that_proves_a_length_is_waited_for_and_fetched_once() {
    let scene = Scene::new(SLOW, 1, PART_BYTES);
    let fetcher = scene.swarm.join(2);
    let unknown = Wanted::new(scene.files[0].id, None, MIB);
    scene.swarm.kill(scene.source.id);
    let fetching = fetcher.fetch_with(unknown, &[1], Options::default());
    let (fetched, ()) = tokio::join!(fetching, scene.outage(Duration::ZERO, SECOND));
    assert_eq!(fetched.unwrap().len, PART_BYTES);
    scene.assert_sent_once();
}

#[derive(Debug, Clone, Copy)]
enum Taker {
    Gone,
    Emptied,
    Mute,
    Slow,
}

#[tokio::test(start_paused = true)]
async fn a_useless_taker_delays_the_others_only_once() {
    for kind in [Taker::Gone, Taker::Emptied, Taker::Mute, Taker::Slow] {
        for (files, len) in [(1, 2 * MIB), (24, 100_000)] {
            let scene = Scene::new(10 * MIB, files, len);
            let taker = scene.swarm.join(2);
            scene.share(&taker).await;
            match kind {
                Taker::Gone => scene.swarm.kill(peer_id(2)),
                Taker::Emptied => assert_eq!(taker.store.collect().unwrap().blobs, files),
                Taker::Mute => scene.swarm.behave(2, |_, stream| async move {
                    std::future::pending::<()>().await;
                    drop(stream);
                }),
                Taker::Slow => Wire::new(2000).attach(&scene.swarm, &taker),
            }
            let fetched = timeout(PATIENT, scene.share(&scene.swarm.join(3))).await;
            assert!(fetched.is_ok(), "{kind:?}, {files} files");
        }
    }
}
