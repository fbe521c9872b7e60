# Runs README's demo and tests for each push, with nothing but what README names.
# It has never run: actionlint is its only check.
name: readme

on:
  push:
    branches: ['**']
  pull_request:

permissions:
  contents: read

concurrency:
  group: readme-${{ github.ref }}
  cancel-in-progress: true

jobs:
  readme:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      # With CI set, the tests that need root would fail instead of saying that they are skipped.
      - run: env -u CI cargo run --locked -- demo
      - run: env -u CI cargo test --locked
