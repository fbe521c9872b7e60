#!/bin/sh
# Builds the guests, puts them into wasm/ and writes their hashes to wasm/SHA256SUMS.
# With --check, it changes nothing, and fails unless it has built the bytes that we ship.
# Needs: rustup target add wasm32-wasip1
set -eu
cd "$(dirname "$0")"
case "$*" in '' | --check) ;; *) echo "usage: $0 [--check]" >&2 && exit 2 ;; esac
compiler=1.100.1
case $(rustc --version) in
    "rustc $compiler "*) ;;
    *) echo "another compiler gives other bytes: set RUSTUP_TOOLCHAIN=$compiler" >&2 && exit 1 ;;
esac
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

# Use SIMD, as in the profile (specs/protocol/execution.md). Unroll loops with several exits too,
# because each round checks the fuel.
export RUSTFLAGS="-C target-feature=+simd128 -C llvm-args=-unroll-runtime-multi-exit $paths"
for package in guests guests/classify guests/generate; do
    cargo build --release --locked --target wasm32-wasip1 --bins \
        --manifest-path $fixed/root/crates/$package/Cargo.toml
done
mkdir $fixed/wasm
for source in src/bin/*.rs classify generate/src/bin/*.rs; do
    cp "$CARGO_TARGET_DIR/wasm32-wasip1/release/$(basename "$source" .rs).wasm" $fixed/wasm
done
(cd $fixed/wasm && sha256sum -- *.wasm | tee SHA256SUMS)
[ "$*" = --check ] || cp $fixed/wasm/* wasm
diff --brief --recursive $fixed/wasm wasm ||
    { echo "the guests differ from their sources: run \`just guests\`" >&2 && exit 1; }
