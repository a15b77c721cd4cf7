# `kafka-chaos init --ci github` writes this file to .github/actions/kafka-chaos. Add to a job:
#
#     - uses: ./.github/actions/kafka-chaos
#       with: {wheel: "${{ vars.CHAOS_WHEEL }}", scenario: chaos.yaml}
name: kafka-chaos
description: Runs a scenario file, and publishes its JUnit file, its report and what repeats the run

inputs:
  wheel:
    description: The path or URL of the wheel of kafka-chaos
    required: true
  scenario:
    description: The path of the scenario file
    required: true
  artifact:
    description: The name of the uploaded artifact. Each use in a workflow needs its own
    default: kafka-chaos

runs:
  using: composite
  steps:
    # The tested program and the later steps keep the job's Python and Java.
    - id: python
      uses: actions/setup-python@v6
      with:
        python-version: "3.13"
        update-environment: false
    - id: java
      run: |
        for java in "${JAVA_HOME:-}/bin/java" java /usr/lib/jvm/{temurin-*,java-*-openjdk*}/bin/java; do
          if [[ $("$java" -version 2>&1) =~ version\ \"([0-9]+) ]] && ((BASH_REMATCH[1] >= 17)); then
            echo found=true >> "$GITHUB_OUTPUT"
            break
          fi
        done
      shell: bash
    - if: ${{ steps.java.outputs.found != 'true' }}
      uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "17"
        overwrite-settings: false
    - id: restored
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/kafka-chaos-cache
        key: kafka-chaos-${{ runner.os }}-${{ runner.arch }}
        restore-keys: kafka-chaos-${{ runner.os }}-${{ runner.arch }}-
    # Outside the tool cache of a hosted runner, that Python does not find its own library.
    - id: scenario
      run: |
        if ! "$CHAOS_PYTHON" -c '' 2> /dev/null; then
          export LD_LIBRARY_PATH=${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}${CHAOS_PYTHON%/bin/*}/lib
        fi
        "$GITHUB_ACTION_PATH/run-scenario" "$WHEEL" "$SCENARIO"
      shell: bash
      env:
        CHAOS_PYTHON: ${{ steps.python.outputs.python-path }}
        CHAOS_CACHE: ${{ runner.temp }}/kafka-chaos-cache
        WHEEL: ${{ inputs.wheel }}
        SCENARIO: ${{ inputs.scenario }}
    # A failed run has filled the cache too.
    - id: cache
      if: ${{ !cancelled() }}
      run: |
        if [[ -f $RUNNER_TEMP/kafka-chaos-cache/kafka-chaos-ci/key ]]; then
          echo "key=kafka-chaos-$RUNNER_OS-$RUNNER_ARCH-$(< "$RUNNER_TEMP/kafka-chaos-cache/kafka-chaos-ci/key")" >> "$GITHUB_OUTPUT"
        fi
      shell: bash
    - if: ${{ !cancelled() && steps.cache.outputs.key && steps.cache.outputs.key != steps.restored.outputs.cache-matched-key }}
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/kafka-chaos-cache
        key: ${{ steps.cache.outputs.key }}
    - if: ${{ !cancelled() && hashFiles('kafka-chaos-results/summary.md') != '' }}
      run: cat kafka-chaos-results/summary.md >> "$GITHUB_STEP_SUMMARY"
      shell: bash
    - if: ${{ !cancelled() }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact }}
        path: |
          kafka-chaos-results/junit.xml
          kafka-chaos-results/report.html
          kafka-chaos-results/app/
          kafka-chaos-results/again/
