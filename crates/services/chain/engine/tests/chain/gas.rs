//! What the common calls cost. `--nocapture` prints the table of specs/protocol/chain.md §10.

use crate::world::{DAY, ONE, World, events, stranger};
use pocketmesh_chain::contracts::ReferralRegistry::{Credited, distributeCall, registerCall};

#[test]
fn the_common_calls_stay_within_their_budgets() {
    let mut world = World::new();
    world.deposit(0, 900 * ONE);
    let payees: Vec<_> = (1..=22).map(stranger).collect();
    let last = payees
        .iter()
        .fold(0, |parent, &payee| world.join_tree(payee, parent));
    let round = |world: &World, tokens: u128| -> Vec<_> {
        payees
            .iter()
            .map(|&payee| world.promise(0, payee, tokens * ONE))
            .collect()
    };
    world.cash_many(&round(&world, 1));
    let one = world.cash(&round(&world, 2)[0]);
    let twenty = world.cash_many(&round(&world, 3)[..20]);
    world.machine.time += DAY;
    let distribution = world.ok(stranger(0), world.at.registry, distributeCall { id: last });
    let registration = world.ok(
        stranger(99),
        world.at.registry,
        registerCall { parent: last },
    );
    assert!(one.is_success && events::<Credited>(&distribution).len() == 21);

    println!(
        "{:<28}{:>9}{:>11}{:>9}",
        "call", "gas", "prototype", "budget"
    );
    for (call, gas, prototype, budget) in [
        ("cash", one.gas_used, 106_906, 110_000),
        (
            "cash in a batch of 20",
            twenty.gas_used / 20,
            49_200,
            52_000,
        ),
        (
            "distribute over 21 levels",
            distribution.gas_used,
            190_226,
            195_000,
        ),
        ("register", registration.gas_used, 121_750, 125_000),
    ] {
        println!("{call:<28}{gas:>9}{prototype:>11}{budget:>9}");
        assert!(gas <= budget, "{call}");
    }
}
