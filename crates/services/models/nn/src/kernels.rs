//! Calls the kernels directly, outside the sandbox. `kernels/imported.rs` is the same for guests.

use crate::matrix::Place;
use pocketmesh_kernels::{Attention, Processor, Product};

pub(crate) fn product(shape: Product, weights: Place, inputs: &[f32], bias: &[f32]) -> Vec<f32> {
    let [len, ..] = shape.lens().expect("loading has checked the shape");
    let mut outputs = vec![0.0; shape.vectors * shape.rows];
    let done = shape.run(
        &Processor::default(),
        &weights.read(len as usize),
        inputs,
        bias,
        &mut outputs,
    );
    done.expect("nothing interrupts it");
    outputs
}

/// Appends to `outputs`.
pub(crate) fn attention(shape: Attention, inputs: [&[f32]; 4], outputs: &mut Vec<f32>) {
    let start = outputs.len();
    outputs.resize(start + inputs[0].len(), 0.0);
    let done = shape.run(&Processor::default(), inputs, &mut outputs[start..]);
    done.expect("nothing interrupts it");
}
