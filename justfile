# Short commands. `just` alone lists them.

set positional-arguments

_list:
    @just --list --unsorted

# A mesh of real processes, a job, a cheat, and a picture.
demo *args:
    cargo run --release --locked -- demo "$@"

# The tests of all crates but the chain. `just test --test protocol` runs one program of them.
test *args:
    cargo test --locked "$@"

# The same, with the time of each test, and the twenty slowest.
times *args:
    .ci/time-tests cargo test --locked "$@"

# The Python client, its notebook and Schemathesis, against real daemons. Needs Python 3.11.
python *args:
    cargo build --locked --bin pocketmesh --example made
    crates/python/check "${CARGO_TARGET_DIR:-target}/debug/pocketmesh" "$@"

# boto3, the AWS CLI, rclone and restic against real daemons. crates/s3/check names two long forms.
s3 *args:
    cargo build --locked --bin pocketmesh
    crates/s3/check "${CARGO_TARGET_DIR:-target}/debug/pocketmesh" "$@"

# The lab: routers, the small village, and services with real clients. Needs root and nftables.
services *args:
    cargo build --locked --bin pocketmesh --example made
    bin/pocketmesh/tests/services/check "${CARGO_TARGET_DIR:-target}/debug/pocketmesh" "$@"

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

# Build the dashboard into the binary, and use it in a browser. Needs Node.js and Chromium.
dashboard:
    cd crates/dashboard && npm ci && npm run format && npm run build
    cargo build --locked --bin pocketmesh --example made
    crates/dashboard/check "${CARGO_TARGET_DIR:-target}/debug/pocketmesh"

# The same, with pictures of every page in target/screenshots. Renews those of the README.
screenshots:
    SCREENSHOTS="$PWD/target/screenshots" just dashboard
    cp target/screenshots/large-1280-light.png crates/dashboard/screenshots/job.png
    cp target/screenshots/mesh-1280-dark.png crates/dashboard/screenshots/mesh.png
    cp target/screenshots/device-390-light.png crates/dashboard/screenshots/phone.png

# The documentation as a site. Needs `cargo install --locked mdbook`.
site dir="target/site":
    specs/guides/build "$1"

# Licences and advisories; fetches the advisory database. Needs `cargo install --locked cargo-deny`.
deny:
    cargo deny check

# Rebuild the WebAssembly programs that we ship. `--check` only compares them, as CI does.
guests *args:
    rustup target add wasm32-wasip1
    sh crates/guests/build.sh "$@"

# Build the Python runtimes in the folder WORK, and compare them with those that we ship.
runtimes *args:
    crates/guests/python/build "$@"

# Build the two examples of the guide into DIR. Needs `pip install ziglang`, or WASI_CC.
examples dir:
    sh crates/guests/examples/build "$1"

# Programs that others wrote, here and under a reference runtime; fetches them. `--mesh` runs them on a mesh.
real *args:
    cargo build --release --locked --bin pocketmesh
    crates/guests/real/check "$@"

# The long forms of the simulator's tests: 1,000 peer-hours, 10,000 peers, cliques and studies. Minutes.
simulations:
    cargo test --release --locked -p pocketmesh-sim --tests -- --ignored

# A thousand restores from backups in the simulator, with jobs, and as many with services. Minutes.
restores:
    cargo test --locked --test sim -- --ignored --nocapture a_thousand_restores

# Ten thousand generated modules, compiled and interpreted: a few minutes.
generated:
    cargo test --release --locked --test sandbox -- --ignored generated

# Generated functions with floats, under lazy and eager canonicalisation, and as many modules: 10 ms for each.
floats cases="1000000":
    POCKETMESH_CASES="$1" cargo test --release --locked --test sandbox -- --ignored --nocapture floats::further

# What exact floats and fuel cost. MODEL is model.safetensors of sentence-transformers/all-MiniLM-L6-v2.
floats-speed model:
    rustup target add wasm32-unknown-unknown
    mkdir -p target/floats
    for simd in -simd128 +simd128; do \
        rustc --edition 2024 -O --crate-type cdylib --target wasm32-unknown-unknown -C target-feature=$simd \
            crates/bench/examples/floats/guest.rs -o target/floats/guest$simd.wasm; done
    cargo run --release --locked --features measure --example floats -- "$1" target/floats/*.wasm

# Real models beside other programs: a script of crates/models/peers. See specs/inference.md.
models script *args:
    cargo build --release --locked --features measure --bin pocketmesh --example native --example forms
    python3 -m venv target/peers
    target/peers/bin/pip install -q -r crates/models/peers/requirements.txt
    shift; PATH="$PWD/target/release:$PATH" target/peers/bin/python crates/models/peers/{{script}}.py "$@"

# Each of those scripts at its smallest size. Downloads gigabytes; specs/inference.md says what they need.
models-check:
    just models embed --only vectors
    just models classify
    just models reference all-MiniLM-L6-v2
    just models architectures llama
    just models speed minilm
    just models context
    just models exact

# Convicts workers that use a SMALLER quantisation of MODEL, use an OTHER model, or edit a token. All are GGUF files.
model-fraud model smaller other:
    MODEL="$(realpath "$1")" SMALLER="$(realpath "$2")" OTHER="$(realpath "$3")" \
        cargo test --release --locked --test processes -- --ignored --nocapture cheats_with_real

# One fuzz target for some seconds, or on the input in a file: crates/fuzz/README.md lists the targets.
fuzz target *args:
    crates/fuzz/run "$@"

# The speed of a mesh on this machine; `just bench compare` needs Ray: crates/bench/README.md.
bench *args:
    cargo run --release --locked -- bench "$@"

# The benchmarks at a tiny size, also beside Ray, Dask, Celery and Garage, which it installs.
bench-check:
    cargo build --locked --bin pocketmesh --example made
    crates/bench/check "${CARGO_TARGET_DIR:-target}/debug/pocketmesh" --all
    cargo test --locked --features parts --bench parts

# The parts of a task's cost, with criterion. `just parts claim` selects by name.
parts *args:
    cargo bench --locked --features parts --bench parts -- "$@"

# Checks a requester's instructions per task; `--reset` accepts them. Needs valgrind.
instructions *args:
    cargo build --release --locked --bin pocketmesh
    crates/bench/instructions "${CARGO_TARGET_DIR:-target}/release/pocketmesh" "$@"

# Where the time of no-op tasks goes. Needs perf and `cargo install --locked inferno`.
flame svg="target/flame.svg":
    cargo build --release --locked --bin pocketmesh
    crates/bench/flame "${CARGO_TARGET_DIR:-target}/release/pocketmesh" --works noop --tasks 100000 > "$1"

# A gibibyte of text, counted on four peers: minutes, and some gigabytes of disk.
large:
    cargo test --release --locked --test processes -- --ignored --nocapture a_gibibyte

# A million tasks, and the start of the daemon after them; a million payments. Some minutes.
million:
    cargo test --release --locked --test processes -- --ignored --nocapture after_a_million
    cargo test --locked --test protocol -- --ignored a_million_small

# 200,000 tasks through two pauses, a kill, a stop and `job rerun --failed`. Some minutes.
campaign:
    cargo test --locked --test processes -- --ignored --nocapture a_whole_campaign

# 2,000 unfetched results through checkpoints and a wrong clock, and the time of `job list`. Needs libfaketime.
unfetched:
    cargo test --release --locked --test processes -- --ignored --nocapture two_thousand_unfetched

# An honest job beside each of nine attacks, and without it: times, processor time and memory. Five minutes.
attacks:
    cargo build --release --locked --bin pocketmesh
    cargo test --release --locked --test mesh -- --ignored --nocapture no_stranger

_long *args:
    cargo build --release --locked --bin pocketmesh --example made
    bin/pocketmesh/tests/services/check "${CARGO_TARGET_DIR:-target}/release/pocketmesh" --long "$@"

# Jobs among homes and phones, a public peer that leaves, and a room of forty. Needs root and nftables.
village *args:
    just _long test_village.py "$@"

# Every kind of transfer on every kind of line, beside curl: 15 minutes. Needs the same.
lines: (_long "bench_lines.py" "-n" "6")

# Daemons behind real NATs: holes punched forty times, and five minutes of sleep. Needs the same.
nat: (_long "test_nat.py" "bench_nat.py")

# This tree beside the last release, which is built once unless BINARY names it. Needs the same.
mixed *binary:
    bin/pocketmesh/tests/mixed-mesh "$@"

# A village of the last release is upgraded, and then uses every service amid kills and outages.
upgrade minutes="120" *binary:
    LAB_MINUTES="$1" bin/pocketmesh/tests/mixed-mesh "${2:-}" upgrade.py --capture no --numprocesses 0

# Memory, processor time, wake-ups and traffic of idle phones and homes: 35 minutes. Needs the same.
idle: (_long "bench_idle.py")

# The memory of four daemons that run small jobs, minute by minute. Fails unless it levels off.
soak minutes="60":
    POCKETMESH_MINUTES="$1" cargo test --release --locked --test processes -- --ignored --nocapture soak::

# Twenty Sybils next to a key among 200 peers, with and without the defence: some minutes.
eclipse:
    ulimit -n 20000 && cargo test --release --locked --lib -- --ignored --nocapture crowd::

# The demo with a sleeper and two colluders among ten peers: some minutes.
saboteurs:
    cargo test --locked --test processes -- --ignored --nocapture three_saboteurs

# Twenty of forty daemons killed in the middle of a job.
outage:
    cargo test --release --locked --test processes -- --ignored --nocapture outage::

# What a long task and many short ones use of a core, if their share is 25 %. Forty seconds.
cpu-share:
    cargo test --release --locked --test sealed -- --ignored a_share

# How exactly the owner's limits on processor and traffic hold. Two minutes, on an idle machine.
rules:
    cargo test --release --locked --test processes -- --ignored --nocapture --test-threads 1 rules::figures

# Daemons killed two hundred times while they work and are paid: some minutes.
kills:
    POCKETMESH_KILLS=200 cargo test --release --locked --test processes -- repeated_kills

# A writer and a keeper killed at every record of a put, a repair and a compaction: ten minutes.
storage:
    cargo test --locked --test processes -- --ignored --nocapture storage::kills

# Compile the contracts into their artifacts, and let Slither read them. Needs Node.js and Python.
contracts:
    cd crates/chain/contracts && npm ci && node compile.js
    crates/chain/contracts/analyse --fail-none

# The contracts beside their model for a million steps, and 100,000 wash trades: some minutes.
invariants:
    cargo test --release --locked -p pocketmesh-chain --test chain -- --ignored --nocapture

# The tests of the chain, daemons that settle a job on our devnet and on anvil, and the dashboard's pages about it.
settlement:
    crates/chain/contracts/check
    crates/chain/check

# A release: tar files, Debian packages, wheels, the source and images. See bin/pocketmesh/dist/README.md.
dist *args:
    bin/pocketmesh/dist/build "$@"

# Checks those packages as their users get them.
check-dist *dir:
    bin/pocketmesh/dist/check "$@"

# From the line of `invite --install` to a first task, in a bare Debian and in Termux. Needs root and debootstrap.
first-task packages="target/packages":
    test -d target/bare || debootstrap --variant=minbase bookworm target/bare
    POCKETMESH_PACKAGES="$(realpath "$1")" POCKETMESH_BARE="$PWD/target/bare" just _long test_install.py -k 'bare or phone'

# Installs from a `wheel`, a `git` URL, with `cargo` or from a package, and runs README's Python example.
check-install *ways:
    bin/pocketmesh/dist/check-install "$@"

# Whether the code compiles for macOS. Nothing is linked.
check-macos:
    bin/pocketmesh/dist/check-macos

# Whether the code compiles for Android's own target. Needs `pip install ziglang`, but no NDK.
check-android *args:
    rustup target add aarch64-linux-android
    CC_aarch64_linux_android="$PWD/bin/pocketmesh/dist/android-cc" AR_aarch64_linux_android=ar \
        cargo check --release --locked --bin pocketmesh --target aarch64-linux-android "$@"

# The binary PHONE, installed in a jail with Android's rules, works with a testnet of the binary HOST.
termux phone="target/aarch64-unknown-linux-musl/dist/pocketmesh" host="target/release/pocketmesh":
    bin/pocketmesh/termux/jail/check "$1" "$2"
