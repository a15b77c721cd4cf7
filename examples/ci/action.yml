# Copy this folder to .github/actions/kafka-chaos in your service's repository, and add to a job:
#
#     - uses: ./.github/actions/kafka-chaos
#       with: {wheel: "${{ vars.KAFKA_CHAOS_WHEEL }}", scenario: chaos.yaml}
name: kafka-chaos
description: Runs a scenario file, and publishes its JUnit file and report

inputs:
  wheel:
    description: The path or URL of the wheel of kafka-chaos
    required: true
  scenario:
    description: The path of the scenario file
    required: true

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6
      with:
        python-version: "3.13"
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "17"
    - run: '"$GITHUB_ACTION_PATH/run-scenario" "$WHEEL" "$SCENARIO"'
      shell: bash
      env:
        WHEEL: ${{ inputs.wheel }}
        SCENARIO: ${{ inputs.scenario }}
    - if: ${{ !cancelled() && hashFiles('kafka-chaos-results/summary.md') != '' }}
      run: cat kafka-chaos-results/summary.md >> "$GITHUB_STEP_SUMMARY"
      shell: bash
    - if: ${{ !cancelled() }}
      uses: actions/upload-artifact@v7
      with:
        name: kafka-chaos
        path: |
          kafka-chaos-results/junit.xml
          kafka-chaos-results/report.html
