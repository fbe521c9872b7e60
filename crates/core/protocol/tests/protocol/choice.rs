//! The jobs of an owner who has chosen no mesh. specs/protocol/admission.md §6.

use crate::trust::trust;
use crate::world::{World, audited, job, seconds};
use pocketmesh_protocol::{Input, Inputs, compute::status::WaitReason};
use pocketmesh_types::{JobSpec, PeerId, Target};

fn set_lacks_mesh(world: &mut World, owner: PeerId, lacks_mesh: bool) {
    world.node_mut(owner).admission.lacks_mesh = lacks_mesh;
    let admission = world.node(owner).admission.clone();
    world.tell(owner, Input::AdmissionChanged(admission));
}

/// An owner without a mesh and four neighbours, each of which needs two seconds for a task.
fn neighbourhood(seed: u64) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, owner, neighbours) = World::mesh(seed, 4);
    world.set_speed(&[owner], seconds(2));
    world.set_speed(&neighbours, seconds(2));
    set_lacks_mesh(&mut world, owner, true);
    (world, owner, neighbours)
}

fn checked(tasks: u32) -> JobSpec {
    audited(job("sum", tasks, 1), Target::default())
}

#[test]
fn a_long_job_is_offered_only_after_the_choice_even_across_a_restart() {
    let (mut world, owner, neighbours) = neighbourhood(1);
    let id = world.submit_here(owner, &checked(3_000), Inputs::None, 1);
    world.run_for(seconds(100));
    world.restart(owner, seconds(1));
    world.run_for(seconds(100));
    assert_eq!(world.offers(owner), 0);
    assert!(neighbours.iter().all(|&peer| world.runs_at(peer) == 0));
    assert_eq!(world.peer(owner).refusal_of(&id), Some(WaitReason::NoMesh));

    set_lacks_mesh(&mut world, owner, false);
    world.run_for(seconds(30));
    assert!(neighbours.iter().any(|&peer| world.runs_at(peer) > 0));
}

#[test]
fn a_trusted_neighbour_helps_and_no_other_does() {
    let (mut world, owner, neighbours) = neighbourhood(2);
    trust(&mut world, owner, &neighbours[..1]);
    let job = checked(400);
    world.submit_here(owner, &job, Inputs::None, 1);
    world.complete_right(owner, &job, seconds(900));
    assert_eq!(world.offers(owner), 0);
    let helpers = neighbours.iter().filter(|&&peer| world.runs_at(peer) > 0);
    assert!(helpers.eq(&neighbours[..1]));
}

#[test]
fn a_job_that_is_left_to_others_needs_no_choice() {
    let (mut world, owner, _) = neighbourhood(3);
    let job = checked(8);
    world.submit_here(owner, &job, Inputs::None, 0);
    world.complete_right(owner, &job, seconds(100));
    assert!(world.offers(owner) > 0);
}
