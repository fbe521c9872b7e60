# Short commands. `just` alone lists them.

set positional-arguments

_list:
    @just --list --unsorted

# Starts local peers, renders an image, and catches a worker that cheats.
demo *args:
    cargo run --locked -- demo "$@"

# The tests of each crate, and a short story for each service. `just test --test protocol` runs one program.
test *args:
    cargo test --locked "$@"

# The large suites of the simulator, the sandbox and the daemon. Each one named gets the further arguments.
suites names="sim zoo sealed mesh" *args:
    .ci/suite "$@"

# Tests that need more than Rust; it says what is missing. Each one named gets the further arguments.
e2e names="processes native tools python s3 dashboard" *args:
    .ci/suite "$@"

# Tests behind routers and on slow lines; the arguments go to pytest. Needs root and nftables.
lab *args:
    .ci/suite lab "$@"

# A long test, a measurement or a rare build. `just long` alone lists them.
long *args:
    @"{{just_executable()}}" --justfile simulations/long.just --working-directory . "$@"

# `just test`, with the time of each test and the processor seconds of each program.
times *args:
    .ci/time-tests cargo test --locked "$@"

# Architecture and style alone.
tidy:
    cargo test --locked --test tidy

# Formatting and lints, as CI asks for them. `just lint --workspace --features chain` adds the chain.
lint *args:
    cargo fmt --all --check
    cargo clippy --locked --all-targets --features measure,parts "$@" -- -D warnings
    .ci/lint

# What CI runs, in its order. `just ci --all` adds the unchanged steps, the chain and the release build.
ci *args:
    .ci/run "$@"

# The speed of a mesh on this machine; `just bench compare` needs Ray: crates/checks/bench/README.md.
bench *args:
    cargo run --release --locked -- bench "$@"

# One fuzz target for some seconds, or on the input in a file: crates/checks/fuzz/README.md lists the targets.
fuzz target *args:
    crates/checks/fuzz/run "$@"

# The tests of the chain, daemons that settle a job on our devnet and on anvil, and the dashboard's pages about it.
settlement:
    crates/services/chain/engine/contracts/check
    crates/services/chain/engine/check

# Compile the contracts into their artifacts, and let Slither read them. Needs Node.js and Python.
contracts:
    cd crates/services/chain/engine/contracts && npm ci && node compile.js
    crates/services/chain/engine/contracts/analyse --fail-none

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

# Bans, licences and advisories; fetches the advisory database. Needs `cargo install --locked cargo-deny`.
deny:
    cargo deny check

# A release: tar files, Debian packages, wheels, the source and images. See bin/pocketmesh/dist/README.md.
dist *args:
    bin/pocketmesh/dist/build "$@"

# Checks those packages as their users get them.
check-dist *dir:
    bin/pocketmesh/dist/check "$@"
