//! The levels of a reduction on whole daemons. Their outputs are unpinned while the reduction
//! continues, and losing these outputs changes nothing.

use crate::rig::{self, Mesh};
use pocketmesh_api::held::{COLLECT_BLOBS, DESCRIBE_BLOB};
use pocketmesh_api::{Client, CollectBlobs, Input, JobState, Reduce, Split};
use pocketmesh_api::{job::DESCRIBE_JOB, submit::SUBMIT_JOB};
use pocketmesh_types::BlobId;
use std::{fmt::Write as _, ops::Range, time::Duration};

const TASKS: u32 = 12;
/// Words per task. The counts of all tasks have 10 MB in total, too many to be merged here in one
/// run.
const WORDS: u32 = 38_000;

fn words_of(tasks: Range<u32>) -> Range<u32> {
    tasks.start * WORDS..tasks.end * WORDS
}

/// One word that all tasks have in common, and many words per task that no other task has.
fn text() -> String {
    let mut text = String::new();
    for task in 0..TASKS {
        text += "a\n";
        words_of(task..task + 1).for_each(|word| writeln!(text, "word{word:09}").expect("text"));
    }
    text
}

/// The expected counts for these tasks.
fn counted(tasks: Range<u32>) -> String {
    let mut listing = format!("{:7} a\n", tasks.len());
    words_of(tasks).for_each(|word| writeln!(listing, "{:7} word{word:09}", 1).expect("text"));
    listing
}

/// The outputs of the first three levels, without those that a later level produces as well.
fn results() -> [Vec<BlobId>; 3] {
    let of = |tasks: u32, groups: u32| {
        let groups = (0..groups).map(|group| counted(group * tasks..(group + 1) * tasks));
        groups
            .map(|listing| BlobId::of(listing.as_bytes()))
            .collect()
    };
    [of(2, 6), of(4, 2), of(8, 1)]
}

/// Waits until the third level has started. Returns the level that is running by then.
async fn third_level(client: &Client, id: &str) -> usize {
    loop {
        let events = client.call(DESCRIBE_JOB, id).await.expect("the job").events;
        let begun = |level: &usize| {
            events
                .iter()
                .any(|event| event.text.contains(&format!("level {level} of")))
        };
        if let Some(level) = (3..=4).rfind(begun) {
            return level;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn is_pinned(client: &Client, blob: BlobId) -> bool {
    let held = client.call(DESCRIBE_BLOB, blob).await;
    held.is_ok_and(|blob| blob.pinned)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_is_unpinned_after_the_next_one_and_restarts_do_not_change_the_result() {
    let mut mesh = Mesh::start(3).await;
    let (mut job, _) = crate::word_count(&mesh, 2, &text()).await;
    let Input::Split { split, .. } = &mut job.input else {
        panic!("its input is split")
    };
    *split = Split::Lines(u64::from(WORDS) + 1);
    job.reduce = job.reduce.map(|reduce| Reduce {
        fan_in: Some(2),
        ..reduce
    });
    let id = mesh.ask(2, SUBMIT_JOB, &job).await.id.to_string();
    rig::within("the third level begins", third_level(&mesh.client(2), &id)).await;
    // Without workers, the reduction stops where it is.
    let mut workers = Vec::new();
    for _ in 0..2 {
        workers.push(mesh.daemons.remove(0).stop().await);
    }
    let under_way = third_level(&mesh.client(0), &id).await;
    for restarts in 0..3 {
        let client = mesh.client(0);
        let detail = client.call(DESCRIBE_JOB, &id).await.expect("the job");
        let state = detail.summary.state;
        assert_eq!(
            state,
            JobState::Reducing,
            "the job was too fast to be interrupted"
        );
        for (level, blobs) in (1..under_way).zip(results()) {
            for blob in blobs {
                let is_kept = is_pinned(&client, blob).await;
                assert_eq!(
                    is_kept,
                    level + 1 == under_way,
                    "level {level} of {under_way}, {restarts} restarts"
                );
            }
        }
        // So the outputs of the first levels are gone at the second restart.
        mesh.ask(0, COLLECT_BLOBS, &CollectBlobs::default()).await;
        client
            .call(DESCRIBE_BLOB, results()[0][0])
            .await
            .expect_err("nobody keeps it");
        let folder = mesh.daemons.remove(0).stop().await;
        mesh.daemons.push(rig::start(folder, vec![], false).await);
    }
    let address = mesh.daemons[0].ready.addresses[0].clone();
    for folder in workers {
        mesh.daemons
            .push(rig::start(folder, vec![address.clone()], false).await);
    }
    let client = mesh.client(0);
    let summary = rig::finish(&client, &id).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
    let stdout = mesh.stdout(0, &id).await;
    assert!(
        stdout == counted(0..TASKS).as_bytes(),
        "{} bytes",
        stdout.len()
    );
    let result = client.call(DESCRIBE_BLOB, BlobId::of(&stdout)).await;
    assert!(result.expect("here").pinned);
    for blob in results().concat() {
        assert!(!is_pinned(&client, blob).await, "all levels are unpinned");
    }
}
