//! A wait for the keepers ends when they have the change, and no later.

use super::scene::{Mode, SECOND, Scene};
use crate::{Error, Result, until_safe};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

async fn write(scene: &Scene, path: String) -> Result<()> {
    scene.spool(&path, 100).await;
    until_safe(&scene.locker, move |it| it == path).await
}

fn serial(scene: &Scene) -> u64 {
    let head = scene.locker.tenancy().outline().head;
    head.map_or(0, |head| head.serial)
}

/// Runs `work` beside the visits that the protocol makes after each head.
async fn with_visits<T>(scene: &Scene, work: impl Future<Output = T>) -> T {
    let visits = async {
        let mut visited = None;
        loop {
            sleep(SECOND / 100).await;
            if let Some(head) = scene.locker.tenancy().outline().head
                && visited.replace(head) != Some(head)
            {
                scene.visit(&scene.keepers[1], None).await;
                scene.visit(&scene.keepers[2], None).await;
                scene.locker.on_safe(head);
            }
        }
    };
    tokio::select! {
        done = work => done,
        never = visits => never,
    }
}

#[tokio::test(start_paused = true)]
async fn writers_that_wait_share_one_head() {
    let scene = Scene::new(1).await;
    let writes = (0..32).map(|number| write(&scene, number.to_string()));
    with_visits(&scene, try_join_all(writes)).await.unwrap();
    assert_eq!(serial(&scene), 1);
    assert!(scene.locker.backlog().borrow().batches.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_keeper_that_is_known_to_be_silent_holds_up_no_writer() {
    let scene = Scene::new(1).await;
    *scene.keepers[0].mode.lock() = Mode::Frozen;
    scene.store("first", 100).await;
    assert_eq!(scene.locker.confirm().await, Ok(2));
    let began = Instant::now();
    let writing = write(&scene, "second".into());
    with_visits(&scene, writing).await.unwrap();
    assert!(began.elapsed() < 5 * SECOND, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn without_keepers_a_wait_fails_only_for_the_paths_that_they_lack() {
    let scene = Scene::new(1).await;
    scene.store("safe", 100).await;
    scene.set_all(Mode::Away);
    let written = write(&scene, "new".into()).await;
    assert!(matches!(written, Err(Error::KeepersAway { .. })));
    assert!(until_safe(&scene.locker, |it| it == "new").await.is_err());
    assert_eq!(until_safe(&scene.locker, |it| it == "safe").await, Ok(()));
}
