//! Every form and number of threads has the bits of the plain loops in specs/protocol/kernels.md.

mod attention;
mod matmul;
mod product;

use pocketmesh_kernels::{Crew, Form, Processor};
use std::sync::LazyLock;

static CREWS: LazyLock<[Crew; 3]> = LazyLock::new(|| {
    [1, 2, 4].map(|threads| Crew::start(threads, move || threads).expect("threads"))
});

fn processors() -> impl Iterator<Item = Processor<'static>> {
    Form::available().flat_map(|form| {
        CREWS.iter().map(move |crew| Processor {
            form,
            crew: Some(crew),
            ..Processor::default()
        })
    })
}

fn noise(seed: u32, len: u64) -> impl Iterator<Item = u32> {
    let next = |state: &u32| Some(state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223));
    std::iter::successors(Some(seed), next)
        .skip(1)
        .take(len as usize)
}

/// Mostly small numbers. The seed decides how many have any bits, or are special.
fn floats(seed: u32, len: u64) -> Vec<f32> {
    let special = [f32::INFINITY, f32::MAX, -f32::NAN, -0.0, 1e-44];
    let float = |bits: u32| match (seed % 8, bits >> 23) {
        (0, _) => f32::from_bits(bits),
        (1 | 2, 0) => special[bits as usize % special.len()],
        (3, _) => bits.cast_signed() as f32 * 4.1e-28,
        _ => bits.cast_signed() as f32 * 1e-9,
    };
    noise(seed, len).map(float).collect()
}

fn bytes<T: bytemuck::Pod>(floats: &[T]) -> &[u8] {
    bytemuck::cast_slice(floats)
}
