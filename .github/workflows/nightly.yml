name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      budget:
        description: "How long the night may take: 20m, 2h (at most 5h on a hosted runner)"
        default: 60m
      kafka:
        description: "Version of Apache Kafka; empty: the default"
        default: ""
      seed:
        description: "Draws the seeds of the runs; empty: the number of this workflow run"
        default: ""

permissions:
  contents: read
  issues: write

jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2]
    runs-on: ubuntu-latest
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
      - run: make ready
      # Findings of earlier campaigns. A cache is immutable, so each campaign saves a new one.
      - uses: actions/cache/restore@v5
        with:
          path: runs/nights.jsonl
          key: nights-${{ github.run_id }}
          restore-keys: nights-
      # The exit code is 0 only if the control is VALID, and every other run is VALID or known.
      - name: kafka-chaos nightly
        env:
          BUDGET: ${{ inputs.budget || '60m' }}
          VERSION: ${{ inputs.kafka }}
          # All shards of a night need the same seed.
          SEED: ${{ inputs.seed || github.run_number }}
        run: |
          .venv/bin/kafka-chaos nightly --budget "$BUDGET" --known builtin --json \
            --seed "$SEED" --shard ${{ matrix.shard }}/${{ strategy.job-total }} \
            ${VERSION:+--kafka "$VERSION"} > nightly.json
      - name: summary
        if: ${{ !cancelled() }}
        run: cat runs/*-nightly-*/summary.md >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: shard-${{ matrix.shard }}
          # Following the link would upload the newest run twice.
          path: |
            nightly.json
            runs/
            !runs/latest
            !runs/latest/**
          if-no-files-found: warn
          retention-days: 1

  merge:
    needs: nightly
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
      - run: pip install --constraint constraints.txt .
      - uses: actions/download-artifact@v8
        with:
          pattern: shard-*
      - run: kafka-chaos index --known builtin shard-*/runs
      - uses: actions/cache/save@v5
        with:
          path: runs/nights.jsonl
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v7
        with:
          name: night
          path: runs/
          retention-days: 30
      # One shard after another, so that a finding of several shards gets one issue.
      - name: issues
        env:
          GH_TOKEN: ${{ github.token }}
        run: for result in shard-*/nightly.json; do examples/github_issue.py < "$result"; done

  # The parts of `make night-test`, and the gate with the newest packages instead of the locked ones.
  tests:
    strategy:
      fail-fast: false
      matrix:
        goal:
          # Together they take longer than a hosted runner allows.
          - night-test BUDGET=5h SUBJECT='program'
          - night-test BUDGET=5h SUBJECT='docker and not program and not benchmark'
          - night-test BUDGET=5h SUBJECT='benchmark or not (docker or program)'
          - test LOCK=
    runs-on: ubuntu-latest
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
      - run: make ready ${{ matrix.goal }}
        env:
          # Per-test clusters write their logs to pytest's temporary directory.
          PYTEST_DEBUG_TEMPROOT: ${{ runner.temp }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: tests-${{ strategy.job-index }}
          path: |
            runs/
            !runs/latest
            !runs/latest/**
            ${{ runner.temp }}/pytest-of-*/
          if-no-files-found: ignore
          retention-days: 14
