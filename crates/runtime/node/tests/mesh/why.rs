//! The market, the grid and the seats show what really happened. specs/reasons.md §15.

use crate::rig::{self, Mesh, guest};
use pocketmesh_api::why::{GET_GRID, GET_MARKET, GET_SEATS, PING};
use pocketmesh_api::{GridRange, Ping, SeatVerdict, TaskStage};

const ARGS: &[&str] = &["{index}", "1000", "100"];

#[tokio::test(flavor = "multi_thread")]
async fn the_seats_of_a_task_show_who_lied_and_a_restart_keeps_who_was_right() {
    let mut mesh = Mesh::start_with(4, |peer| peer == 3).await;
    let primes = mesh.upload(0, &guest("primes")).await;
    let job = rig::range_job(primes, 100..130, ARGS);
    let id = mesh.run(0, job).await.0.id.to_string();
    let client = mesh.client(0);
    let mut refuted = 0;
    let mut right = Vec::new();
    for index in 100..130 {
        let task = client.call(GET_SEATS, (&id, index)).await.expect("seats");
        assert_eq!(task.stage, TaskStage::Final);
        for seat in task.seats.iter().filter(|seat| seat.digest.is_some()) {
            assert!(seat.assigned.is_some() && seat.claimed.is_some());
            if seat.worker == mesh.peer(3) {
                assert_eq!(seat.verdict, SeatVerdict::Refuted);
                refuted += 1;
            } else {
                assert_eq!(seat.verdict, SeatVerdict::Agreed);
                right.push((index, seat.worker, seat.digest));
            }
        }
    }
    assert!(refuted > 0);

    let folder = mesh.daemons.remove(0).stop().await;
    mesh.daemons
        .insert(0, rig::start(folder, Vec::new(), false).await);
    let range = GridRange {
        from: Some(10),
        count: None,
        cells: Some(4),
    };
    let grid = mesh.ask(0, GET_GRID, (&id, range)).await;
    assert_eq!(grid.first_index, 100);
    assert_eq!(grid.count, 20);
    assert_eq!(grid.cells.as_str(), "ffff");
    let mut kept = 0;
    for index in 100..130 {
        for seat in mesh.ask(0, GET_SEATS, (&id, index)).await.seats {
            assert!(right.contains(&(index, seat.worker, seat.digest)));
            assert_eq!((seat.verdict, seat.claimed), (SeatVerdict::Agreed, None));
            kept += 1;
        }
    }
    assert!(kept > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn requester_and_bidders_see_the_same_auction() {
    let mesh = Mesh::start(4).await;
    let primes = mesh.upload(0, &guest("primes")).await;
    mesh.run(0, rig::range_job(primes, 0..1, ARGS)).await;
    let held = mesh.ask(0, GET_MARKET, ()).await.held;
    let mut codes = Vec::new();
    for worker in 1..4 {
        // The reply comes after everything that the requester has sent before.
        let peer = mesh.peer(worker);
        mesh.ask(0, PING, &Ping { peer }).await;
        let heard = mesh.ask(worker, GET_MARKET, ()).await.heard;
        for held in &held {
            let mut bids = held
                .bids
                .iter()
                .filter(|bid| bid.outcome.code != "unanswered");
            let Some(bid) = bids.find(|bid| bid.peer == mesh.peer(worker)) else {
                continue;
            };
            let heard = heard
                .iter()
                .find(|heard| heard.offer == held.offer)
                .expect("it was heard");
            assert_eq!(heard.outcome.code, bid.outcome.code);
            assert_eq!(heard.price, bid.price);
            assert_eq!(heard.lease_price, bid.lease_price);
            assert_eq!(bid.lease_price.is_some(), bid.outcome.code == "won");
            codes.push(&bid.outcome.code);
        }
    }
    assert!(
        codes.iter().filter(|code| **code == "won").count() >= 2,
        "{codes:?}"
    );
}
