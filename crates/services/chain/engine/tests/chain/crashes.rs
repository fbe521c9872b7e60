//! A daemon dies at every point between its journal, its folder, its peers and the chain.

use crate::mesh::{Fuse, Mesh, milli};
use pocketmesh_chain::chain::DEVNET;
use pocketmesh_types::Credits;

/// A client pays two workers five times. One of them has a tower, which races it. Returns the
/// number of points.
fn settle(dies_at: Option<usize>) -> usize {
    let mut mesh = Mesh::new(DEVNET, 3, milli(100));
    let [_, one, other] = [0, 1, 2].map(|peer| mesh.peers[peer].id);
    mesh.change_settings(1, |settings| settings.towers = vec![other]);
    mesh.change_settings(2, |settings| settings.watch_for = vec![one]);
    *mesh.fuse.lock() = Fuse {
        passed: 0,
        blows_at: dies_at,
    };
    for payment in 1..=5 {
        mesh.work(0, 1, milli(payment));
        mesh.work(0, 2, milli(2 * payment));
        mesh.run(2);
    }
    let points = mesh.fuse.lock().passed;
    mesh.run(5);
    for (worker, owed) in [(1, milli(15)), (2, milli(30))] {
        assert_eq!(mesh.earned(worker), owed, "{dies_at:?}");
        let booked = [
            mesh.standing(worker, 0).settled,
            mesh.standing(0, worker).settled_by_us,
        ];
        assert_eq!(booked, [Credits(owed.0); 2], "{dies_at:?}");
    }
    assert_eq!(
        mesh.wallet(0).funds().expect("funds").deposited,
        milli(55),
        "{dies_at:?}"
    );
    points
}

#[test]
fn no_crash_loses_a_payment_or_cashes_one_twice() {
    let points = settle(None);
    println!("{points} points");
    assert!(points >= 500);
    (1..=points).for_each(|point| _ = settle(Some(point)));
}
