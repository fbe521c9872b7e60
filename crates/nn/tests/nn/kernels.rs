//! Matrix products: the reference is right, and every form has its bits.

use pocketmesh_nn::{Batch, Form, Format, Matrix};

/// Any bytes are valid weights, so these cover negative, subnormal and huge scales.
fn noise(len: usize) -> Vec<u8> {
    let states = std::iter::successors(Some(1_u32), |state| {
        Some(state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223))
    });
    states
        .skip(1)
        .map(|state| (state >> 24) as u8)
        .take(len)
        .collect()
}

fn weights(format: Format, count: usize) -> Vec<u8> {
    noise(format.bytes(count).expect("whole blocks"))
}

fn inputs(len: usize) -> Vec<f32> {
    noise(len)
        .iter()
        .map(|&byte| f32::from(byte) / 100.0 - 1.3)
        .collect()
}

fn bits(floats: &[f32]) -> Vec<u32> {
    floats.iter().map(|float| float.to_bits()).collect()
}

#[test]
fn every_form_and_batch_size_has_the_bits_of_the_reference() {
    // Twelve vectors use every size of tile. The rows end within a panel of every form.
    let count = if cfg!(miri) { 2 } else { 12 };
    let rows = if cfg!(miri) { 17 } else { 37 };
    for format in Format::QUANTISED {
        let block = if format.bytes(32).is_some() { 32 } else { 256 };
        let columns = if cfg!(miri) { block } else { 3 * block };
        let bytes = weights(format, rows * columns);
        let matrix = Matrix::new(format, rows, columns, &bytes).unwrap();
        let inputs = inputs(count * columns);
        let expected = bits(&matrix.multiply_in(Form::REFERENCE, &Batch::new(&inputs, columns)));
        for form in Form::available().take(if cfg!(miri) { 1 } else { usize::MAX }) {
            println!("{format:?} in {}", form.name());
            for first in 0..=count {
                let batch = Batch::new(&inputs[first * columns..], columns);
                assert_eq!(
                    bits(&matrix.multiply_in(form, &batch)),
                    expected[first * rows..]
                );
            }
        }
    }
}

#[test]
fn a_product_is_close_to_that_of_real_numbers() {
    let inputs = inputs(512);
    for format in Format::QUANTISED.into_iter().chain([Format::F16]) {
        let bytes = weights(format, 9 * 512);
        let matrix = Matrix::new(format, 9, 512, &bytes).unwrap();
        for (row, product) in matrix
            .multiply(&Batch::new(&inputs, 512))
            .iter()
            .enumerate()
        {
            let row = matrix.row(row);
            let terms = row.iter().zip(&inputs).map(|(a, b)| a * b);
            let error = (product - terms.clone().sum::<f32>()).abs();
            assert!(
                error < 1e-4 * terms.map(f32::abs).sum::<f32>(),
                "{format:?}"
            );
        }
    }
}

#[test]
fn the_largest_integers_do_not_overflow() {
    let block = [&[0; 192][..], &[0x80; 16], &[0x00, 0x3c]].concat();
    let matrix = Matrix::new(Format::Q6K, 1, 256, &block).unwrap();
    for form in Form::available().chain([Form::REFERENCE]) {
        let product = matrix.multiply_in(form, &Batch::new(&[16_383.0; 256], 256));
        assert_eq!(product, [256.0 * 4096.0 * 16_383.0]);
    }
}

/// The sums are those of `gguf.quants.dequantize` from PyPI, on the same bytes.
#[test]
fn weights_are_those_of_the_gguf_package() {
    let sums = Format::QUANTISED.map(|format| {
        let mut bytes = weights(format, 4096);
        // We read infinite scales as numbers.
        bytes
            .iter_mut()
            .filter(|byte| **byte & 0x7c == 0x7c)
            .for_each(|byte| *byte ^= 0x40);
        let row = Matrix::new(format, 1, 4096, &bytes).unwrap().row(0);
        let terms = row
            .iter()
            .zip(1..)
            .map(|(weight, n)| u64::from((weight + 0.0).to_bits()) * n);
        terms.sum::<u64>()
    });
    assert_eq!(
        sums,
        [
            16883648229241856,
            17612476093393601,
            17682645188435456,
            18369912956924096,
            20626673031657836,
            18133908206327616
        ]
    );
}
