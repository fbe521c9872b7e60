//! The kernels as a native library, which `works.py` builds and loads.

#[expect(dead_code, reason = "Python computes `noop` and `data` itself")]
#[path = "../src/kernels.rs"]
mod kernels;

/// See [`kernels::primes`].
#[unsafe(no_mangle)]
pub extern "C" fn primes(low: u32, high: u32) -> u32 {
    kernels::primes(low, high)
}

/// See [`kernels::mandel`].
#[unsafe(no_mangle)]
pub extern "C" fn mandel(index: u32, output: &mut [u8; 2 * 16 * 3200]) {
    output.copy_from_slice(&kernels::mandel(index));
}
