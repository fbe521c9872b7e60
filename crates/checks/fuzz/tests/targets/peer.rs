//! `peer`: one peer that receives any input in any order: from strangers, from partners in a lease,
//! from its disk and from its sandbox.
//!
//! The input bytes are read as choices. The scene remembers what the peer sends and requests, and
//! later inputs refer to that. So most inputs fit the state of the peer, and the rest do not.

mod messages;
mod scene;
mod trust;

use crate::targets::noise;
use arbitrary::Unstructured;
use scene::Scene;

/// The longest run. A longer one would only repeat what shorter ones show.
const INPUTS_MAX: usize = 100;

/// The first choice decides how the run begins: with a lease from a stranger, with a job of our
/// own, with both, or with neither.
pub fn run(bytes: &[u8]) {
    let mut rng = Unstructured::new(bytes);
    let mut scene = Scene::new();
    let beginning = rng.arbitrary::<u8>().unwrap_or_default();
    if beginning & 1 != 0 {
        scene.take_lease(usize::from(beginning >> 2));
    }
    if beginning & 2 != 0 {
        scene.submit_job(usize::from(beginning >> 4));
    }
    for _ in 0..INPUTS_MAX {
        if rng.is_empty() {
            return;
        }
        // An input that refers to something needs it to exist. If it does not, the next choice is
        // taken.
        if let Ok(input) = scene.any_input(&mut rng) {
            scene.feed(input);
        }
    }
}

/// Pseudo-random choices for each way to begin.
pub fn seeds() -> Vec<Vec<u8>> {
    (0..64)
        .map(|number| [vec![number * 3], noise(number, 8)].concat())
        .collect()
}
