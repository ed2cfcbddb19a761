# Calls .ci/run as root on a new runner. CONTRIBUTING.md says what the runner needs.
name: suite

"on":
  workflow_call:
    inputs:
      part:
        description: K/N runs that part of the long tests. Empty runs the tests of every change.
        type: string
        default: ""
      results:
        description: The name of the artifact with the results.
        type: string
        default: results
      release:
        description: Builds the files of a release for this tag, tests only them, and keeps them as the artifact dist.
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  run:
    runs-on: ${{ vars.TEST_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: ${{ inputs.part && 240 || 90 }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0 # tests run the code of earlier releases
          persist-credentials: false

      - name: Install the languages and micromamba
        run: .github/prepare-runner

      - name: Let root use the checkout
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE/.git"

      - name: Test
        if: ${{ !inputs.release }}
        env:
          PART: ${{ inputs.part }}
        run: sudo env "PATH=$PATH" bash .ci/run ${PART:+--long --part "$PART"}

      - name: Build the release, and test its files
        if: inputs.release
        run: |
          sudo apt-get update
          sudo apt-get install --yes debian-archive-keyring
          sudo env "PATH=$PATH" scripts/release --image "ghcr.io/${GITHUB_REPOSITORY,,}" --tag "$GITHUB_REF_NAME"
          sudo env "PATH=$PATH" SHARDWRIGHT_TEST_RELEASE=dist bash .ci/run --long tests/integration/artefacts

      - name: Give the files back to the runner
        if: always()
        run: sudo chown -R "$(id -u):$(id -g)" "$GITHUB_WORKSPACE"

      - name: Keep the results
        if: always()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: ${{ inputs.results }}
          path: build/tests

      - name: Keep the release
        if: inputs.release
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: dist
          path: dist
          compression-level: 0
