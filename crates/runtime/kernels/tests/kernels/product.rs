//! Products of weights, one weight at a time.

use crate::{bytes, floats, noise, processors};
use pocketmesh_kernels::{Activation, Format, GROUP, Processor, Product};
use proptest::{proptest, sample::select};

/// Any bytes are valid weights, so these cover negative, subnormal and huge scales.
fn weights(seed: u32, format: Format, count: usize) -> Vec<u8> {
    let len = format.bytes(count).expect("whole blocks");
    noise(seed, len as u64)
        .map(|bits| (bits >> 24) as u8)
        .collect()
}

fn reference(format: Format, row: &[u8], vector: &[f32]) -> f32 {
    if format.is_float() {
        return format
            .decode(row)
            .iter()
            .zip(vector)
            .fold(0.0, |sum, (w, x)| sum + w * x);
    }
    if !vector.iter().all(|x| x.is_finite()) {
        return f32::NAN;
    }
    let mut total = 0.0;
    for (group, inputs) in format.groups(row).zip(vector.chunks(GROUP)) {
        let largest = inputs.iter().fold(0.0, |top, x| x.abs().max(top));
        if largest >= 1.0 / (1_u64 << 60) as f32 {
            let integers = inputs
                .iter()
                .map(|x| (x * (127.0 / largest)).round_ties_even() as i32);
            let sum: i32 = integers
                .clone()
                .zip(group.integers)
                .map(|(q, w)| q * w)
                .sum();
            let scale = largest / 127.0;
            let mut term = group.scale * scale * sum as f32;
            if matches!(
                format,
                Format::Q4_1 | Format::Q5_1 | Format::Q4K | Format::Q5K
            ) {
                term += group.offset * (scale * integers.sum::<i32>() as f32);
            }
            total += term;
        }
    }
    total
}

fn compare(
    processors: impl IntoIterator<Item = Processor<'static>>,
    shape: Product,
    weights: &[u8],
    inputs: &[f32],
    bias: &[f32],
) {
    let mut expected = Vec::new();
    for vector in inputs.chunks(shape.columns) {
        for (at, row) in weights.chunks(weights.len() / shape.rows).enumerate() {
            expected.push(reference(shape.format, row, vector) + bias.get(at).unwrap_or(&0.0));
        }
    }
    shape.activation.apply(&mut expected);
    for on in processors {
        let mut outputs = vec![7.0; expected.len()];
        shape
            .run(&on, weights, inputs, bias, &mut outputs)
            .expect("no interruption");
        assert!(
            bytes(&outputs) == bytes(&expected),
            "{:?} {shape:?}",
            on.form
        );
    }
}

proptest! {
    #[test]
    fn any_shape_has_the_bits_of_the_reference(
        format in select(&Format::ALL),
        activation in select(&Activation::ALL),
        vectors in select(&[1, 1, 2, 7, 131]),
        [rows, len] in [1..70_usize, 1..300],
        has_bias: bool,
        seed: u32,
    ) {
        let columns = (len..).find(|&columns| format.bytes(columns).is_some()).unwrap();
        let shape = Product { format, rows, columns, vectors, activation };
        let [_, inputs, bias, _] = shape.lens().unwrap();
        let bias = floats(!seed, bias * u64::from(has_bias));
        compare(processors(), shape, &weights(seed, format, rows * columns), &floats(seed, inputs), &bias);
    }
}

#[test]
fn the_largest_integers_do_not_overflow() {
    for format in Format::ALL {
        let shape = Product {
            format,
            rows: 25,
            columns: 256,
            vectors: 5,
            activation: Activation::None,
        };
        // Scales are at the ends of a block, and must not be 0 where the integers are.
        let len = format.bytes(256).unwrap();
        let extremes = [0x00, 0x01, 0x7f, 0x80, 0xff];
        let rows = extremes.map(|ends| {
            extremes.map(|middle| {
                let mut row = vec![ends; len];
                row[2..len - 18].fill(middle);
                row
            })
        });
        let inputs = [1.0, -1.0, 1.0, -1.0, 1.0].map(|input| [input; 256]);
        compare(
            processors(),
            shape,
            &rows.as_flattened().concat(),
            inputs.as_flattened(),
            &[],
        );
    }
}

/// The sums are those of `gguf.quants.dequantize` from PyPI, on the same bytes.
#[test]
fn weights_are_those_of_the_gguf_package() {
    let sums = Format::ALL
        .into_iter()
        .filter(|format| !format.is_float())
        .map(|format| {
            let mut bytes = weights(1, format, 4096);
            // We read infinite scales as numbers.
            bytes
                .iter_mut()
                .filter(|byte| **byte & 0x7c == 0x7c)
                .for_each(|byte| *byte ^= 0x40);
            let terms = format.decode(&bytes).into_iter().zip(1..);
            terms
                .map(|(weight, n)| u64::from((weight + 0.0).to_bits()) * n)
                .sum::<u64>()
        });
    assert_eq!(
        Vec::from_iter(sums),
        [
            16883648229241856,
            17612476093393601,
            17682645188435456,
            18289096563600974,
            18369912956924096,
            20626673031657836,
            15303182362991233,
            18133908206327616,
        ]
    );
}

/// The references share these functions, so only this test notices a change of the profile.
#[test]
fn activations_keep_their_bits() {
    let sums = Activation::ALL.map(|activation| {
        let mut values = [floats(0, 999), floats(4, 999)].concat();
        activation.apply(&mut values);
        values
            .iter()
            .fold(0, |sum, value| value.to_bits().wrapping_add(sum))
    });
    assert_eq!(sums, [4175057575, 1648363192, 1039180758, 1930358704]);
}

/// Small enough for Miri, which can run a form that this processor lacks.
/// specs/protocol/kernels.md §5.
#[test]
fn the_widest_form_reads_every_format() {
    let on = Processor::default();
    println!("{:?}", on.form);
    for (format, vectors) in Format::ALL
        .into_iter()
        .flat_map(|format| [(format, 1), (format, 5)])
    {
        let columns = (19..).find(|&len| format.bytes(len).is_some()).unwrap();
        let shape = Product {
            format,
            rows: 17,
            columns,
            vectors,
            activation: Activation::Silu,
        };
        compare(
            [on],
            shape,
            &weights(4, format, 17 * columns),
            &floats(4, (vectors * columns) as u64),
            &[],
        );
    }
}
