#!/bin/sh
# Builds the guests, puts them into wasm/ and writes their hashes to wasm/SHA256SUMS.
# Needs: rustup target add wasm32-wasip1
set -eu
cd "$(dirname "$0")"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$PWD/target}"

# Every checkout must build the same bytes. Cargo hashes the absolute paths of `nn` and `models`, so
# it sees the repository under a fixed name. A second build at the same time fails here.
fixed=/tmp/pocketmesh-guests
mkdir -m 700 $fixed
trap 'rm -r $fixed' EXIT
trap 'exit 1' HUP INT TERM
ln -s "$PWD/../.." $fixed/root
paths="--remap-path-prefix=$fixed/root= --remap-path-prefix=$PWD=/guests"
paths="$paths --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo"

# Enable SIMD, which the profile has (specs/execution.md). Unroll loops with several exits too,
# because each round checks the fuel.
export RUSTFLAGS="-C target-feature=+simd128 -C llvm-args=-unroll-runtime-multi-exit $paths"
for package in guests guests/classify guests/generate; do
    cargo build --release --locked --target wasm32-wasip1 --bins \
        --manifest-path $fixed/root/crates/$package/Cargo.toml
done
for source in src/bin/*.rs classify generate/src/bin/*.rs; do
    cp "$CARGO_TARGET_DIR/wasm32-wasip1/release/$(basename "$source" .rs).wasm" wasm/
done
cd wasm && sha256sum -- *.wasm > SHA256SUMS && cat SHA256SUMS
