//! Attention, one head of one query at a time.

use crate::{bytes, floats, processors};
use pocketmesh_kernels::functions::{exp, max};
use pocketmesh_kernels::{Attention, Float, Processor};
use proptest::prelude::{any, prop_assert, prop_oneof, proptest};

fn reference(shape: Attention, [queries, keys, values, bias]: [&[f32]; 4]) -> Vec<f32> {
    let mut outputs = Vec::new();
    for (at, vector) in queries.chunks(shape.head).enumerate() {
        let [query, head] = [at / shape.heads, at % shape.heads];
        let own = shape.keys - shape.queries + query;
        let seen = (0..shape.keys)
            .filter(|&key| shape.window == 0 || key <= own && own - key < shape.window);
        let place =
            |key| (key * shape.key_heads + head * shape.key_heads / shape.heads) * shape.head;
        let scores = seen.clone().map(|key| {
            let terms = vector.iter().zip(&keys[place(key)..]);
            let distance = head * (shape.queries + shape.keys - 1) + shape.keys - 1 + key - own;
            terms.fold(0.0, |sum, (q, k)| sum + q * shape.scale * k)
                + bias.get(distance).unwrap_or(&0.0)
        });
        let top = scores.clone().fold(f32::NEG_INFINITY, max);
        let weights = Vec::from_iter(scores.map(|score| exp(score - top)));
        let factor = 1.0 / weights.iter().sum::<f32>();
        outputs.extend((0..shape.head).map(|at| {
            let terms = seen.clone().zip(&weights);
            (terms.fold(0.0, |sum, (key, weight)| {
                sum + weight * values[place(key) + at]
            }) * factor)
                .canonical()
        }));
    }
    outputs
}

proptest! {
    #[test]
    fn any_shape_has_the_bits_of_the_reference(
        // A single query has code of its own.
        [queries, earlier, window, head] in prop_oneof![
            [1..20_usize, 0..30, 0..60, 1..4],
            [1..2_usize, 0..300, 0..400, 2..5],
        ],
        [key_heads, sharing] in [1..4_usize, 1..7],
        seeds in any::<[u32; 4]>(),
        has_bias: bool,
    ) {
        let shape = Attention {
            queries,
            keys: queries + earlier,
            heads: key_heads * sharing,
            key_heads,
            head: 8 * head,
            window: window.saturating_sub(15),
            scale: 0.3,
        };
        let [queries, keys, bias] = shape.lens().unwrap();
        let lens = [queries, keys, keys, bias * u64::from(has_bias)];
        let inputs = [0, 1, 2, 3].map(|at| floats(seeds[at], lens[at]));
        let inputs = inputs.each_ref().map(Vec::as_slice);
        let expected = reference(shape, inputs);
        for on in processors() {
            let mut outputs = vec![7.0; expected.len()];
            shape.run(&on, inputs, &mut outputs).unwrap();
            prop_assert!(bytes(&outputs) == bytes(&expected), "{:?}", on.form);
        }
    }
}

/// Small enough for Miri.
#[test]
fn the_widest_form_attends_within_a_window() {
    let shape = Attention {
        queries: 9,
        keys: 20,
        heads: 2,
        key_heads: 1,
        head: 8,
        window: 18,
        scale: 0.3,
    };
    let [queries, keys, bias] = shape.lens().unwrap();
    let inputs = [
        floats(4, queries),
        floats(5, keys),
        floats(6, keys),
        floats(7, bias),
    ];
    let inputs = inputs.each_ref().map(Vec::as_slice);
    let mut outputs = vec![7.0; inputs[0].len()];
    shape
        .run(&Processor::default(), inputs, &mut outputs)
        .unwrap();
    assert_eq!(bytes(&outputs), bytes(&reference(shape, inputs)));
}
