#!/bin/sh
# Builds the guests, puts them into wasm/ and writes their hashes to wasm/SHA256SUMS.
# Needs: rustup target add wasm32-wasip1
set -eu
cd "$(dirname "$0")"
target=${CARGO_TARGET_DIR:-target}
# Remove paths, so that every checkout builds the same bytes. Enable SIMD, which the profile has
# (specs/execution.md). Unroll loops with several exits too, because each round checks the fuel.
speed="-C target-feature=+simd128 -C llvm-args=-unroll-runtime-multi-exit"
export RUSTFLAGS="$speed --remap-path-prefix=$PWD=/guests --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo"
CARGO_TARGET_DIR=$target cargo build --release --locked --target wasm32-wasip1 --bins
for source in src/bin/*.rs; do
    cp "$target/wasm32-wasip1/release/$(basename "$source" .rs).wasm" wasm/
done
cd wasm && sha256sum -- *.wasm > SHA256SUMS && cat SHA256SUMS
