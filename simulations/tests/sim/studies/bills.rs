//! The last round of a study is paid once, in whatever order its bill comes, and however often.

use pocketmesh_protocol::{
    Input::{PeerConnected, PeerDisconnected},
    services::studies::{Delivery, Input},
};
use pocketmesh_sim::{World, node::Node, services::Kind};
use pocketmesh_types::{Credits, PeerId, Route, StudyId, rental::HOUR};

struct Pair {
    world: World,
    researcher: PeerId,
    holder: PeerId,
}

fn round_with(peer: PeerId) -> Delivery {
    Delivery {
        study: StudyId::default(),
        peer,
        price: 1,
    }
}

impl Pair {
    fn new() -> Self {
        let mut world = World::scripted(1, None);
        let holder = world.add_peer(Node::default());
        let researcher = world.add_peer(Node::default());
        world.add_service(Kind::Study, researcher, &[holder]);
        world.restart(researcher);
        Self {
            world,
            researcher,
            holder,
        }
    }

    fn bill(&mut self) {
        self.world
            .tell(self.holder, Input::Delivered(round_with(self.researcher)));
    }

    fn confirm(&mut self) {
        self.world
            .tell(self.researcher, Input::Received(round_with(self.holder)));
    }

    /// Only the peer `at` takes its session with `peer` for ended during `steps`.
    fn apart(&mut self, at: PeerId, peer: PeerId, steps: fn(&mut Self)) {
        self.world.tell(at, PeerDisconnected { peer });
        steps(self);
        assert_eq!(self.rounds_paid(), 0);
        self.world.tell(
            at,
            PeerConnected {
                peer,
                prefix: None,
                route: Route::Direct(None),
                is_compatible: true,
            },
        );
    }

    fn rounds_paid(&self) -> u128 {
        self.world.paid(self.researcher, self.holder).0 / Credits::NANO.0
    }
}

#[test]
fn a_bill_that_overtakes_its_confirmation_is_paid_at_once() {
    let mut pair = Pair::new();
    pair.bill();
    assert_eq!(pair.rounds_paid(), 0);
    pair.confirm();
    assert_eq!(pair.rounds_paid(), 1);
}

#[test]
fn a_bill_waits_for_the_next_connection() {
    let mut pair = Pair::new();
    pair.confirm();
    pair.apart(pair.holder, pair.researcher, Pair::bill);
    assert_eq!(pair.rounds_paid(), 1);
}

#[test]
fn a_bill_that_was_lost_unnoticed_is_presented_again_and_paid_once() {
    let mut pair = Pair::new();
    pair.apart(pair.researcher, pair.holder, |pair| {
        pair.bill();
        pair.confirm();
    });
    pair.world.skip(HOUR);
    assert_eq!(pair.rounds_paid(), 1);

    pair.world.restart(pair.holder);
    pair.bill();
    pair.world.skip(HOUR);
    assert_eq!(pair.rounds_paid(), 1);
}
