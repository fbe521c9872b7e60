//! Multiplies two matrices with a kernel of the host.
//!
//!     rustc --edition 2024 -O --target wasm32-wasip1 matrices.rs
//!     pocketmesh exec matrices.wasm --cores 2

const N: usize = 1000;

#[link(wasm_import_module = "pocketmesh_kernels")]
unsafe extern "C" {
    fn matmul_f32(
        rows: usize,
        inner: usize,
        columns: usize,
        a: *const f32,
        a_row: usize,
        a_column: usize,
        b: *const f32,
        b_row: usize,
        b_column: usize,
        outputs: *mut f32,
    ) -> u32;
}

fn main() {
    let a = Vec::from_iter((0..N * N).map(|at| (at % 7) as f32));
    let mut c = vec![0.0; N * N];
    // Swapping its strides transposes the right matrix.
    // SAFETY: the host writes only to `c`, which has room for the result.
    let errno = unsafe { matmul_f32(N, N, N, a.as_ptr(), N, 1, a.as_ptr(), 1, N, c.as_mut_ptr()) };
    assert_eq!(errno, 0);
    println!("{:?}", &c[..3]);
}
