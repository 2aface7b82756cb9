name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  # Starts the nightly jobs by hand.
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run

  docs:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: cargo doc --locked --workspace --no-deps --keep-going
        env:
          RUSTDOCFLAGS: --deny warnings

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - run: rustup target add thumbv7em-none-eabihf wasm32-unknown-unknown aarch64-apple-darwin x86_64-pc-windows-gnu
      - uses: Swatinem/rust-cache@v2
      - run: cargo --locked xtask ci --long --strict

  deep:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          # The configuration that we ship: no mutants, and no compiler wrapper.
          - name: plain-cargo-test
            run: cargo test --locked --workspace --no-fail-fast
          - name: properties
            run: "PROPTEST_CASES=1000 cargo --locked xtask test -p vivarium-sim --only consistency::"
          # Each mutant has its turn every two weeks.
          - name: mutants
            run: cargo --locked xtask simulate mutants --seconds 300 --share $(($(date +%s) / 86400 % 14 + 1))/14
          - name: explore
            run: cargo --locked xtask simulate explore && cargo --locked xtask simulate explore --mutant all
          - name: small-logs
            run: WAL_STEPS=7 WAL_PAIR_STEPS=4 cargo --locked xtask test -p wal --only exhaustive
          - name: coverage
            run: rustup component add llvm-tools && cargo --locked xtask simulate coverage
          - name: sweep
            run: cargo --locked xtask simulate sweep --jobs $(nproc)
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      - run: ${{ matrix.run }}

  # A seed must give the same run everywhere.
  platforms:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: golden-arm64
            os: ubuntu-24.04-arm
            run: cargo --locked xtask simulate golden
          - name: golden-windows
            os: windows-latest
            run: cargo --locked xtask simulate golden
          - name: golden-macos
            os: macos-latest
            run: cargo --locked xtask simulate golden
          - name: golden-32-bits
            os: ubuntu-latest
            run: |
              sudo apt-get update -qq && sudo apt-get install -qq gcc-multilib
              rustup target add i686-unknown-linux-gnu
              CARGO_BUILD_TARGET=i686-unknown-linux-gnu cargo --locked xtask simulate golden
          - name: properties-windows
            os: windows-latest
            run: "cargo --locked xtask test -p vivarium-sim --only consistency::"
          - name: tests-macos
            os: macos-latest
            run: cargo --locked xtask test
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      - run: ${{ matrix.run }}

  interop:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          # The rolling upgrade builds the earlier releases.
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: cargo --locked xtask interop --strict --only kazoo,curator,upgrade

  instructions:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: sudo apt-get update -qq && sudo apt-get install -qq valgrind
      - run: cargo --locked xtask bench --only instructions

  semver:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: cargo install --locked cargo-semver-checks@0.52.0
      # This lists the breaks for the changelog. They are no failure.
      - run: cargo semver-checks --baseline-rev e96643db --release-type minor
        continue-on-error: true

  deny:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: cargo install --locked cargo-deny@0.22.3
      - run: cargo deny --locked check

  fleet:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    runs-on: ubuntu-latest
    timeout-minutes: 100
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      # Each night has a hundred million seeds to itself.
      - run: cargo --locked xtask simulate fleet --shard ${{ matrix.shard }}/4 --from $((GITHUB_RUN_NUMBER * 100000000)) --minutes 60 --out shards/${{ matrix.shard }}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: fleet-shard-${{ matrix.shard }}
          path: shards
          overwrite: true

  fleet-report:
    needs: fleet
    if: always() && needs.fleet.result != 'skipped'
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - uses: actions/download-artifact@v8
        with:
          pattern: fleet-shard-*
          path: shards
          merge-multiple: true
      - run: cargo --locked xtask simulate fleet merge shards/* --out report
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: fleet-report
          overwrite: true
          path: report
