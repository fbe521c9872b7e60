# Short commands. `just` alone lists them.

set positional-arguments

binary := env_var_or_default("CARGO_TARGET_DIR", "target") / "debug/pocketmesh"

_list:
    @just --list --unsorted

_build:
    cargo build --locked --bin pocketmesh --example made

# Starts local peers, renders an image, and catches a worker that cheats.
demo *args:
    cargo run --locked -- demo "$@"

# Tests in one process, and a short story for each service. `just test --test protocol` runs one program.
test *args:
    cargo test --locked "$@"

# Tests with real daemons. PART is processes, python, s3 or dashboard, and gets the further arguments.
e2e part="processes python s3 dashboard" *args: _build
    #!/usr/bin/env bash
    set -euo pipefail
    for part in $1; do
        case $part in
            processes) .ci/time-tests cargo test --locked --test processes -- "${@:2}" ;;
            python | s3 | dashboard) "crates/$part/check" "{{binary}}" "${@:2}" ;;
            *) echo "no part is called $part: name processes, python, s3 or dashboard" >&2 && exit 2 ;;
        esac
    done

# Tests behind routers and on slow lines; the arguments go to pytest. Needs root and nftables.
lab *args: _build
    simulations/lab/check "{{binary}}" "$@"

# A long test, a measurement or a rare build. `just long` alone lists them.
long *args:
    @"{{just_executable()}}" --justfile simulations/long.just --working-directory . "$@"

# This tree beside the last release, which is built once unless BINARY names it. Needs root and nftables.
mixed *binary:
    simulations/lab/mixed-mesh "$@"

# `just test`, with the time of each test, and the twenty slowest.
times *args:
    .ci/time-tests cargo test --locked "$@"

# Architecture and style alone.
tidy:
    cargo test --locked --test tidy

# Formatting and lints, as CI asks for them.
lint:
    cargo fmt --all --check
    cargo clippy --locked --workspace --all-targets --features chain,measure,parts -- -D warnings
    .ci/lint

# What CI runs, in its order. `just ci --all` adds the unchanged steps, the chain and the release build.
ci *args:
    .ci/run "$@"

# The speed of a mesh on this machine; `just bench compare` needs Ray: crates/bench/README.md.
bench *args:
    cargo run --release --locked -- bench "$@"

# One fuzz target for some seconds, or on the input in a file: crates/fuzz/README.md lists the targets.
fuzz target *args:
    crates/fuzz/run "$@"

# The tests of the chain, daemons that settle a job on our devnet and on anvil, and the dashboard's pages about it.
settlement:
    crates/chain/contracts/check
    crates/chain/check

# Compile the contracts into their artifacts, and let Slither read them. Needs Node.js and Python.
contracts:
    cd crates/chain/contracts && npm ci && node compile.js
    crates/chain/contracts/analyse --fail-none

# Build the dashboard into the binary, and use it in a browser. Needs Node.js and Chromium.
dashboard:
    cd crates/dashboard && npm ci && npm run format && npm run build
    just e2e dashboard

# Rebuild the WebAssembly programs that we ship. `--check` only compares them, as CI does.
guests *args:
    rustup target add wasm32-wasip1
    sh crates/guests/build.sh "$@"

# The documentation as a site. Needs `cargo install --locked mdbook`.
site dir="target/site":
    specs/guides/build "$1"

# Licences and advisories; fetches the advisory database. Needs `cargo install --locked cargo-deny`.
deny:
    cargo deny check

# A release: tar files, Debian packages, wheels, the source and images. See bin/pocketmesh/dist/README.md.
dist *args:
    bin/pocketmesh/dist/build "$@"

# Checks those packages as their users get them.
check-dist *dir:
    bin/pocketmesh/dist/check "$@"
