# Long tests, measurements and rare builds. `just long NAME` runs one, in the top folder.

set positional-arguments

_list:
    @just --justfile "{{justfile()}}" --list --unsorted

# `just dashboard`, with pictures of every page in target/screenshots. Renews those of the README.
screenshots:
    SCREENSHOTS="$PWD/target/screenshots" just dashboard
    cp target/screenshots/large-1280-light.png crates/dashboard/screenshots/job.png
    cp target/screenshots/mesh-1280-dark.png crates/dashboard/screenshots/mesh.png
    cp target/screenshots/device-390-light.png crates/dashboard/screenshots/phone.png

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
    cargo test --release --locked --test sim -- --ignored

# A thousand restores from backups in the simulator, with jobs, and as many with services. Minutes.
restores:
    cargo test --locked --test sim -- --ignored --nocapture a_thousand_restores

# Random jobs beside local processes: `0..1000` takes minutes. `--shortages` fills disks if you are root.
random-jobs *args:
    .ci/needs python
    cargo build --locked --bin pocketmesh
    python3 -m venv target/random-jobs
    target/random-jobs/bin/pip install -q uv ./crates/python
    PATH="$PWD/target/random-jobs/bin:$PATH" PYTHONPATH="$PWD/crates/python/tests" \
        .ci/with-fuse python -m random_jobs "${CARGO_TARGET_DIR:-target}/debug/pocketmesh" "$@"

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
            crates/checks/bench/examples/floats/guest.rs -o target/floats/guest$simd.wasm; done
    cargo run --release --locked --features measure --example floats -- "$1" target/floats/*.wasm

# Real models beside other programs: a script of crates/services/models/engine/peers. See
# specs/protocol/inference.md.
models script *args:
    cargo build --release --locked --features measure --bin pocketmesh --example native --example forms
    python3 -m venv target/peers
    target/peers/bin/pip install -q -r crates/services/models/engine/peers/requirements.txt
    shift; PATH="$PWD/target/release:$PATH" target/peers/bin/python crates/services/models/engine/peers/{{script}}.py "$@"

# Each of those scripts at its smallest size. Downloads gigabytes; specs/protocol/inference.md says what they need.
models-check:
    just long models embed --only vectors
    just long models classify
    just long models reference all-MiniLM-L6-v2
    just long models architectures llama
    just long models speed minilm
    just long models context
    just long models exact

# Catches workers that use a SMALLER quantisation of MODEL, use an OTHER model, or edit a token. All are GGUF files.
model-fraud model smaller other:
    MODEL="$(realpath "$1")" SMALLER="$(realpath "$2")" OTHER="$(realpath "$3")" \
        cargo test --release --locked --test processes -- --ignored --nocapture cheats_with_real

# The benchmarks at a tiny size, also beside Ray and Garage, which it installs.
bench-check:
    cargo build --locked --bin pocketmesh --example made
    crates/checks/bench/check "${CARGO_TARGET_DIR:-target}/debug/pocketmesh" --all
    cargo test --locked --features parts --bench parts

# The parts of a task's cost, with criterion. `just long parts claim` selects by name.
parts *args:
    cargo bench --locked --features parts --bench parts -- "$@"

# Checks a requester's instructions per task; `--reset` accepts them. Needs valgrind.
instructions *args:
    cargo build --release --locked --bin pocketmesh
    crates/checks/bench/instructions "${CARGO_TARGET_DIR:-target}/release/pocketmesh" "$@"

# Where the time of no-op tasks goes. Needs perf and `cargo install --locked inferno`.
flame svg="target/flame.svg":
    cargo build --release --locked --bin pocketmesh
    crates/checks/bench/flame "${CARGO_TARGET_DIR:-target}/release/pocketmesh" --works noop --tasks 100000 > "$1"

# A gibibyte of text, counted on four peers: minutes, and some gigabytes of disk.
large:
    cargo test --release --locked --test processes -- --ignored --nocapture a_gibibyte

# A million tasks, and the start of the daemon after them; a million payments. Some minutes.
million:
    cargo test --release --locked --test processes -- --ignored --nocapture after_a_million
    cargo test --locked --test protocol -- --ignored a_million_small

# 200,000 tasks through two pauses, a kill, a stop and `job rerun --failed`. Some minutes.
campaign:
    cargo test --release --locked --test processes -- --ignored --nocapture a_whole_campaign

# 2,000 unfetched results through checkpoints and a wrong clock, and the time of `job list`. Needs libfaketime.
unfetched:
    cargo test --release --locked --test processes -- --ignored --nocapture two_thousand_unfetched

# An honest job beside each of nine attacks, and without it: times, processor time and memory. Five minutes.
attacks:
    cargo build --release --locked --bin pocketmesh
    cargo test --release --locked --test mesh -- --ignored --nocapture no_stranger

# Any file of the lab at its full size, with a release build. Needs root and nftables.
lab *args:
    cargo build --release --locked --bin pocketmesh --example made
    simulations/lab/check "${CARGO_TARGET_DIR:-target}/release/pocketmesh" --long "$@"

# Jobs among homes and phones, a public peer that leaves, and a room of forty. Needs root and nftables.
village *args:
    just long lab test_village.py "$@"

# The speed-up of twenty checked workers, with real daemons and in the simulator: 15 minutes. Needs the same.
checks:
    cargo build --release --locked --bin pocketmesh --bin pocketmesh-sim
    just long lab bench_checks.py

# The same for a phone whose twelve homes come through a relay, and two of them cheat: 15 minutes. Needs the same.
relayed:
    cargo build --release --locked --bin pocketmesh --bin pocketmesh-sim
    just long lab test_relayed.py

# Every kind of transfer on every kind of line, beside curl: 15 minutes. Needs the same.
lines: (lab "bench_lines.py" "-n" "6")

# Daemons behind real NATs: holes punched forty times, and five minutes of sleep. Needs the same.
nat: (lab "test_nat.py" "bench_nat.py")

# A phone asks a home's SmolLM2, which this downloads, and its llama-server, from PATH. Needs the same.
shared-models *args: _smollm2
    LAB_SMOLLM2="$PWD/target/smollm2" just long lab test_shared_models.py test_shared_phone.py test_shared_server.py "$@"

# Real clients ask Ollama and llama-server, directly and through a mesh; outages. Needs the same, and micromamba.
shared-clients *args: _smollm2
    LAB_CLIENTS="$(simulations/lab/clients/install)" && export LAB_CLIENTS && PATH="$LAB_CLIENTS/bin:$PATH" \
        LAB_SMOLLM2="$PWD/target/smollm2" just long lab test_shared_clients.py test_shared_away.py "$@"

_smollm2:
    test -f target/smollm2/model.safetensors || curl --fail --fail-early --remove-on-error --location \
        --create-dirs --output-dir target/smollm2 --remote-name-all \
        'https://huggingface.co/HuggingFaceTB/SmolLM2-135M-Instruct/resolve/main/{config.json,generation_config.json,tokenizer.json,tokenizer_config.json,model.safetensors}'

# A closed mesh with backups is upgraded from the binary OLD to NEW; both are built unless named. Minutes.
upgrade *binaries:
    simulations/lab/upgrade-mesh "$@"

# A village uses every service amid kills and outages. Needs root and nftables.
endurance minutes="120":
    LAB_MINUTES="$1" .ci/suite lab endurance.py --capture no --numprocesses 0

# Memory, processor time, wake-ups and traffic of idle phones and homes: 35 minutes. Needs the same.
idle: (lab "bench_idle.py")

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

# The contracts beside their model for a million steps, and 100,000 wash trades: some minutes.
invariants:
    cargo test --release --locked -p pocketmesh-chain --test chain -- --ignored --nocapture

# From the line of `invite --install` to a first task, in a bare Debian and in Termux. Needs root and debootstrap.
first-task packages="target/packages":
    test -d target/bare || debootstrap --variant=minbase bookworm target/bare
    POCKETMESH_PACKAGES="$(realpath "$1")" POCKETMESH_BARE="$PWD/target/bare" just long lab test_install.py -k 'bare or phone'

# Installs from a `wheel`, a `git` URL, with `cargo` or from a package, and runs README's Python example.
check-install *ways:
    bin/pocketmesh/dist/check-install "$@"

# Whether the code compiles for macOS. Nothing is linked.
check-macos:
    bin/pocketmesh/dist/check-macos

# A phone's night in the jail, in a quarter of an hour. Needs root, nftables and runit.
night: (lab "test_night.py")

# The tar file PACKAGE for ARM64 on Debian's kernels, beside the binary HOST. Needs qemu-system-arm.
arm-kernel package host="target/release/pocketmesh":
    bin/pocketmesh/termux/kernel/check "$1" "$2"

# The binary PHONE, installed in a jail with Android's rules, works with a testnet of the binary HOST.
termux phone="target/aarch64-unknown-linux-musl/dist/pocketmesh" host="target/release/pocketmesh":
    bin/pocketmesh/termux/jail/check "$1" "$2"
