//! Calls the kernels of the host. specs/protocol/kernels.md §1.

use crate::matrix::Place;
use pocketmesh_kernels::{Attention, Product};
use std::os::fd::AsRawFd;

const IN_MEMORY: i32 = -1;

#[link(wasm_import_module = "pocketmesh_kernels")]
unsafe extern "C" {
    #[link_name = "product"]
    fn host_product(
        fd: i32,
        at: u64,
        format: u32,
        rows: usize,
        columns: usize,
        vectors: usize,
        activation: u32,
        inputs: *const f32,
        bias: *const f32,
        outputs: *mut f32,
    ) -> u32;
    #[link_name = "attention"]
    fn host_attention(
        queries: usize,
        keys: usize,
        heads: usize,
        key_heads: usize,
        head: usize,
        window: usize,
        scale: f32,
        q: *const f32,
        k: *const f32,
        v: *const f32,
        bias: *const f32,
        outputs: *mut f32,
    ) -> u32;
}

pub(crate) fn product(shape: Product, weights: Place, inputs: &[f32], bias: &[f32]) -> Vec<f32> {
    let Product {
        format,
        rows,
        columns,
        vectors,
        activation,
    } = shape;
    let (fd, at) = match weights {
        Place::Memory(bytes) => (IN_MEMORY, bytes.as_ptr() as u64),
        Place::File(file, at) => (
            file.with(|file| Ok(file.as_raw_fd()))
                .expect("it was opened before"),
            at,
        ),
    };
    let mut outputs = Vec::with_capacity(vectors.saturating_mul(rows));
    // SAFETY: the host writes exactly the outputs, unless it fails.
    unsafe {
        let errno = host_product(
            fd,
            at,
            format.id(),
            rows,
            columns,
            vectors,
            activation as u32,
            inputs.as_ptr(),
            address(bias),
            outputs.as_mut_ptr(),
        );
        assert_eq!(errno, 0, "loading has checked the shape");
        outputs.set_len(vectors * rows);
    }
    outputs
}

/// Appends to `outputs`.
pub(crate) fn attention(shape: Attention, inputs: [&[f32]; 4], outputs: &mut Vec<f32>) {
    let Attention {
        queries,
        keys,
        heads,
        key_heads,
        head,
        window,
        scale,
    } = shape;
    let [q, k, v, bias] = inputs.map(address);
    let len = queries.saturating_mul(heads * head);
    outputs.reserve(len);
    let to = outputs.spare_capacity_mut().as_mut_ptr().cast();
    // SAFETY: as above.
    unsafe {
        let errno = host_attention(
            queries, keys, heads, key_heads, head, window, scale, q, k, v, bias, to,
        );
        assert_eq!(errno, 0, "loading has checked the shape");
        outputs.set_len(outputs.len() + len);
    }
}

fn address(values: &[f32]) -> *const f32 {
    if values.is_empty() {
        std::ptr::null()
    } else {
        values.as_ptr()
    }
}
