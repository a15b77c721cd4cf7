name: set-up
description: The languages that kafka-chaos and its client adapters need

inputs:
  python:
    description: The version of Python
    default: "3.14"

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6
      with:
        python-version: ${{ inputs.python }}
        cache: pip
        cache-dependency-path: constraints.txt
    # Spark needs Java 17 or 21, and the runner's default may change.
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "17"
    - uses: actions/setup-go@v6
      with:
        go-version-file: workloads/clients/adapters/go/go.mod
        cache-dependency-path: workloads/clients/adapters/go/go.sum
    - uses: actions/setup-node@v7
      with:
        node-version: "24"
