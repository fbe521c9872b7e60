//! Products of floats, by three loops.

use crate::{bytes, floats, processors};
use pocketmesh_kernels::{Float, Interrupted, Matmul, Processor};
use proptest::prelude::{ProptestConfig, proptest};

fn compare<T: Float + From<f32>>(shape: Matmul, seed: u32) {
    let [left, right, len] = shape.lens().expect("a valid shape");
    let [left, right] =
        [left, right].map(|len| Vec::from_iter(floats(seed, len).into_iter().map(T::from)));
    let place =
        |strides: [u32; 2], row, column| row * strides[0] as usize + column * strides[1] as usize;
    let expected = Vec::from_iter((0..len as usize).map(|at| {
        let mut sum = T::zeroed();
        for term in 0..shape.inner {
            sum += left[place(shape.left, at / shape.columns, term)]
                * right[place(shape.right, term, at % shape.columns)];
        }
        sum.canonical()
    }));
    for on in processors() {
        let mut outputs = vec![7.0.into(); expected.len()];
        T::matmul(&shape, &on, [&left, &right], &mut outputs).expect("no interruption");
        assert!(bytes(&outputs) == bytes(&expected), "{:?}", on.form);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn any_shape_has_the_bits_of_the_reference(
        [rows, inner, columns] in [1..170_usize, 1..170, 1..170],
        left in [0..9_u32, 0..200],
        right in [0..200_u32, 0..9],
        seed: u32,
    ) {
        let shape = Matmul { rows, inner, columns, left, right };
        compare::<f32>(shape, seed);
        compare::<f64>(shape, seed);
    }
}

#[test]
fn an_interrupted_call_ends_between_its_pieces() {
    let shape = Matmul {
        rows: 1024,
        inner: 1,
        columns: 1,
        left: [0; 2],
        right: [0; 2],
    };
    let has_begun = std::cell::Cell::new(false);
    let on = Processor {
        is_interrupted: &|| has_begun.replace(true),
        ..Processor::default()
    };
    let mut outputs = [0.0; 1024];
    assert_eq!(
        f32::matmul(&shape, &on, [&[2.0], &[3.0]], &mut outputs),
        Err(Interrupted)
    );
    assert_eq!([outputs[0], outputs[1023]], [6.0, 0.0]);
}
