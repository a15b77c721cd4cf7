name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  default-experiment:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
      - run: make run ARGS='--seed 7'
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: run-${{ matrix.runner }}
          path: runs/latest/
          retention-days: 14

  test:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.14"]
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
        with:
          python: ${{ matrix.python }}
      - run: make test
        env:
          # Per-test clusters write their logs to pytest's temporary directory.
          PYTEST_DEBUG_TEMPROOT: ${{ runner.temp }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: runs-${{ matrix.python }}
          # Following the link would upload the newest run twice.
          path: |
            runs/
            !runs/latest
            !runs/latest/**
            ${{ runner.temp }}/pytest-of-*/
          if-no-files-found: ignore
          retention-days: 14
